# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How the playbooks rollout, reboot and reset work with Ansible: task files, other runs, kills, imports and output."""

from __future__ import annotations

import json
import signal
import time
from contextlib import suppress
from pathlib import Path

import pytest

from tests.sim import controller, interrupt, slurm
from tests.sim.driver_rollout import stats
from tests.sim.few_hosts import ISOLATED, SYSCTL, build, of_task, put_down, state_of, waiting
from tests.sim.marks import in_namespace

pytestmark = in_namespace
newest_core = pytest.mark.newest_core
SYSCTL_FILE = "/etc/sysctl.d/90-bcd.conf"
LEASE = "/run/bcd-hostconfig/lease.json"
BOOTS = "/var/lib/sim/boots"


def task_files(folder, **tasks):
    """Write a file for each kind of tasks, and return the arguments that name them."""
    for kind, content in tasks.items():
        (folder / f"{kind}.yml").write_text(json.dumps(content), encoding="utf-8")
    return [f"-ebcd_rollout_{kind}_tasks={folder / kind}.yml" for kind in tasks]


def on(name, task):
    return {**task, "when": f"inventory_hostname == '{name}-01'"}


def remaining_files(hosts, seconds=2):
    """Return the processes and the leases of the fleet's runs that are still there after so long."""
    deadline = time.monotonic() + seconds
    while True:
        found = [str(path) for path in hosts.scratch.glob(f"trees/*{LEASE}")]
        for path in Path("/proc").glob("[0-9]*/cmdline"):
            with suppress(OSError):
                found += [path.parent.name] * (hosts.inventory.encode() in path.read_bytes())
        if not found or time.monotonic() > deadline:
            return found
        time.sleep(0.1)


@pytest.mark.matrix
class TestTaskFiles:
    """Only lost and behind share a pool. The sections of busy and module need a drain."""

    @pytest.fixture(scope="class")
    @classmethod
    def hosts(cls, tmp_path_factory):
        sections = {**dict.fromkeys(("lost", "behind", "secret", "quoting"), SYSCTL), "busy": ISOLATED}
        variables = {name: {"bcd_pool": "lost" if name == "behind" else name} for name in (*sections, "module")}
        variables["module"].update(bcd_program_pass=False, ansible_pipelining=False)
        hosts = build(tmp_path_factory.mktemp("tasks"), {**sections, "module": ISOLATED}, variables=variables)
        hosts.host("quoting").write("/etc/motd", f"{{{{ lookup('pipe', 'touch {hosts.scratch}/evaluated') }}}}")
        return hosts

    @pytest.fixture(scope="class")
    @classmethod
    def played(cls, hosts):
        verify = [
            on("secret", {"ansible.builtin.fail": {"msg": "Token hunter2 was refused"}, "no_log": True}),
            on("quoting", {"ansible.builtin.raw": "cat /etc/motd", "register": "motd"}),
            on("quoting", {"ansible.builtin.fail": {"msg": "It says {{ motd.stdout }}"}}),
            on("lost", {"ansible.builtin.raw": "echo inf > /var/lib/sim/down"}),
            on("lost", {"ansible.builtin.raw": "true"}),
        ]
        task_files(
            hosts.scratch,
            imported=[{"name": "Resumed", "ansible.builtin.debug": {"msg": "{{ ansible_facts.bcd.boot_id }}"}}],
        )
        files = task_files(
            hosts.scratch,
            drain=[on("busy", {"ansible.builtin.fail": {"msg": "The balancer refused"}})],
            verify=verify,
            resume=[{"ansible.builtin.import_tasks": "imported.yml"}],
        )
        played = hosts.play("rollout", *files, as_json=True)
        assert played.rc != 0
        return played

    def test_a_failure_in_one_file_is_not_taken_for_that_of_the_next(self, hosts, played):
        assert stats(played)["left_out"]["busy-01"] == "The balancer refused."
        assert len(of_task(played, "Resumed", "busy-01")) == 1
        assert waiting(hosts.host("busy")) == {}

    def test_the_message_of_a_task_with_no_log_is_neither_printed_nor_recorded(self, hosts, played):
        assert stats(played)["failed"]["secret-01"] == "A task with no_log failed."
        assert "hunter2" not in played.out + played.err + json.dumps(state_of(hosts.host("secret")))

    def test_text_from_a_host_is_never_evaluated(self, hosts, played):
        assert stats(played)["failed"]["quoting-01"].startswith("It says { { lookup(")
        assert not (hosts.scratch / "evaluated").exists()

    def test_a_host_that_becomes_unreachable_stops_its_pool_and_is_in_the_summary(self, hosts, played):
        assert "lost-01 stopped the pool" in stats(played)["left_out"]["behind-01"]
        assert hosts.host("behind").read(SYSCTL_FILE) is None
        last = played.events()["tasks"][-1]["result"]["msg"]
        assert any(line.startswith("Failed (1): lost-01: Ansible dropped the host") for line in last)

    def test_a_host_is_changed_and_rebooted_by_modules_without_pipelining(self, hosts, played):
        host = hosts.host("module")
        assert stats(played)["changed"] == ["module-01"]
        assert host.read(BOOTS) == "2"
        assert host.read("/sys/devices/system/cpu/isolated") == "2-3\n"
        assert not Path(host.tree, "var/cache/bcd-hostconfig").exists()
        assert list(Path(host.tree).rglob("ansible-tmp-*")) == []

    @pytest.mark.usefixtures("played")
    def test_only_the_lease_of_the_unreachable_host_outlives_the_run(self, hosts):
        assert remaining_files(hosts, 0) == [hosts.host("lost").tree + LEASE]


