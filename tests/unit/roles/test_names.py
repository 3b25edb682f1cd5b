# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A misspelt dry run stops a playbook, and other unknown variables are reported."""

from __future__ import annotations

import pytest
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar
from ansible.utils.vars import load_extra_vars

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.names import refuse_maintenance_dry_run
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables
from tests.tools.paths import TOP
from tests.unit.roles.name_check import check
from tests.unit.roles.test_role_options import load_variables

NEAR_MISSES = """bcd_rollout_dryrun bcd_dry_run bcd_dryrun bcd_rollout_dry bcd_rollout_check bcd_check_mode
    bcd_rollout_noop bcd_reboot_dry_run bcd_reset_dry_run bcd_converge_dry_run BCD_ROLLOUT_DRY_RUN bcd-rollout-dry-run
    bcd_rollout_dry-run bcdRolloutDryRun bcd_rollout_dyr_run bcd_rolout_dry_run bdc_rollout_dry_run rollout_dry_run
    bcd_rollout_preview"""


@pytest.mark.parametrize("name", NEAR_MISSES.split())
def test_a_near_miss_of_the_dry_run_stops_a_real_run_only(name):
    with pytest.raises(InvalidVariable, match=f"ignores {name}. For a dry run, set bcd_rollout_dry_run=true"):
        check({name: "true"})
    warning = f"The rollout playbook ignores {name}. Did you mean bcd_rollout_dry_run?"
    assert check({name: True, "ansible_check_mode": True}) == [warning]
    assert set(check({name: True, "bcd_rollout_dry_run": "yes"})) <= {warning}
    assert len(check({name: "False"})) <= 1


@pytest.mark.parametrize("name", ["patch_dry_run", "reboot_dry_run", "bcd_patch_dyr_run", "bcd_patch_preview"])
def test_a_near_miss_of_the_dry_run_of_patch_stops_it(name):
    with pytest.raises(InvalidVariable, match=f"ignores {name}. For a dry run, set bcd_patch_dry_run=true"):
        check({name: "true"}, "patch")


@pytest.mark.parametrize("playbook", ["reboot", "reset"])
def test_each_playbook_has_its_own_dry_run(playbook):
    assert check({f"bcd_{playbook}_dry_run": True, "bcd_rollout_dry_run": False}, playbook) == []
    with pytest.raises(InvalidVariable, match=f"set bcd_{playbook}_dry_run=true"):
        check({f"bcd_{playbook}_dry_run": "false", "bcd_rollout_dry_run": True}, playbook)


@pytest.mark.parametrize(
    ("value", "stops"),
    [("maybe", True), ("'{{ missing }}'", True), ("'{{ 1 == 1 }}'", True), ("'{{ 1 == 2 }}'", False), ("~", False)],
)
def test_only_a_plainly_false_value_passes(tmp_path, value, stops):
    (tmp_path / "vars.yml").write_text(f"bcd_dry_run: {value}\nbcd_rollout_canray: '{{{{ missing }}}}'\n")
    values = load_variables(tmp_path / "vars.yml")
    if stops:
        with pytest.raises(InvalidVariable, match="ignores bcd_dry_run"):
            check(values)
    else:
        assert check(values) == [
            "Unknown variable bcd_dry_run is ignored. Did you mean bcd_rollout_dry_run?",
            "Unknown variable bcd_rollout_canray is ignored. Did you mean bcd_rollout_canary?",
        ]


def test_other_names_never_stop_a_run():
    own = {"dry_run": True, "backup_dry_run": True, "laundry": 1, "bcdedit": 1, 7: 1}
    assert check({**own, "bcd_laundry": True}) == ["Unknown variable bcd_laundry is ignored."]
    assert "Did you mean bcd_rollout_drain_" in check({"bcd_rollout_drain": True})[0]
    assert check({"rollout_dry_run": True, "bcd_rollout_dry_run": False}) == []


ROLE_NEAR_MISSES = """bcd_converge_dry_run bcd_converge_dryrun bcd_dry_run bcd_dyr_run bcd_converge_check bcd_check_mode
    bcd_plan_only bcd_devices_dry_run bcd_enroll_dry_run bcd_config_dry_run bcd_awx_dry_run bcd_covnerge_dry_run
    bdc_converge_dry_run BCD_CONVERGE_DRY_RUN"""


@pytest.mark.parametrize("name", ROLE_NEAR_MISSES.split())
def test_a_role_has_only_check_mode(name):
    advice = f"Unknown variable {name}. For a dry run, use --check."
    with pytest.raises(InvalidVariable, match=advice):
        check({name: "true"}, "")
    assert check({name: True, "ansible_check_mode": True}, "") == [advice]
    assert check({name: "false"}, "") == []


