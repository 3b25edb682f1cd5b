# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout playbook on a few simulated hosts. tests/unit/maintenance has its decisions, and fleets of 200."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests import pki
from tests.sim import controller, driver_rollout, slurm
from tests.sim.driver_rollout import GOOD, OLD, Pool, section, stats
from tests.sim.few_hosts import BOOT_ID, ISOLATED, RECORDS, SYSCTL, Converged, build, of_task, state_of
from tests.sim.marks import in_namespace

pytestmark = in_namespace
newest_core = pytest.mark.newest_core
SYSCTL_FILE = "/etc/sysctl.d/90-bcd.conf"


@pytest.fixture(scope="module")
def seed(tmp_path_factory):
    return Pool(tmp_path_factory.mktemp("seed"), 1).hosts["gpu-01"]


def errors(played):
    return " ".join(
        str(event["result"].get("msg")) for event in played.events()["tasks"] if event["status"] == "failed"
    )


def start_hook_container(host, program):
    host.write("/run/systemd/transient/docker-1f.scope", "DevicePolicy=strict\n")
    files = {"cgroup": "0::/docker-1f.scope", "comm": program, "mountinfo": "9 8 0:5 / /dev/nvidia0 rw", "ns/pid": ""}
    for name, text in files.items():
        host.write(f"/proc/77/{name}", text)
    Path(host.tree, "proc/77/ns/mnt").symlink_to("mnt:[4026532277]")


@pytest.mark.matrix
@newest_core
def test_an_idle_container_keeps_its_host_unchanged_unless_it_is_ignored(tmp_path, seed):
    pool = Pool(tmp_path, 2, seed=seed)
    for host in pool.hosts.values():
        start_hook_container(host, "jupyter")
    ignores = "{{ inventory_hostname == 'gpu-02' }}"
    played = pool.play("rollout", bcd_converge_units=section(GOOD), bcd_rollout_ignore_processes=ignores)
    assert played.rc == 2, errors(played)
    assert pool.drivers() == [OLD, GOOD], errors(played)
    assert "container of process 77 (jupyter) has a GPU" in stats(played)["left_out"]["gpu-01"]
    assert "may lose their GPUs: container of process 77" in played.out
    assert pool.state("gpu-01", "rollout") == {}


@pytest.mark.matrix
@newest_core
def test_a_good_driver_reaches_the_canary_and_then_the_second_wave(tmp_path, seed):
    pool = Pool(tmp_path, 2, seed=seed)

    played = pool.roll_out(GOOD, bcd_rollout_max_unavailable=2)

    assert played.rc == 0, errors(played)
    assert stats(played)["changed"] == ["gpu-01", "gpu-02"]
    assert pool.drivers() == [GOOD, GOOD]
    assert pool.out_of_service() == [set(), {"gpu-01"}, set(), {"gpu-02"}, set()]


@newest_core
def test_a_bad_driver_stops_at_the_canary_and_a_retry_brings_a_good_one(tmp_path, seed):
    pool = Pool(tmp_path, 2, seed=seed)
    driver_rollout.a_bad_version_stops_at_the_canary_and_goes_back(pool, 2)

    played = pool.roll_out(GOOD, bcd_rollout_retry=True)

    assert played.rc == 0, errors(played)
    assert pool.drivers() == [GOOD, GOOD]


@pytest.mark.matrix
@newest_core
def test_the_default_output_has_the_change_then_its_stages_and_last_the_summary(tmp_path, seed):
    pool = Pool(tmp_path, 1, seed=seed)
    start_hook_container(pool.hosts["gpu-01"], "dcgm-exporter")
    (tmp_path / "driver.yml").write_text(json.dumps({"bcd_converge_units": section(GOOD)}), encoding="utf-8")
    played = controller.playbook(str(tmp_path), pool.inventory, "bettercompute.bcd.rollout", "-e", "@driver.yml")
    assert played.rc == 0, played.out
    assert played.err == "", played.out
    assert pool.drivers() == [GOOD], played.out
    plan, run = played.out.split("PLAY [Run the waves]")
    assert f"Drain and change (1): gpu-01: nvidia-driver: {OLD} to {GOOD}" in plan
    assert "the GPUs from container of process 77 (dcgm-exporter). Restart them" in " ".join(plan.split())
    stages = re.findall(r"^\d\d:\d\d:\d\d gpu-01: (\w+).*(?<! so far\))$", run, re.MULTILINE)
    assert stages == ["Changing", "Applying", "Testing", "Back"]
    *_earlier, summary, end = run.split("TASK [")
    assert re.search(r"Changed and verified \(1\): gpu-01.*Next: nothing is left", summary, re.DOTALL)
    assert end.startswith("End the run]")