def test_a_misspelt_module_in_a_task_file_is_found_before_any_change(tmp_path):
    hosts = build(tmp_path, {"one": ISOLATED})
    before = state_of(hosts.host("one"))
    played = hosts.play("rollout", *task_files(tmp_path, resume=[{"ansible.builtin.comand": "true"}]))
    assert played.rc != 0
    assert "ansible.builtin.comand" in played.out + played.err
    assert state_of(hosts.host("one")) == before


@pytest.mark.matrix
@newest_core
def test_a_second_run_leaves_the_pool_of_the_first_alone_and_changes_another(tmp_path):
    pools = {"first": {"bcd_pool": "a"}, "second": {"bcd_pool": "a"}, "other": {"bcd_pool": "b"}}
    hosts = build(tmp_path, dict.fromkeys(pools, SYSCTL), variables=pools)
    before, runs = state_of(hosts.host("second")), []
    arguments = ("rollout", "-e", "bcd_rollout_max_unavailable=2", "--limit")
    with interrupt.before(
        "Changing", lambda: runs.append(hosts.play(*arguments, "second,other", as_json=True))
    ) as environment:
        first = hosts.play(*arguments, "first", as_json=True, variables=environment)
    [second] = runs
    assert first.rc == 0
    assert stats(first)["changed"] == ["first-01"]
    assert second.rc == 2
    assert stats(second)["changed"] == ["other-01"]
    assert stats(second)["failed"]["second-01"].startswith("Another run is working on pool a: rollout by ")
    after = state_of(hosts.host("second"))
    del after["/var/lib/bcd-hostconfig/lock"]  # the first run marked and unmarked the host
    assert after == before
    assert remaining_files(hosts) == []


@pytest.mark.matrix
@newest_core
def test_a_killed_run_changes_nothing_more_and_a_site_playbook_resumes_it_and_reboots(tmp_path):
    hosts = build(tmp_path, {"killed": ISOLATED, "due": ISOLATED})
    host = hosts.host("killed")
    slurm.install(host.tree, "killed")
    only = ("-e", "bcd_hosts=killed")
    played = hosts.play("rollout", *only, as_json=True, variables=interrupt.kill_at("Applying the change"))
    assert played.rc == -signal.SIGKILL
    assert remaining_files(hosts, 30) == []
    assert slurm.node(host.tree)["drain"] is True
    assert waiting(host) == {}
    assert host.read(BOOTS) == "1"

    site = [
        {"import_playbook": f"bettercompute.bcd.{name}", "vars": {"bcd_hosts": pattern}}
        for name, pattern in (("rollout", "killed"), ("converge", "due"), ("reboot", "all"))
    ]
    (tmp_path / "site.yml").write_text(json.dumps(site), encoding="utf-8")
    played = controller.playbook(str(tmp_path), hosts.inventory, "site.yml", as_json=True)
    assert played.rc == 0, played.out + played.err
    assert stats(played)["changed"] == ["killed-01"], played.out + played.err
    assert played.events()["custom"]["_run"]["bcd_reboot"]["rebooted"] == ["due-01"]
    assert slurm.node(host.tree)["drain"] is False
    assert host.read(BOOTS) == "2"
    assert hosts.host("due").read(BOOTS) == "2"
    assert remaining_files(hosts) == []


@pytest.mark.matrix
@newest_core
class TestPoolsThatStop:
    """The canary of pool a fails. The canary of pool b passes, and then goes down."""

    @pytest.fixture(scope="class")
    @classmethod
    def hosts(cls, tmp_path_factory):
        pools = {"canary": "a", "next": "a", "outside": "a", "passed": "b", "spared": "b"}
        variables = {name: {"bcd_pool": pool} for name, pool in pools.items()}
        return build(tmp_path_factory.mktemp("stops"), dict.fromkeys(pools, SYSCTL), variables=variables)

    @pytest.fixture(scope="class")
    @classmethod
    def end(cls, hosts):
        files = task_files(hosts.scratch, verify=[on("canary", {"ansible.builtin.fail": {"msg": "Too slow"}})])
        arguments = ("--limit", "!outside", "-e", "bcd_rollout_max_unavailable=2", *files)
        with interrupt.before("Back in service", lambda: put_down(hosts.host("passed"))) as environment:
            played = hosts.play("rollout", *arguments, as_json=True, variables=environment)
        assert played.rc != 0
        return stats(played)

    def test_a_changed_host_that_fails_before_the_next_wave_stops_its_pool(self, hosts, end):
        assert end["failed"]["passed-01"].startswith("The host has failed since its change: Cannot probe the host")
        assert end["changed"] == []
        assert hosts.host("spared").read(SYSCTL_FILE) is None

    def test_converge_holds_the_change_of_a_failed_canary_back_even_outside_the_limit(self, hosts, end):
        assert end["failed"]["canary-01"] == "Too slow."
        played = hosts.play("converge", "--limit", "next,outside")
        assert played.rc == 0, played.err
        assert played.err.count("bcd_converge_ignore_rollout=true") == 2, played.err
        assert [hosts.host(name).read(SYSCTL_FILE) for name in ("next", "outside")] == [None, None]
