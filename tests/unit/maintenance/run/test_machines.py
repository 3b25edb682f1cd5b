# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An answer from another host's machine is not trusted, and hosts that only look alike still finish."""

from __future__ import annotations

import pytest
from ansible.utils.display import Display

from tests.unit.maintenance.support.controller import MACHINE_PIDS
from tests.unit.maintenance.support.fleet import Fleet
from tests.unit.maintenance.support.machine import NEW


@pytest.fixture
def warnings(monkeypatch):
    printed = []
    monkeypatch.setattr(Display(), "warning", printed.append)
    return printed


def answering(identify):
    """Return a hook that puts a boot ID and a PID namespace into each probe. `identify` gets the probed machine."""

    def hook(operation, perform):
        result = perform()
        if operation.name == "probe" and "ansible_facts" in result:
            boot_id, namespace = identify(operation.machine)
            result["ansible_facts"]["bcd"].update(boot_id=boot_id, pid_namespace=namespace)
        return result

    return hook


def own_boot(machine):
    return f"{machine.name}-{machine.boots}", MACHINE_PIDS


def test_a_canary_for_which_another_host_answers_after_its_change_stops_the_pool(tmp_path):
    fleet = Fleet(tmp_path, 3)
    run = fleet.run(hook=answering(lambda machine: own_boot(fleet["a2"] if machine.loaded == NEW else machine)))
    assert "The machine that answers is a2. Check the address and the connection of a0." in run.stats["failed"]["a0"]
    assert fleet.having(loaded=NEW) == ["a0"]


def test_a_host_outside_the_run_cannot_answer_for_a_finished_canary(tmp_path):
    fleet = Fleet(tmp_path, 3)

    def identify(machine):
        return own_boot(fleet["a2"] if machine.loaded == NEW and machine.takes_work else machine)

    run = fleet.run(hook=answering(identify), limit=["a0", "a1"])
    assert "The machine that answers is a2" in run.stats["failed"]["a0"]
    assert fleet.having(loaded=NEW) == ["a0"]


@pytest.mark.parametrize(
    "identify",
    [own_boot, lambda machine: (f"shared-{machine.boots}", f"pid:[{machine.name}]")],
    ids=["machines", "containers of one machine"],
)
def test_different_machines_reboot_without_a_warning(tmp_path, warnings, identify):
    fleet = Fleet(tmp_path, 2, reboot_reasons={"cpu": "isolated CPUs"})
    assert fleet.run("reboot", hook=answering(identify)).stats["rebooted"] == ["a0", "a1"]
    assert warnings == []


@pytest.mark.parametrize(("pool_of_alias", "is_warned"), [("a", True), ("b", False)])
def test_a_second_name_for_a_machine_is_trusted_also_after_a_reboot(tmp_path, warnings, pool_of_alias, is_warned):
    fleet = Fleet(tmp_path, 2, reboot_reasons={"cpu": "isolated CPUs"})
    fleet["a1"].pool = pool_of_alias
    run = fleet.run("reboot", hook=answering(lambda machine: (f"boot-{machine.boots}", MACHINE_PIDS)))
    assert run.stats["rebooted"] == ["a0", "a1"]
    assert any(text.startswith("One machine answers for a0 and a1") for text in warnings) == is_warned
