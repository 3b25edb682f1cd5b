# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout playbook on a few simulated hosts. tests/unit/rollout has its decisions, and fleets of 200."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests import pki
from tests.sim import driver_rollout, slurm
from tests.sim.driver_rollout import BAD, GOOD, OLD, Pool, section, stats
from tests.sim.few_hosts import BOOT_ID, ISOLATED, RECORDS, SYSCTL, build, of_task, state_of
from tests.sim.marks import in_namespace

pytestmark = in_namespace
newest_core = pytest.mark.newest_core


@pytest.fixture(scope="module")
def seed(tmp_path_factory):
    return Pool(tmp_path_factory.mktemp("seed"), 1).hosts["gpu-01"]


def errors(played):
    return " ".join(
        str(event["result"].get("msg")) for event in played.events()["tasks"] if event["status"] == "failed"
    )


@newest_core
def test_a_bad_driver_goes_back_and_a_good_one_survives_a_kill(tmp_path, seed):
    pool = Pool(tmp_path, 5, due=4, seed=seed)
    driver_rollout.a_bad_version_stops_at_the_canary_and_goes_back(pool, 2)
    rebooting = pool.hosts["gpu-04"]
    rebooting.fault({"program": "rmmod", "do": "fail", "rc": 1, "err": "rmmod: ERROR: Module nvidia is in use"})
    driver_rollout.a_killed_rollout_resumes_within_the_budget(pool, 2)
    assert [host.read("/var/lib/sim/boots") for host in pool.hosts.values()] == ["1", "1", "1", "2", "1"]


@newest_core
def test_a_failed_host_stays_drained_until_it_is_rolled_back(tmp_path, seed):
    pool = Pool(tmp_path, 2, seed=seed)
    canary = pool.hosts["gpu-01"]
    slurm.install(canary.tree, "gpu-01")
    assert list(stats(pool.roll_out(BAD))["failed"]) == ["gpu-01"]
    assert pool.play("reboot").rc == 0
    blocked = stats(pool.roll_out(GOOD, "--limit", "gpu-02", bcd_rollout_max_unavailable=2))
    assert "blocked until gpu-01 is fixed: An earlier rollout failed" in blocked["left_out"]["gpu-02"]
    assert (slurm.node(canary.tree)["drain"], pool.drivers()) == (True, [BAD, OLD])
    assert stats(pool.roll_out(BAD, bcd_rollout_rollback=True))["rolled_back"] == ["gpu-01"]
    assert (slurm.node(canary.tree)["drain"], pool.drivers()) == (False, [OLD, OLD])


@newest_core
def test_a_busy_host_is_left_out_and_returns_to_service(tmp_path, seed):
    pool = Pool(tmp_path, 2, seed=seed)
    slurm.install(pool.hosts["gpu-01"].tree, "gpu-01", jobs={"7": None})
    with pool.hosts["gpu-02"].gpus() as gpus:
        gpus.occupy(0, pid=4242)
    played = pool.roll_out(GOOD, bcd_rollout_slurm_timeout=0, bcd_rollout_drain_timeout=0)
    assert played.rc == 0, errors(played)
    assert "still has jobs after 0 seconds (7)" in stats(played)["left_out"]["gpu-01"]
    assert "still in use: process 4242" in stats(played)["left_out"]["gpu-02"]
    assert (slurm.node(pool.hosts["gpu-01"].tree)["drain"], pool.out_of_service()[-1]) == (False, set())
    assert [pool.state(name, "rollout") for name in pool.names] == [{}, {}]
    assert pool.state("gpu-02", "asked")["units"]["nvidia-driver"] == {"branch": "580"}


@newest_core
def test_check_mode_and_failed_prechecks_touch_no_host(tmp_path, seed):
    pool = Pool(tmp_path, 2, seed=seed)
    played = pool.roll_out(GOOD, "--check", bcd_rollout_rollback=True)
    assert (played.rc, stats(played)["waves"]) == (0, [["gpu-01"], ["gpu-02"]])
    assert "Invalid bcd_rollout_max_unavailable '0%'" in errors(pool.roll_out(GOOD, bcd_rollout_max_unavailable="0%"))
    slurm.install(pool.hosts["gpu-02"].tree, "gpu-02", up=False)
    with pool.hosts["gpu-01"].gpus() as gpus:
        gpus.loaded = "580.65.06"  # no repository has it
    before = [state_of(host) for host in pool.hosts.values()]
    played = pool.roll_out(GOOD, bcd_rollout_rollback=True)
    assert played.rc != 0
    assert "gpu-02: Cannot query the host's Slurm node: Cannot reach slurmctld" in errors(played)
    assert "gpu-01: No package source offers driver 580.65.06 (open)" in errors(played)
    assert [state_of(host) for host in pool.hosts.values()] == before
    assert [pool.state(name, "asked")["units"]["nvidia-driver"] for name in pool.names] == [{"branch": "580"}] * 2
    assert pool.out_of_service() == [set()]


