# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run changes the driver or the MIG layout, and leaves out applied units that depend on them."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import STATE
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.cdi_specs import static_cdi_specs
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide import decision
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.checks.change import (
    mismatch_prevents_device_check,
)
from tests.unit.lived_in.maintenance import assert_done, driver_change
from tests.unit.lived_in.sections import (
    CONTAINERS,
    FABRIC_AND_LIMIT,
    MPS,
    SECOND_GPU,
    TOOLKIT,
    apply,
    assert_converged,
    drained,
    new_driver,
    on,
    refuse_power_limits,
)
from tests.unit.lived_in.system_update import system_update

pytestmark = [pytest.mark.slow, pytest.mark.sampled]


@on("docker")
def test_a_driver_rollout_updates_the_cdi_spec(host, site, admin):
    apply(admin, TOOLKIT)
    assert_done(driver_change(site)(pause_containers=CONTAINERS))
    assert_converged(host, admin, {**TOOLKIT, **new_driver(host)})


@on("docker")
def test_a_mig_rollout_updates_the_cdi_spec(host, site, admin):
    apply(admin, TOOLKIT)
    assert_done(site.run("rollout", section=SECOND_GPU, pause_containers=CONTAINERS))
    assert_converged(host, admin, {**TOOLKIT, **SECOND_GPU})