def run_role(values):
    refuse_maintenance_dry_run(Variables(values, Templar(DataLoader(), values)))


def test_an_inventory_that_keeps_reboots_dry_still_converges(monkeypatch):
    monkeypatch.setattr(load_extra_vars, "extra_vars", {"bcd_hosts": "all"}, raising=False)
    run_role({"bcd_reboot_dry_run": True})
    with pytest.raises(InvalidVariable, match="use --check"):
        run_role({"bcd_maintenance_dry_run": True})


@pytest.mark.parametrize("prefix", ["maintenance", "rollout", "patch", "reboot", "reset"])
def test_a_dry_run_of_maintenance_stops_a_role_unless_maintenance_runs_it(prefix, monkeypatch):
    name = f"bcd_{prefix}_dry_run"
    monkeypatch.setattr(load_extra_vars, "extra_vars", {name: "yes"}, raising=False)
    with pytest.raises(InvalidVariable, match=f"{name} applies only to .* use --check.* {name}=false"):
        run_role({name: "yes"})
    run_role({name: "false"})
    run_role({name: True, "bcd_playbook": "reboot"})


@pytest.mark.parametrize("playbook", ["", "rollout"])
@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("bcd_max_disruption", "bcd_converge_max_disruption"),
        ("bcd_device_assignments", "bcd_devices_assignments"),
        ("bcd_converge_unit", "bcd_converge_units"),
        ("bcd_only", "bcd_converge_only"),
        ("bcd_host", "bcd_hosts"),
    ],
)
def test_a_near_miss_names_the_right_variable(name, meant, playbook):
    assert check({name: "x"}, playbook) == [f"Unknown variable {name} is ignored. Did you mean {meant}?"]


@pytest.mark.parametrize("playbook", ["", "rollout"])
def test_registered_results_and_variables_that_feed_ours_are_no_near_misses(playbook):
    results = {name: {"changed": False} for name in ("bcd_check", "bcd_dry_run", "bcd_converge_result", "bcd_units")}
    assert check(results, playbook) == []
    assert check({"bcd_only": [], "bcd_converge_only": "{{ bcd_only }}"}, playbook) == []


def test_a_role_is_silent_about_the_variables_of_the_site_and_of_maintenance():
    names = "dry_run converge_dry_run etcd_config_dry_run bcd_backup_dry_run bcd_rack bcd_rollout_dry_run"
    assert check({**dict.fromkeys(names.split(), True), "bcd_test": "smoke"}, "") == []


@pytest.mark.parametrize("name", ["bcd_converge_run", "bcd_converge_first_run", "bcd_health_check"])
def test_a_switch_of_the_site_does_not_stop_a_role(name):
    assert "dry run" not in "".join(check({name: True}, ""))


@pytest.mark.parametrize("name", ["bcd_check", "bcd_plan", "bcd_test", "bcd_test_mode"])
def test_a_sites_own_switch_does_not_stop_a_role(name):
    assert check({name: True}, "") == []


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("bcd_target", "bcd_converge_target"),
        ("bcd_converge_taget", "bcd_converge_target"),
        ("bcd_node_specs_dir", "bcd_node_spec_dir"),
    ],
)
def test_a_typo_that_would_apply_other_input_stops_the_run(name, meant):
    with pytest.raises(InvalidVariable, match=meant):
        check({name: "image"}, "")
    assert check({meant: "image"}, "") == []


def test_a_sites_own_target_and_spec_only_warn():
    assert len(check({"bcd_target": "gpus", "bcd_node_spec": {"host": []}}, "")) == 2


CONVERGE = {"playbook_dir": str(TOP / "playbooks"), "ansible_role_name": "bettercompute.bcd.bcd_converge"}


@pytest.mark.parametrize("name", ["bcd_node_spec", "bcd_node_specs", "bcd_nodespec", "bcd_node_spec_base64"])
@pytest.mark.parametrize("playbook", ["", "rollout"])
def test_a_spec_in_a_sites_own_variable_only_warns(name, playbook):
    [warning] = check({**CONVERGE, name: {"host": []}}, playbook)
    assert f"Unknown variable {name} is ignored." in warning


@pytest.mark.parametrize("own", ["contact", "slack", "responsible_team", "mode", "day"])
def test_a_sites_own_variable_about_maintenance_only_warns(own):
    assert len(check({f"bcd_maintenance_{own}": "ops"}, "reboot")) == 1
