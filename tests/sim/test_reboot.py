# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook, run by the real ansible-playbook on a few simulated hosts.

Pools do not affect each other, so one run serves many cases. tests/unit/maintenance has the decisions and messages.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.sim import interrupt, slurm
from tests.sim.controller import Played
from tests.sim.few_hosts import (
    ISOLATED,
    RECORDS,
    Converged,
    Fleet,
    of_task,
    put_down,
    record,
    state_of,
    waiting,
)
from tests.sim.marks import in_namespace

newest_core = pytest.mark.newest_core
NESTED = {"kernel-modules": {"load": ["kvm_intel"], "options": {"kvm_intel": "nested=1"}}}
TWO_REBOOTS = {**ISOLATED, "iommu": {}}
POOL_A, POOL_B = {"bcd_pool": "a"}, {"bcd_pool": "b"}
KEPT = (
    "Allocations hold the host's devices: alloc_1. "
    "Release them, or reboot anyway with the extra variable bcd_reboot_with_holds=true. "
    "To release a hold, stop its workload, and converge without it in bcd_devices_assignments. "
    "If a task has bound it, run cdi_holds with state: absent."
)
NO_EFFECT = "cpu: The kernel booted without the argument: reboot the node"
HELD = "/etc/cdi/bcd-alloc_1.json"
SPEC = json.dumps({"kind": "bcd.dev/gpu", "devices": [{"name": "GPU-00000000-0000-4000-8000-000000000000"}]})

Maker = Callable[..., Fleet]


@pytest.fixture(scope="module")
def converged(tmp_path_factory: pytest.TempPathFactory) -> Converged:
    return Converged(tmp_path_factory.mktemp("converged"))


@pytest.fixture
def make(tmp_path: Path, converged: Converged) -> Maker:
    """Makes a fleet of one host a name, with the section of each, converged."""

    def make_fleet(variables: dict[str, dict[str, Any]] | None = None, **sections: Any) -> Fleet:
        return converged.build(tmp_path / "fleet", sections, variables)

    return make_fleet


def reboots(hosts: Fleet, *names: str) -> list[int]:
    """How often each host was rebooted."""
    return [int(hosts.host(name).read("/var/lib/sim/boots") or "0") - 1 for name in names]


def planned(played: Played) -> list[str]:
    """The lines of the plan."""
    [result] = [event["result"] for event in played.events()["tasks"] if event["task"].endswith("Show the waves")]
    return list(result["msg"])


def end(played: Played) -> dict[str, Any]:
    """What the run hands on."""
    found: dict[str, Any] = played.events()["custom"]["_run"]["bcd_reboot"]
    return found


def failed(played: Played) -> dict[str, str]:
    """Why the run failed, by host."""
    return {
        event["host"]: event["result"]["msg"]
        for event in played.events()["tasks"]
        if event["task"].endswith("Fail the hosts that had errors") and event["status"] == "failed"
    }


@pytest.mark.matrix
@in_namespace
class TestAHoldArrivesAfterPlanning:
    @pytest.fixture(scope="class")
    @classmethod
    def hosts(cls, tmp_path_factory, converged):
        return converged.build(tmp_path_factory.mktemp("hold"), {"held": TWO_REBOOTS, "next": TWO_REBOOTS})

    @pytest.fixture(scope="class")
    @classmethod
    def played(cls, hosts):
        with interrupt.before("Show the waves", lambda: hosts.host("held").write(HELD, SPEC)) as environment:
            played = hosts.play("reboot", "-e", "bcd_reboot_keep_holds=false", as_json=True, variables=environment)
        assert set(failed(played)) == {"held-01"}, played.out
        return played

    def test_its_host_stays_up(self, hosts, played):
        assert end(played)["waves"] == [["held-01"], ["next-01"]]
        assert end(played)["left_out"] == {"held-01": KEPT}
        assert reboots(hosts, "held") == [0]

    def test_the_next_host_reboots_once_for_all_reasons_and_is_converged(self, hosts, played):
        assert end(played)["rebooted"] == ["next-01"]
        assert reboots(hosts, "next") == [1]
        assert hosts.host("next").read("/sys/devices/system/cpu/isolated") == "2-3\n"
        assert "next-01: Back in service" in played.err
        assert "Not converged" not in played.out