@pytest.mark.matrix
@newest_core
def test_check_mode_and_failed_prechecks_touch_no_host(tmp_path, seed):
    pool = Pool(tmp_path, 3, seed=seed)
    played = pool.roll_out(GOOD, "--check", "--limit", "gpu-01")
    assert played.rc == 0
    assert stats(played)["waves"] == [["gpu-01"]]
    slurm.install(pool.hosts["gpu-02"].tree, "gpu-02", up=False)
    with pool.hosts["gpu-01"].gpus() as gpus:
        gpus.loaded = "575.57.08"  # no repository has its branch
    before = [state_of(host) for host in pool.hosts.values()]
    soak = "{{ 'soon' if inventory_hostname == 'gpu-03' else 0 }}"
    played = pool.roll_out(GOOD, bcd_rollout_rollback=True, bcd_rollout_soak=soak)
    assert played.rc != 0
    assert "gpu-03: Invalid bcd_rollout_soak" in errors(played)
    assert "gpu-02: Cannot query the host's Slurm node: Cannot reach slurmctld" in errors(played)
    assert "gpu-01: No package source offers driver 575.57.08 (open)" in errors(played)
    assert [state_of(host) for host in pool.hosts.values()] == before
    assert [pool.state(name, "asked")["units"]["nvidia-driver"] for name in pool.names] == [{"branch": "580"}] * 3
    assert pool.out_of_service() == [set()]


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_connection_variables_with_the_inventory_name_reach_the_other_hosts(tmp_path):
    def only_for(name, own, others):
        return f"{{{{ {own!r} if inventory_hostname == '{name}-01' else {others!r} }}}}"

    others = {
        "address": {"sim_tree": f"{tmp_path}/trees/{{{{ inventory_hostname }}}}"},
        "plugin": {"ansible_connection": only_for("plugin", "sim", "ssh"), "ansible_ssh_executable": "false"},
        "become": {"ansible_become": only_for("become", False, True), "ansible_become_exe": "false"},
        "method": {
            "sim_user": "admin",
            "ansible_become": True,
            "ansible_become_method": only_for("method", "sudo", "su"),
            "ansible_su_exe": "false",
        },
        "program": {"bcd_program_pass": only_for("program", True, "invalid"), "ansible_become_pass": "{{ unused }}"},
    }
    fleet = build(tmp_path, dict.fromkeys(("one", *others), SYSCTL))
    (tmp_path / "host_vars").mkdir(exist_ok=True)
    for name, variables in others.items():
        (tmp_path / f"host_vars/{name}-01.yml").write_text(json.dumps(variables), encoding="utf-8")
        slurm.install(fleet.host(name).tree, f"{name}-01", up=False)
    reason = stats(fleet.play("rollout", "--check", "--limit", "one-01", as_json=True))["left_out"]["one-01"]
    assert set(re.findall(r"(\w+)-01 \(its Slurm node cannot be queried", reason)) == set(others), reason


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_a_host_outside_the_run_is_not_sent_the_password_of_another(tmp_path):
    other = {"sim_user": "admin", "ansible_become": True, "ansible_become_exe": "/opt/sudo"}
    other["ansible_become_password"] = "{{ own_password | default(omit) }}"
    fleet = build(tmp_path, {"one": SYSCTL, "two": SYSCTL}, variables={"one": {"own_password": "word"}, "two": other})
    fleet.host("two").write("/opt/sudo", '#!/bin/sh\necho "$1 $2 $3" >>/opt/calls\nexec sudo "$@"\n', 0o755)
    assert stats(fleet.play("rollout", "--check", "--limit", "one-01", as_json=True))["waves"] == [["one-01"]]
    assert set(fleet.host("two").read("/opt/calls").splitlines()) == {"-H -S -n"}  # with a password, it gets -p


@pytest.mark.matrix
class TestAFailedHost:
    """A Slurm node with a pinned signer reboots into a new driver, and then fails a verification task with no_log."""

    @pytest.fixture(scope="class")
    @classmethod
    def plane(cls):
        return pki.ControlPlane()

    @pytest.fixture(scope="class")
    @classmethod
    def failed(cls, tmp_path_factory, seed, plane):
        pool = Pool(tmp_path_factory.mktemp("failed"), 1, seed=seed)
        host = pool.hosts["gpu-01"]
        host.write("/etc/bcd/config.toml", plane.config(), 0o640)
        host.fault({"program": "rmmod", "do": "fail", "rc": 1, "err": "rmmod: ERROR: Module nvidia is in use"})
        slurm.install(host.tree, "gpu-01")
        tasks = pool.scratch / "verify.yml"
        tasks.write_text("- ansible.builtin.fail: {msg: Token hunter2 was refused}\n  no_log: true\n", encoding="utf-8")
        spec = plane.desired_state(host={**section(GOOD), **SYSCTL}, generation=2)
        played = pool.play("rollout", bcd_converge_signed_spec=spec, bcd_rollout_verify_tasks=str(tasks))
        host.fault()
        return pool, spec, played

    def test_the_message_of_a_task_with_no_log_is_not_recorded(self, failed):
        pool, _spec, played = failed
        assert stats(played)["failed"] == {"gpu-01": "A task with no_log failed."}
        assert pool.state("gpu-01", "rollout")["reason"] == "A task with no_log failed."

    @newest_core
    def test_it_stays_drained_until_it_is_rolled_back_with_a_newer_spec(self, failed, plane):
        pool, spec, _played = failed
        host = pool.hosts["gpu-01"]
        assert slurm.node(host.tree)["drain"] is True
        assert pool.drivers() == [GOOD]
        assert host.read("/var/lib/sim/boots") == "2"
        back = plane.desired_state(host={**section(OLD), **SYSCTL}, generation=3)
        played = pool.play(
            "rollout", bcd_converge_signed_spec=spec, bcd_rollout_rollback=True, bcd_rollout_rollback_signed_spec=back
        )
        assert stats(played)["rolled_back"] == ["gpu-01"], errors(played)
        assert slurm.node(host.tree)["drain"] is False
        assert pool.drivers() == [OLD]


