# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A printed command takes only the hosts that its line is about, and a run on chosen hosts leads somewhere."""

from __future__ import annotations

import shlex

import pytest

from tests.unit.maintenance.support.controller import MACHINE_PIDS, run_ansible_in
from tests.unit.maintenance.support.fleet import Fleet
from tests.unit.maintenance.support.machine import HOLD, NEW, XID

PREFIX = "ansible-playbook -i fleet.yml bettercompute.bcd."
PATCH = {"update_system": False, "patch_tasks": "patch.yml"}  # by hand, it takes every host at every run


@pytest.fixture
def fleet(tmp_path):
    fleet = Fleet(tmp_path, 3)
    fleet.clock.now = 1_800_000_000
    return fleet


@pytest.fixture
def launched(monkeypatch):
    monkeypatch.setenv("AWX_ISOLATED_DATA_DIR", "/runner/artifacts/17")


def enter(fleet, command, **inventory):
    argv = shlex.split(command)
    pairs = list(zip(argv[4::2], argv[5::2]))
    extra = dict(value.split("=") for flag, value in pairs if flag in ("-e", "--extra-vars"))
    limit = [host for flag, value in pairs if flag == "--limit" for host in value.split(",")]
    fleet.clock.sleep(60)
    return fleet.run(argv[3].rpartition(".")[2], argv=argv, limit=limit, **inventory, **extra)


def printed(run, leads=("Next: ", "Then: ")):
    """Return the last such command. After its reboot, a model machine is first told to converge."""
    *_earlier, line = [line for line in run.end["lines"] if line.startswith(leads)]
    return line[line.index("ansible-playbook") :]


def disturbed(run):
    return [host for host, operations in run.by_host.items() if {"reboot", "gpu_reset", "patch.yml"} & {*operations}]


def run_ansible_on_a0(fleet, monkeypatch):
    fleet["a0"].facts["pid_namespace"] = MACHINE_PIDS
    run_ansible_in("boot-0", MACHINE_PIDS, fleet.folder, monkeypatch)


@pytest.mark.slow
def test_the_controllers_patch_spares_the_hosts_that_the_timer_has_patched(fleet, monkeypatch):
    run_ansible_on_a0(fleet, monkeypatch)
    timer = enter(fleet, f"{PREFIX}patch", **PATCH, bcd_maintenance_unattended=True)
    assert disturbed(timer) == ["a1", "a2"]
    assert "from another machine, over ssh, adding --limit a0." in timer.text

    by_hand = enter(fleet, printed(timer), **PATCH, bcd_maintenance_unattended=True)

    assert disturbed(by_hand) == ["a0"]
    assert printed(by_hand).endswith("--limit a0")


@pytest.mark.slow
def test_the_run_after_the_controllers_reboot_takes_no_other_host(fleet, monkeypatch):
    run_ansible_on_a0(fleet, monkeypatch)
    assert f"reboot a0 yourself, then run {PREFIX}patch --limit a0\n" in enter(fleet, f"{PREFIX}patch", **PATCH).text


@pytest.mark.slow
def test_a_job_prints_the_controllers_command_for_a_shell(fleet, monkeypatch, launched):
    run_ansible_on_a0(fleet, monkeypatch)
    run = fleet.run("patch", **PATCH, bcd_maintenance_unattended=True)
    assert printed(run) == (
        "ansible-playbook -i INVENTORY bettercompute.bcd.patch --extra-vars bcd_patch_unattended=false --limit a0"
    )


@pytest.mark.slow
@pytest.mark.parametrize(("command", "inventory"), [("patch", PATCH), ("reset -e bcd_reset_gpus=all", {})])
def test_a_repeated_run_spares_the_hosts_that_it_has_finished(fleet, command, inventory):
    fleet["a1"].is_down = True
    inventory = {**inventory, "max_unavailable": 2, "skip_unreachable": True}
    first = enter(fleet, PREFIX + command, **inventory)
    assert disturbed(first) == ["a0", "a2"]
    fleet["a1"].is_down = False

    assert disturbed(enter(fleet, printed(first), **inventory)) == ["a1"]