@pytest.mark.matrix
@newest_core
class TestARunThatSkipsHosts:
    """Each host is a pool of its own."""

    @pytest.fixture(scope="class")
    @classmethod
    def hosts(cls, tmp_path_factory, converged):
        own = {
            "held": {"bcd_reboot_keep_holds": False},
            "runs": {"bcd_reboot_slurm_timeout": "0m"},
            "forced": {"bcd_reboot_with_holds": True, "bcd_reboot_again": True, "bcd_reboot_slurm": False},
        }
        variables = {name: {"bcd_pool": name, **own.get(name, {})} for name in ("idle", "ends", *own)}
        hosts = converged.build(tmp_path_factory.mktemp("skips"), dict.fromkeys(variables, ISOLATED), variables)
        Path(f"{hosts.host('idle').tree}{RECORDS}/reboot.json").unlink()
        hosts.host("held").write(HELD, SPEC)
        slurm.install(hosts.host("ends").tree, "ends", jobs={"7": 4})
        slurm.install(hosts.host("runs").tree, "runs", jobs={"8": None})
        forced = hosts.host("forced")
        forced.write(HELD, "{")
        ineffective = {"units": {"cpu": NO_EFFECT}, "ineffective": ["cpu"]}
        forced.write(f"{RECORDS}/reboot.json", json.dumps({**record(forced), **ineffective}))
        slurm.install(forced.tree, "forced", up=False)
        return hosts

    @pytest.fixture(scope="class")
    @classmethod
    def played(cls, hosts):
        played = hosts.play("reboot", as_json=True)
        assert played.rc == 2, played.out
        assert set(failed(played)) == {"held-01", "runs-01"}
        return played

    def test_a_host_that_needs_no_reboot_is_only_probed(self, hosts, played):
        events = [event for event in played.events()["tasks"] if event["host"] == "idle-01"]
        tasks = [event["task"] for event in events if event["status"] != "skipped"]
        assert "Maintain the host" not in tasks
        assert "idle-01" not in json.dumps(end(played))
        assert reboots(hosts, "idle") == [0]

    def test_a_hold_keeps_its_host_up(self, hosts, played):
        assert end(played)["left_out"]["held-01"] == KEPT
        assert reboots(hosts, "held") == [0]

    def test_variables_override_a_hold_an_ineffective_reboot_and_a_lost_slurmctld(self, hosts, played):
        assert "forced-01" in end(played)["rebooted"]
        assert reboots(hosts, "forced") == [1]

    def test_a_slurm_node_is_rebooted_only_when_it_is_empty(self, hosts, played):
        assert "still has jobs after 0 seconds (8)" in end(played)["left_out"]["runs-01"]
        assert reboots(hosts, "ends", "runs") == [1, 0]
        for name in ("ends", "runs"):
            node = slurm.node(hosts.host(name).tree)
            assert node["killed"] == []
            assert node["drain"] is False
            assert node["down"] is False
            assert node["reason"] == ""