@newest_core
def test_a_host_with_a_pinned_signer_goes_back_with_a_newer_spec(tmp_path, seed):
    pool, plane = Pool(tmp_path, 1, seed=seed), pki.ControlPlane()
    pool.hosts["gpu-01"].write("/etc/bcd/config.toml", plane.config(), 0o640)
    bad, back = (
        plane.desired_state(host={**section(version), **SYSCTL}, generation=number)
        for version, number in ((BAD, 2), (OLD, 3))
    )
    variables = {"bcd_converge_signed_spec": bad, "bcd_rollout_rollback": True}
    assert f"the generation is above 2 and nvidia-driver has version: {OLD}" in errors(
        pool.play("rollout", **variables)
    )
    played = pool.play("rollout", **variables, bcd_rollout_rollback_signed_spec=back)
    assert (stats(played)["rolled_back"], pool.drivers()) == (["gpu-01"], [OLD]), errors(played)


def test_a_harmless_change_leaves_jobs_running_and_removes_only_on_request(tmp_path):
    hosts = build(tmp_path, {"one": {"kernel-modules": {"load": ["tun"]}}})
    host = hosts.host("one")
    assert hosts.play("converge", "-e", '{"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}}').rc == 0
    slurm.install(host.tree, "one", jobs={"7": None})
    played = hosts.play("rollout", as_json=True)
    assert (played.rc, stats(played)["changed"]) == (0, ["one-01"]), errors(played)
    assert "tun" in host.read("/proc/modules")
    assert host.read("/etc/sysctl.d/90-bcd.conf") is not None
    assert hosts.play("rollout", "-e", "bcd_rollout_remove_units=true").rc == 0
    assert host.read("/etc/sysctl.d/90-bcd.conf") is None
    assert not any("update" in call for call in host.calls("scontrol"))


@pytest.mark.oldest_core
def test_the_message_of_a_task_with_no_log_is_not_recorded(tmp_path):
    hosts = build(tmp_path, {"one": {"kernel-modules": {"load": ["tun"]}}})
    tasks = tmp_path / "verify.yml"
    tasks.write_text("- ansible.builtin.fail: {msg: Token hunter2 was refused}\n  no_log: true\n", encoding="utf-8")
    played = hosts.play("rollout", "-e", f"bcd_rollout_verify_tasks={tasks}", as_json=True)
    assert stats(played)["failed"] == {"one-01": "A task with no_log failed."}
    assert "A task with no_log failed." in hosts.host("one").read("/var/lib/bcd-hostconfig/rollout.json")


def test_a_host_that_was_converged_since_the_plan_is_skipped(tmp_path):
    hosts = build(
        tmp_path, {"one": {"kernel-modules": {"load": ["tun"]}}, "two": {"kernel-modules": {"load": ["tun"]}}}
    )
    tasks = tmp_path / "verify.yml"
    tasks.write_text(
        "- bettercompute.bcd.host_section: {units: '{{ bcd_converge_units }}'}\n  delegate_to: two-01\n",
        encoding="utf-8",
    )
    played = hosts.play("rollout", "-e", f"bcd_rollout_verify_tasks={tasks}", "-e", "bcd_pool=both", as_json=True)
    assert (played.rc, stats(played)["left_out"]) == (0, {"two-01": "The host no longer needs a change."})


@pytest.mark.quick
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
    assert (sorted(stats(played)["left_out"]), list(stats(played)["failed"])) == (
        ["draining-01", "waiting-01"],
        ["converging-01"],
    ), errors(played)
    assert of_task(played, "Drained", "waiting-01") == []
    assert [hosts.host(name).read(BOOT_ID) for name in names] == boots
    assert hosts.host("draining").read("/etc/sysctl.d/90-bcd.conf") is None