@pytest.mark.matrix
class TestSlurmNodesWithAJob:
    """Each is a pool of its own, and has a sysctl that its new section lacks."""

    @pytest.fixture(scope="class")
    @classmethod
    def hosts(cls, tmp_path_factory):
        scratch = tmp_path_factory.mktemp("jobs")
        variables = {
            "harmless": {"bcd_pool": "a", "bcd_converge_units": {"kernel-modules": {"load": ["tun"]}}},
            "disruptive": {"bcd_pool": "b", "bcd_converge_units": ISOLATED, "bcd_rollout_slurm_timeout": 0},
        }
        hosts = Converged(scratch / "seeds").build(scratch / "fleet", dict.fromkeys(variables, SYSCTL), variables)
        for name in variables:
            slurm.install(hosts.host(name).tree, name, jobs={"7": None})
        return hosts

    @pytest.fixture(scope="class")
    @classmethod
    def end(cls, hosts):
        played = hosts.play("rollout", as_json=True)
        assert played.rc == 2, errors(played)
        assert stats(played)["failed"] == {}
        return stats(played)

    def test_a_harmless_change_leaves_the_job_running_and_removes_no_unit(self, hosts, end):
        host = hosts.host("harmless")
        assert end["changed"] == ["harmless-01"]
        assert "tun" in host.read("/proc/modules")
        assert host.read(SYSCTL_FILE) is not None
        assert not any("update" in call for call in host.calls("scontrol"))

    def test_a_disruptive_change_is_left_out_and_its_host_returns_to_service(self, hosts, end):
        host = hosts.host("disruptive")
        assert "still has jobs after 0 seconds (7)" in end["left_out"]["disruptive-01"]
        assert [slurm.node(host.tree)[key] for key in ("drain", "killed")] == [False, []]
        assert json.loads(host.read(f"{RECORDS}/rollout.json") or "{}") == {}
        assert json.loads(host.read(f"{RECORDS}/asked.json"))["units"].keys() == {"sysctl"}


@pytest.mark.matrix
def test_a_tenant_that_arrives_after_the_plan_stops_the_host_at_the_next_guard(tmp_path):
    """The marker of lost releases claims every GPU. It appears in a drain, before a wave, and during a pass."""
    names, marker = ("draining", "waiting", "converging"), f"{RECORDS}/releasing.unreadable"
    pools = {name: {"bcd_pool": "other" if name == "converging" else "both"} for name in names}
    hosts = build(tmp_path, {name: {**ISOLATED, **SYSCTL} for name in names}, variables=pools)
    link = Path(hosts.host("converging").tree + marker)
    link.parent.mkdir(parents=True, exist_ok=True)
    link.symlink_to("../../../etc/sysctl.d/90-bcd.conf")
    tasks = tmp_path / "drain.yml"
    paths = [hosts.host(name).tree + marker for name in names[:2]]
    touch = f"{{{{ lookup('pipe', 'for it in {' '.join(paths)}; do install -D /dev/null $it; done') }}}}"
    tasks.write_text(json.dumps([{"name": "Drained", "ansible.builtin.debug": {"msg": touch}}]), encoding="utf-8")
    boots = [hosts.host(name).read(BOOT_ID) for name in names]
    variables = {"bcd_rollout_drain_tasks": str(tasks), "bcd_rollout_drain_timeout": 0}
    played = hosts.play("rollout", "-e", json.dumps(variables), as_json=True)
    assert sorted(stats(played)["left_out"]) == ["draining-01", "waiting-01"], errors(played)
    assert list(stats(played)["failed"]) == ["converging-01"], errors(played)
    assert of_task(played, "Drained", "waiting-01") == []
    assert [hosts.host(name).read(BOOT_ID) for name in names] == boots
    assert hosts.host("draining").read(SYSCTL_FILE) is None