@on("slurm")
def test_a_driver_rollout_restores_the_fabric_and_the_power_limit(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    assert_done(driver_change(site)())
    assert "other units" not in str(admin.outputs)
    assert_converged(host, admin, {**FABRIC_AND_LIMIT, **new_driver(host)})


@on("slurm")
def test_the_repair_of_a_mismatch_restores_the_fabric_and_the_power_limit(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    host.upgrade_driver()
    assert_done(driver_change(site)())
    assert_converged(host, admin, {**FABRIC_AND_LIMIT, **new_driver(host)})


@on("slurm")
def test_a_driver_rollout_restores_mps(host, site, admin):
    with drained(site):
        apply(admin, MPS)
    assert_done(driver_change(site)())
    assert_converged(host, admin, {**MPS, **new_driver(host)})


@on("slurm")
def test_an_unselected_unit_keeps_its_earlier_settings(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    section = {**FABRIC_AND_LIMIT, **new_driver(host), "gpu-settings": {"powerLimitWatts": 400}}
    assert_done(site.run("rollout", section=section, bcd_converge_only=["nvidia-driver"]))
    assert_converged(host, admin, {**FABRIC_AND_LIMIT, **new_driver(host)})


@on("slurm")
def test_a_converge_of_the_driver_alone_starts_fabric_manager_again(host, site, admin):
    apply(admin, {"fabric-manager": {}})
    with drained(site):
        host.ask(("systemctl", "stop", "netdata.service"))
        admin.converge({"fabric-manager": {}, **new_driver(host)}, only=["nvidia-driver"])
        host.ask(("systemctl", "start", "netdata.service"))
    assert host.machine.loaded == host.next_version
    assert host.faults() == []


@on("slurm")
def test_a_lost_power_limit_fails_the_host_until_it_is_restored(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    refuse_power_limits(host)
    for _attempt in range(2):
        run = driver_change(site, retry=True)()
        assert run.has_failed
        assert "Cannot apply the host's other units again: gpu-settings" in run.summary
    host.machine.faults.clear()
    assert_done(driver_change(site, retry=True)())
    assert_converged(host, admin, {**FABRIC_AND_LIMIT, **new_driver(host)})


@on("slurm")
def test_a_unit_that_failed_before_does_not_fail_the_host(host, site, admin):
    refuse_power_limits(host)
    assert admin.converge(FABRIC_AND_LIMIT)["units"][-1]["reason"] == "StepFailed"
    run = driver_change(site)()
    assert_done(run)
    assert "Not converged: gpu-settings" in run.printed


@pytest.mark.quick
@on("slurm")
def test_other_drift_does_not_excuse_a_lost_power_limit(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    host.ask(("systemctl", "disable", "bcd-power-limits.service"))
    refuse_power_limits(host)
    assert "Cannot apply the host's other units again: gpu-settings" in driver_change(site)().summary


@on("slurm")
def test_a_failed_new_limit_does_not_excuse_the_loss_of_the_old_one(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    refuse_power_limits(host)
    admin.converge({**FABRIC_AND_LIMIT, "gpu-settings": {"powerLimitWatts": 400}})
    assert "Cannot apply the host's other units again: gpu-settings" in driver_change(site)().summary


@on("slurm")
def test_a_refused_new_limit_leaves_the_old_one_to_restore(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    result = admin.converge({**FABRIC_AND_LIMIT, "gpu-settings": {"powerLimitWatts": 3000}})
    assert result["units"][-1]["reason"] == "Refused"
    assert_done(driver_change(site)())
    assert_converged(host, admin, {**FABRIC_AND_LIMIT, **new_driver(host)})


@on("slurm")
@pytest.mark.quick
def test_settings_that_no_longer_fit_skip_the_host_until_they_are_corrected(host, site, admin):
    gpu, loaded = host.machine.cards[0], host.machine.loaded
    own_limit = {"select": gpu.uuid, "powerLimitWatts": 400}
    apply(admin, {**FABRIC_AND_LIMIT, "gpu-settings": {"powerLimitWatts": 300, "gpus": [own_limit]}})
    gpu.uuid = gpu.uuid[:-1] + "f"  # a replaced card
    host.ask(("systemctl", "restart", "slurmd.service"))
    assert "give it others that fit, or set gpu-settings: unmanaged" in driver_change(site)().summary
    assert host.machine.loaded == loaded
    assert host.faults() == []
    section = {**FABRIC_AND_LIMIT, **new_driver(host)}
    assert_done(site.run("rollout", section=section))
    assert_converged(host, admin, section)


@on("slurm")
def test_an_unreadable_list_of_applied_units_prevents_the_change(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    loaded = host.machine.loaded
    host.put(f"{STATE}/applied.json", "{")
    assert "applied.json is not a valid state file" in driver_change(site)().summary
    assert host.machine.loaded == loaded
    assert host.faults() == []


@on("docker")
def test_a_managed_spec_is_updated_without_nvidias_service(host, site, admin):
    host.ask(("systemctl", "disable", "--now", "nvidia-cdi-refresh.service", "nvidia-cdi-refresh.path"))
    apply(admin, TOOLKIT)
    assert static_cdi_specs(host)
    assert_done(driver_change(site)(pause_containers=CONTAINERS))
    assert_converged(host, admin, {**TOOLKIT, **new_driver(host)})


@on("slurm")
@pytest.mark.parametrize("route", ["section", "ignore_rollout"])
def test_a_change_of_the_driver_alone_names_the_units_to_converge(host, site, admin, route):
    section = {**FABRIC_AND_LIMIT, **MPS, **new_driver(host)}
    with drained(site):
        apply(admin, {**FABRIC_AND_LIMIT, **MPS})
        host.ask(("systemctl", "stop", "netdata.service"))
        assert "other units" not in str(admin.converge(section, check=True).get("warnings"))
        result = admin.converge(section, only=["nvidia-driver"], ignore_rollout=route == "ignore_rollout")
        assert "Converge gpu-settings, gpu-sharing before" in str(result["warnings"])
        admin.converge(section, only=["gpu-settings", "gpu-sharing"])
        host.ask(("systemctl", "start", "netdata.service"))
    assert_converged(host, admin, section)


@on("slurm")
def test_the_drivers_module_restores_the_other_units(host, site, admin):
    with drained(site):
        apply(admin, {**FABRIC_AND_LIMIT, **MPS})
        host.ask(("systemctl", "stop", "netdata.service"))
        assert "warnings" not in site.run_module("nvidia_driver", False, {"branch": host.next_branch})
        host.ask(("systemctl", "start", "netdata.service"))
    assert_converged(host, admin, {**FABRIC_AND_LIMIT, **MPS, **new_driver(host)})


@on("kubernetes")
def test_a_kept_unit_does_not_warn_of_its_removal(admin):
    apply(admin, TOOLKIT)
    units = {"sysctl": {"vm.swappiness": "10"}, "container-toolkit": "unmanaged"}
    assert "no longer updated" in str(admin.converge(units, check=True)["warnings"])
    assert "no longer updated" not in str(admin.converge(units, only=["sysctl"]).get("warnings"))


@on("operator")
def test_mps_that_a_layout_takes_behind_a_mismatch_fails_the_host(host, site, admin, monkeypatch):
    host.drain()
    apply(admin, MPS)
    host.resume()
    system_update(host)
    rules = [rule for rule in decision.RULES if rule.check is not mismatch_prevents_device_check]
    monkeypatch.setattr(decision, "RULES", rules)  # as while the next boot is broken
    section = {"nvidia-driver": {"branch": "570"}, "mig-layout": {"layout": "all-2g.20gb"}}
    run = site.run("rollout", section=section)
    assert run.has_failed
    assert "Cannot apply the host's other units again: gpu-sharing: MIG is enabled" in run.summary


@on("slurm")
def test_a_retry_must_select_the_units_of_the_failed_change(host, site, admin):
    apply(admin, FABRIC_AND_LIMIT)
    section = {**FABRIC_AND_LIMIT, **new_driver(host)}
    refuse_power_limits(host)
    assert site.run("rollout", section=section, bcd_converge_only=["nvidia-driver"]).has_failed
    host.machine.faults.clear()

    refused = site.run("rollout", section=section, retry=True, bcd_converge_only=["gpu-settings"])
    assert refused.has_failed
    assert "unfinished change of nvidia-driver, which this run does not select" in refused.summary

    assert_done(site.run("rollout", section=section, retry=True, bcd_converge_only=["nvidia-driver"]))
    assert_converged(host, admin, section)