@pytest.mark.slow
def test_a_new_request_is_only_for_the_hosts_that_lack_their_patch(fleet):
    enter(fleet, f"{PREFIX}reboot -e bcd_reboot_request=may --limit a1")
    first = enter(fleet, f"{PREFIX}reboot -e bcd_reboot_request=may", patch_tasks="patch.yml")
    assert disturbed(first) == ["a0", "a2"]

    assert disturbed(enter(fleet, printed(first), patch_tasks="patch.yml")) == ["a1"]


def test_a_rollback_changes_no_host_of_another_pool(tmp_path):
    fleet = Fleet(tmp_path, {"a": 1, "b": 1})
    fleet["a0"].bad_driver = NEW
    fleet["b0"].tenants = [HOLD]
    failed = enter(fleet, f"{PREFIX}rollout")
    fleet["b0"].tenants = []

    assert enter(fleet, printed(failed, "Or, to restore")).stats["rolled_back"] == ["a0"]
    assert not fleet["b0"].is_changed


@pytest.mark.parametrize("is_job", [False, True])
@pytest.mark.parametrize("is_control", [False, True])
def test_one_host_still_waits_for_the_others_that_have_no_pool(fleet, request, is_job, is_control):
    for machine in fleet.machines.values():
        machine.pool = ""
        machine.facts = {"control": {"scheduler": "Kubernetes"}} if is_control else {}
    fleet["a1"].cordoned_by = "others"
    selection = {"bcd_hosts": "a0"} if is_job else {}
    if is_job:
        request.getfixturevalue("launched")

    run = fleet.run("reboot", request="now", limit=["a0"], max_unavailable=3 if is_control else 1, **selection)

    assert run.stats["reasons"] == {"a0": "ControlNodeUnavailable" if is_control else "BudgetUsedUp"}


@pytest.mark.parametrize(("playbook", "setting"), [("reboot", "bcd_reboot_request=once-2027-"), ("reset", "gpus=all")])
def test_a_chosen_host_that_needs_nothing_gets_the_command_that_takes_it_anyway(fleet, playbook, setting):
    idle = enter(fleet, f"{PREFIX}{playbook} --limit a1")
    assert "nothing is left to do" not in idle.text
    assert setting in printed(idle)

    done = enter(fleet, printed(idle))

    assert disturbed(done) == ["a1"]
    assert "anyway" not in done.text
    assert "a0" not in done.text


@pytest.mark.parametrize("playbook", ["reboot", "reset"])
def test_a_healthy_fleet_is_not_told_to_disrupt_itself(fleet, playbook):
    assert "nothing is left to do" in enter(fleet, PREFIX + playbook).text


def test_a_job_for_one_host_gets_the_variable_that_takes_it_anyway(fleet, launched):
    run = fleet.run("reboot", limit=["a1"], bcd_hosts="a1")
    assert "to reboot a1 anyway, run the same job again, adding bcd_reboot_request=once-2027-" in run.text


def test_reset_names_the_reboot_for_a_gpu_that_only_a_reboot_cures(fleet):
    fleet["a1"].findings = [{**XID, "verdict": "reboot"}]
    command = printed(enter(fleet, f"{PREFIX}reset"))
    assert command == f"{PREFIX}reboot -e bcd_reboot_if_needed=true --limit a1"
    assert disturbed(enter(fleet, command)) == ["a1"]


def test_a_job_for_one_host_names_it_for_another_playbook(fleet, launched):
    fleet["a1"].findings = [{**XID, "verdict": "reboot"}]
    assert "the reboot playbook, adding bcd_reboot_if_needed=true and bcd_hosts=a1" in (
        fleet.run("reset", limit=["a1"], bcd_hosts="a1").text
    )