@pytest.mark.matrix
class TestARunInWhichHostsFail:
    """Each host of POOLS is followed by another one in its pool. ansible.cfg asks that any error be fatal."""

    POOLS = ("misbooting", "stuck", "gone", "resumed")

    @pytest.fixture(scope="class")
    @classmethod
    def hosts(cls, tmp_path_factory, converged):
        variables = {name: {"bcd_pool": pool} for pool in cls.POOLS for name in (pool, f"after-{pool}")}
        variables.update({name: {"bcd_pool": name} for name in ("damaged", "private")})
        variables["stuck"]["bcd_reboot_timeout"] = "3s"
        variables["after-resumed"]["bcd_reboot_skip_drained"] = False
        variables["resumed"].update(bcd_converge_overrides={"sysctl": {"vm.swappiness": 20}}, bcd_converge_known="cpu")
        hosts = converged.build(tmp_path_factory.mktemp("failures"), dict.fromkeys(variables, ISOLATED), variables)
        hosts.host("misbooting").change(misboot="other-loader")
        hosts.host("stuck").change(misboot="same-boot-id")
        put_down(hosts.host("gone"))
        hosts.host("resumed").reboot()
        slurm.install(hosts.host("after-resumed").tree, "node", drain=True, reason="kernel update")
        hosts.host("damaged").write(f"{RECORDS}/reboot.json", "garbage")
        hosts.host("private").fault({"read": f"{RECORDS}/reboot.json", "do": "EACCES"})
        return hosts

    @pytest.fixture(scope="class")
    @classmethod
    def played(cls, hosts):
        played = hosts.play("reboot", as_json=True, variables={"ANSIBLE_ANY_ERRORS_FATAL": "true"})
        assert played.rc != 0
        return played

    def test_a_reboot_that_was_not_enough_stops_its_pool(self, hosts, played):
        assert reboots(hosts, "misbooting", "after-misbooting") == [1, 0]
        assert end(played)["failed"]["misbooting-01"].startswith("The host rebooted, but still needs a reboot: cpu: ")
        assert end(played)["left_out"]["after-misbooting-01"].startswith(
            "misbooting-01 stopped the pool: The host rebooted, but"
        )
        assert failed(played)["misbooting-01"] == f"misbooting-01: {end(played)['failed']['misbooting-01']}"

    def test_a_host_that_does_not_return_with_a_new_boot_id_stops_its_pool(self, hosts, played):
        assert end(played)["reasons"]["after-stuck-01"] == "PoolStopped"
        assert reboots(hosts, "after-stuck") == [0]

    def test_an_unreachable_host_counts_against_the_budget_and_is_named(self, hosts, played):
        assert failed(played)["gone-01"].startswith("gone-01: Cannot probe the host: ")
        assert end(played)["left_out"]["after-gone-01"] == (
            "The disruption budget of pool gone (1 host) is used up by gone-01 (cannot be probed). "
            "Bring it back, or set bcd_reboot_max_unavailable: 2 for the pool."
        )
        assert reboots(hosts, "after-gone") == [0]

    def test_a_host_whose_state_file_cannot_be_read_stays_up(self, hosts, played):
        why = failed(played)["damaged-01"]
        assert why.count(f"{RECORDS}/reboot.json") == 1
        assert "Inspect it, then move it away" in why
        assert "become" not in why
        assert "add --become" in failed(played)["private-01"]
        assert reboots(hosts, "damaged", "private") == [0, 0]

    def test_an_interrupted_run_resumes_with_a_verification_that_uses_the_overrides(self, hosts, played):
        assert "resumed-01: Already rebooted, but not yet verified: cpu." in planned(played)
        assert " resumed-01: Not converged: sysctl." in played.out
        assert reboots(hosts, "resumed") == [1]

    def test_another_pool_continues_with_its_next_wave(self, played):
        assert "after-resumed-01" in end(played)["waves"][1]
        assert end(played)["proved"] == ["resumed-01", "after-resumed-01"]

    @pytest.mark.usefixtures("played")
    def test_a_slurm_node_that_an_administrator_emptied_reboots_and_keeps_its_drain(self, hosts):
        node = slurm.node(hosts.host("after-resumed").tree)
        assert reboots(hosts, "after-resumed") == [1]
        assert node["drain"] is True
        assert node["reason"] == "kernel update"


@pytest.mark.matrix
def test_check_mode_lists_the_waves_of_each_pool_and_the_excluded_hosts(make: Maker) -> None:
    wide = {**POOL_B, "bcd_reboot_max_unavailable": "100%", "bcd_reboot_with_holds": True}
    variables = {"a": POOL_A, "b": POOL_A, "c": {**POOL_A, "bcd_reboot_keep_holds": False}, "x": wide, "y": wide}
    hosts = make(variables, **dict.fromkeys(variables, ISOLATED))
    for name in "cy":
        hosts.host(name).write(HELD, SPEC)
    before = [state_of(hosts.host(name)) for name in variables]
    played = hosts.play("reboot", "--check", as_json=True)
    assert played.rc == 0, played.out
    assert planned(played)[0].startswith("Reboot (4): a-01, x-01, b-01, y-01: A reboot is needed. cpu: ")
    assert planned(played)[1:4] == [
        "pool a: 3 hosts, at most 1 unavailable at a time, up to 1 per wave",
        "  wave 1: a-01",
        "  wave 2: b-01",
    ]
    assert f"Skipping c-01: {KEPT}" in planned(played)
    assert end(played)["waves"] == [["a-01", "x-01"], ["b-01", "y-01"]]  # each pool begins with a canary
    assert end(played)["rebooted"] == []
    assert [state_of(hosts.host(name)) for name in variables] == before


