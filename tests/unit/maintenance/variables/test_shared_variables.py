# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One variable sets an option for rollout, reboot and reset."""

from __future__ import annotations

import pytest
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.variables.options import (
    read_options,
    read_patch_options,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.next_command import repeat_with_playbook
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.templates import as_template
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.unit.maintenance.pool.test_canaries import XID_79
from tests.unit.maintenance.support.fleet import Fleet, Run

each_playbook = pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])


def read(playbook, **variables):
    return read_options(Variables(variables, None), playbook)


@each_playbook
@pytest.mark.parametrize(
    ("option", "shared", "own"),
    [
        ("max_unavailable", ("10%", "10%"), (3, "3")),
        ("keep_holds", ("yes", True), ("false", False)),
        ("slurm_timeout", ("2h", 7200), (0, 0)),
        ("kubernetes", ("ignore", "ignore"), ("drain", "drain")),
        ("pause_containers", ("a,b", ("a", "b")), ("", ())),
    ],
)
def test_the_playbooks_own_name_overrides_the_shared_one(playbook, option, shared, own):
    variables = {f"bcd_maintenance_{option}": shared[0]}
    assert read(playbook, **variables).given[option] == shared[1]
    assert read(playbook, **variables, **{f"bcd_{playbook}_{option}": own[0]}).given[option] == own[1]


@pytest.mark.parametrize(
    ("own", "mode"),
    [
        ({"bcd_reboot_drain": ""}, "drain"),
        ({"bcd_reboot_drain": False}, "cordon"),
        ({"bcd_reboot_cordon": 0}, "ignore"),
    ],
)
def test_the_reboots_switches_override_kubernetes(own, mode):
    assert read("reboot", bcd_maintenance_kubernetes="drain", **own).drain.kubernetes == mode


def run_with(fleet, playbook, **variables):
    run = Run(fleet, playbook)
    run.variables.update(variables)
    fleet.run_together(run)
    return run


@each_playbook
@pytest.mark.parametrize(
    ("name", "value", "error"),
    [
        ("bcd_maintenance_max_unavailible", 1, "Did you mean bcd_maintenance_max_unavailable?"),
        ("bcd_maintainance_soak", 1, "Did you mean bcd_maintenance_soak?"),
        ("bcd_maintenance_rollback", True, "Did you mean bcd_rollout_rollback?"),
        ("bcd_maintenance_widnow", "Sat", "run with the extra variable bcd_maintenance_widnow=''"),
        ("bcd_maintenance_soak", "long", "Invalid bcd_maintenance_soak"),
        ("bcd_maintenance_slurm", None, "bcd_maintenance_slurm is null"),
    ],
)
def test_a_wrong_variable_stops_the_run_before_any_operation(tmp_path, playbook, name, value, error):
    run = run_with(Fleet(tmp_path), playbook, **{name: value})
    assert error in run.error
    assert run.log == []


@pytest.mark.slow
def test_a_sites_own_variable_passes_once_it_is_empty(tmp_path):
    assert run_with(Fleet(tmp_path), "rollout", bcd_maintenance_responsible_team="").stats["changed"] == ["a0", "a1"]


def test_the_shared_dry_run_changes_nothing(tmp_path):
    run = Fleet(tmp_path).run(bcd_maintenance_dry_run=True)
    assert run.stats["waves"]
    assert not run.changed


@pytest.mark.parametrize(("other", "kept"), [("reboot", " -e bcd_maintenance_slurm_timeout=60"), ("status", "")])
def test_another_playbooks_command_has_the_shared_settings_that_it_reads(other, kept):
    argv = ["ansible-playbook", "bettercompute.bcd.reset", "-e", "bcd_maintenance_slurm_timeout=60"]
    assert repeat_with_playbook(argv, other) == f"ansible-playbook bettercompute.bcd.{other}{kept}"


def read_patch(**variables):
    return read_patch_options(Variables(variables, Templar(DataLoader(), variables)), now=0)


@pytest.mark.parametrize(
    ("option", "names"),
    [
        ("job_timeout", ["bcd_maintenance_job_timeout", "bcd_reboot_job_timeout", "bcd_patch_job_timeout"]),
        ("reboot_timeout", ["bcd_maintenance_reboot_timeout", "bcd_reboot_timeout", "bcd_patch_reboot_timeout"]),
        ("overdue_days", ["bcd_reboot_overdue_days", "bcd_patch_overdue_days"]),
    ],
)
def test_patch_reads_its_own_name_and_then_those_of_reboot(option, names):
    variables = {}
    for value, name in enumerate(names, 1):
        variables[name] = value
        assert read_patch(**variables).given[option] == value
    assert read("reboot", **variables).given[option] == len(names) - 1
    assert read_patch().variable(option) == names[-1]


@pytest.mark.parametrize("own", ["", None, {"changed": False}])
def test_an_empty_name_of_patch_or_a_result_stays_the_sites_own(own):
    """Release 1.5.0 ignored both, and advised -e bcd_patch_window='' for a variable of the site's."""
    options = read_patch(bcd_patch_window=own, bcd_reboot_window="Sat 02:00-04:00 UTC")
    assert [window.text for window in options.pool.window] == ["Sat 02:00-04:00 UTC"]


@pytest.mark.parametrize("user", ["bcd_reboot_dry_run", "bcd_maintenance_dry_run", "bcd_reboot_ignore_processes"])
def test_the_dry_run_of_patch_applies_although_another_variable_mentions_it(user):
    options = read_patch(bcd_patch_dry_run=True, **{user: as_template("{{ not bcd_patch_dry_run }}")})
    assert options.pool.dry_run


@pytest.mark.parametrize("user", ["bcd_reset_max_unavailable", "bcd_patch_canary"])
def test_a_name_of_patch_applies_although_a_new_name_or_another_playbook_copies_it(user):
    options = read_patch(bcd_patch_max_unavailable=3, **{user: as_template("{{ bcd_patch_max_unavailable }}")})
    assert options.pool.max_unavailable == "3"


def test_the_advice_of_patch_overrides_its_name_in_the_inventory(tmp_path):
    inventory = {"bcd_patch_dry_run": True, "bcd_patch_if_needed": True, "bcd_patch_update_system": False}
    argv = ["ansible-playbook", "bettercompute.bcd.patch"]
    fleet = Fleet(tmp_path, 1, findings=[XID_79])

    assert fleet.run("patch", argv=argv, **inventory).text.endswith(".patch -e bcd_patch_dry_run=false")
    assert fleet["a0"].boots == 0