@pytest.mark.matrix
@newest_core
def test_the_budget_of_a_limited_dry_run_covers_the_whole_pool(make: Maker) -> None:
    """bcd_hosts leaves one host of the pool out of the run, and --limit another."""
    variables = {"one": POOL_A, "gone": POOL_A, "closing": POOL_A, "other": POOL_B}
    hosts = make(variables, **dict.fromkeys(variables, ISOLATED))
    put_down(hosts.host("gone"))
    hosts.host("closing").write("/run/systemd/shutdown/scheduled", "USEC=1\nWARN_WALL=1\nMODE=reboot\n")
    given = "bcd_hosts=one,closing,other bcd_reboot_max_unavailable=67% bcd_reboot_dry_run=true"
    played = hosts.play("reboot", "--limit", "!closing", "-e", given, as_json=True)
    assert played.rc == 0, played.out
    assert end(played)["left_out"] == {
        "one-01": "The disruption budget of pool a (2 hosts) is used up by gone-01 (cannot be probed), "
        "closing-01 (shutting down). Bring them back, or set bcd_reboot_max_unavailable: 3 for the pool."
    }
    assert end(played)["waves"] == [["other-01"]]
    assert reboots(hosts, "one", "other") == [0, 0]


def test_a_bad_budget_is_one_error_before_anything_is_touched(make: Maker) -> None:
    hosts = make(one=ISOLATED)
    before = state_of(hosts.host("one"))
    played = hosts.play("reboot", "-e", "bcd_reboot_max_unavailable=0%", as_json=True)
    assert played.rc != 0
    [error] = [event["result"]["msg"] for event in played.events()["tasks"] if event["status"] == "failed"]
    assert "Invalid bcd_reboot_max_unavailable '0%': use a number" in error
    assert state_of(hosts.host("one")) == before


def test_a_host_with_an_invalid_override_stays_up(make: Maker) -> None:
    hosts = make({"one": {"bcd_converge_overrides": {"sysctl": {"vm.swappiness": "{{ x }}"}}}}, one=ISOLATED)
    played = hosts.play("reboot")
    assert played.rc != 0
    assert "bcd_converge_overrides is set but cannot be rendered" in " ".join(played.out.split())
    assert reboots(hosts, "one") == [0]


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_text_from_hosts_is_never_evaluated_on_the_controller(make: Maker, tmp_path: Path) -> None:
    hosts = make(variables={"vain": POOL_B}, due=ISOLATED, held=ISOLATED, vain=ISOLATED)

    def hostile(name: str) -> str:
        return "{{ lookup('pipe', 'touch " + str(tmp_path / f"evaluated-{name}") + "') }}"

    for name in ("due", "held", "vain"):
        kept = {**record(hosts.host(name)), "ineffective": ["cpu"] if name == "vain" else []}
        kept["units"]["cpu"] = f"{hostile(name)} reboot the node"
        hosts.host(name).write("/var/lib/bcd-hostconfig/reboot.json", json.dumps(kept))
    hosts.host("held").write("/run/nologin", f"the system is going down {hostile('nologin')}")
    played = hosts.play("reboot", "-e", "bcd_reboot_max_unavailable=3", as_json=True)
    assert played.rc != 0
    assert any("due-01: A reboot is needed. { { lookup(" in line for line in planned(played))
    assert set(end(played)["left_out"]) == {"held-01"}
    assert end(played)["proved"] == ["due-01"]
    assert set(failed(played)) == {"held-01", "vain-01"}
    assert list(tmp_path.glob("evaluated*")) == []


@pytest.mark.matrix
@newest_core
def test_converge_records_a_reboot_without_steps_and_one_that_was_not_enough(make: Maker) -> None:
    hosts = make(loaded=NESTED, misbooted=ISOLATED)
    loaded, misbooted = hosts.host("loaded"), hosts.host("misbooted")
    loaded.hold_module("kvm_intel", 1)
    loaded.write("/sys/module/kvm_intel/parameters/nested", "N\n")
    misbooted.change(misboot="other-loader")
    boot = misbooted.reboot()
    assert waiting(loaded) == {}
    assert record(misbooted)["boot_id"] != boot

    played = hosts.play("converge", "-e", "bcd_converge_fail_on=failed", as_json=True)
    assert played.rc == 0, played.out + played.err
    assert "duplicate" not in played.err, played.out + played.err
    status = of_task(played, "Converge the host", "loaded-01")[-1]
    assert status["todo"] == []
    assert status["reboot_required"] is True
    assert list(waiting(loaded)) == ["kernel-modules"]
    assert list(waiting(misbooted)) == ["cpu"]
    assert "reboot the node" in waiting(loaded)["kernel-modules"]
    assert record(misbooted)["boot_id"] == boot
    assert "booted without the argument" in waiting(misbooted)["cpu"]
