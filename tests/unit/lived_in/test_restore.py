# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintenance restores what it has undone, and starts nothing that only waited. A partial converge names it."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import JOIN_RECORD_FILE
from tests.pki import ControlPlane
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch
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

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

JOBS = {
    "rollout": lambda site: driver_change(site)(),
    "patch": lambda site: patch(site)(),
    "reboot": lambda site: site.run("reboot", request="december"),
    "reset": lambda site: site.run("reset", gpus=["0"]),
}


def has_mps(host):
    return any("mps" in name for name in host.names("/etc/systemd/system"))


def power_limits(host):
    return set(host.ask(("nvidia-smi", "--query-gpu=power.limit", "--format=csv,noheader,nounits")).out.split())


def lose_power_limits_at_boot(host):
    host.ask(("systemctl", "disable", "bcd-power-limits.service"))


@on("slurm")
@pytest.mark.parametrize("job", JOBS)
def test_maintenance_keeps_what_worked_and_starts_nothing_that_waited(host, site, admin, job):
    assert admin.converge({**FABRIC_AND_LIMIT, **MPS})["unconverged"] == ["gpu-sharing"]
    lose_power_limits_at_boot(host)
    run = JOBS[job](site)
    assert_done(run)
    assert not has_mps(host)
    assert host.faults() == []
    assert "gpu-settings" not in admin.plan({**FABRIC_AND_LIMIT, **MPS})["unconverged"]
    assert "Restore if undone (1): gpu-01: fabric-manager, gpu-settings" in str(run.plan["lines"])
    assert "Not removing" not in run.printed
    assert ("leaves the waiting change of gpu-sharing" in run.printed) == (job == "rollout")


@on("slurm")
@pytest.mark.parametrize("writer", [None, "inventory"])
def test_a_preview_does_not_warn_of_a_unit_that_a_converge_would_keep(host, site, admin, writer):
    admin.converge({"sysctl": {"vm.swappiness": 1}}, writer=writer)
    preview = site.run("rollout", section={"nvidia-driver": {"branch": host.next_branch}}, check=True)
    assert "Only bcd_rollout_remove_units removes" not in preview.printed


@on("slurm")
def test_the_repair_of_a_mismatch_starts_nothing_that_waited(host, site, admin):
    admin.converge({**FABRIC_AND_LIMIT, **MPS})
    host.upgrade_driver()
    assert_done(driver_change(site)())
    assert not has_mps(host)


@on("slurm")
@pytest.mark.parametrize("was_running", [False, True])
def test_a_rollback_leaves_mps_as_it_was(host, site, admin, was_running):
    def reject_new_driver(name, perform):
        if name == "gpu_verify" and host.machine.loaded == host.next_version:
            return {"failed": True, "msg": "Too slow."}
        return perform()

    admin.converge({**FABRIC_AND_LIMIT, **MPS})
    if was_running:
        with drained(site):
            apply(admin, {**FABRIC_AND_LIMIT, **MPS})
    assert "rolled back and verified" in driver_change(site)(rollback=True, hook=reject_new_driver).summary
    assert has_mps(host) == was_running
    assert ("gpu-sharing" in admin.plan({**FABRIC_AND_LIMIT, **MPS})["unconverged"]) != was_running
    assert host.faults() == []


@on("docker")
def test_mps_that_ran_returns_although_its_new_settings_waited(host, site, admin):
    units = {"gpu-sharing": {"mode": "mps", "replicas": 4}}
    assert_done(site.run("rollout", section=MPS, pause_containers=CONTAINERS))
    assert admin.converge(units)["unconverged"] == ["gpu-sharing"]
    assert_done(driver_change(site)(pause_containers=CONTAINERS))
    assert_converged(host, admin, {**units, **new_driver(host)})


@on("docker")
@pytest.mark.parametrize("job", [driver_change, patch])
def test_a_pause_does_not_let_a_waiting_layout_or_policy_in(host, site, admin, job):
    units = {"container-toolkit": {"cdiOnly": True}, **SECOND_GPU}
    assert admin.converge(units)["unconverged"] == ["mig-layout", "container-toolkit"]
    assert_done(job(site)(pause_containers=CONTAINERS))
    assert host.faults() == []
    assert {*units} <= {*admin.plan(units)["unconverged"]}


@on("docker")
def test_a_later_run_restores_the_spec_and_keeps_the_patched_driver(host, site, admin):
    def fail_after_boot(name, perform):
        result = perform()
        return {"failed": True, "msg": "Timed out."} if name == "reboot" else result

    host.ask(("systemctl", "disable", "--now", "nvidia-cdi-refresh.service", "nvidia-cdi-refresh.path"))
    earlier = host.machine.loaded
    units = {**TOOLKIT, "nvidia-driver": {"branch": earlier.partition(".")[0]}}
    apply(admin, units)
    assert patch(site)(pause_containers=CONTAINERS, hook=fail_after_boot).has_failed
    patched = host.machine.loaded
    assert patched != earlier
    assert_done(site.run("reboot", pause_containers=CONTAINERS))
    assert host.machine.loaded == patched
    assert host.faults() == []
    assert "container-toolkit" not in admin.plan(TOOLKIT)["unconverged"]


@on("slurm")
def test_a_reboot_installs_no_driver_that_waited(host, site, admin):
    loaded = host.machine.loaded
    assert admin.converge(new_driver(host))["unconverged"] == ["nvidia-driver"]
    assert_done(site.run("reboot", request="december", patch_tasks=site.task_file("patch.yml", host.upgrade_kernel)))
    assert host.machine.loaded == loaded
    assert host.faults() == []


@on("slurm")
def test_patch_day_restores_a_unit_that_does_not_depend_on_the_driver(host, site, admin):
    units = {"sysctl": {"vm.swappiness": "10"}}
    apply(admin, units)
    tasks = site.task_file("patch.yml", lambda: host.files.pop("/etc/sysctl.d/90-bcd.conf"))
    assert_done(site.run("reboot", request="december", patch_tasks=tasks))
    assert_converged(host, admin, units)


@on("slurm")
@pytest.mark.parametrize("way", ["accept", "reset"])
def test_a_host_with_a_lost_unit_stays_out_until_that_is_accepted_or_restored(host, site, admin, way):
    apply(admin, FABRIC_AND_LIMIT)
    refuse_power_limits(host)
    run = JOBS["reboot"](site)
    assert run.has_failed
    assert "bcd_reboot_ignore_lost: [units]" in run.summary
    if way == "accept":
        assert_done(site.run("reboot", ignore_lost="units"))
    else:
        host.machine.faults.clear()
        assert_done(JOBS["reset"](site))
        assert_converged(host, admin, FABRIC_AND_LIMIT)


@on("docker")
@pytest.mark.parametrize("route", ["module", "section"])
def test_a_change_of_the_driver_alone_restores_or_names_the_lost_mig_layout(host, site, admin, route):
    section = {**TOOLKIT, **SECOND_GPU, **new_driver(host)}
    assert_done(site.run("rollout", section={**TOOLKIT, **SECOND_GPU}, pause_containers=CONTAINERS))
    pause = {"selection": {"containers": CONTAINERS}, "playbook": "rollout"}
    site.run_module("_maintenance", False, {"request": "pause_clients", "arguments": pause})
    for check in (True, False):
        if route == "module":
            result = site.run_module("nvidia_driver", check, section["nvidia-driver"])
            assert "Apply the host's settings of mig-layout" in result["steps"][-1]["action"]
        else:
            result = admin.converge(section, check, only=["nvidia-driver"])
            assert "Converge mig-layout" in str(result["warnings"])
    if route == "section":
        apply(admin, section)
    timeouts = {"stable_time": 0, "ready_timeout": 0, "playbook": "rollout"}
    site.run_module("_maintenance", False, {"request": "restore_clients", "arguments": {"timeouts": timeouts}})
    assert_converged(host, admin, section)


@pytest.fixture
def plane(host, admin):
    """A control plane whose signed spec has set the power limit."""
    plane = ControlPlane()
    host.put(CONFIG, plane.config(join=True))
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-1", 2, [plane.root])))
    result = admin.converge(None, signed_spec=plane.desired_state("node-1", 1, FABRIC_AND_LIMIT))
    assert result["section"]["state"] == "CONVERGED"
    return plane


@on("slurm")
def test_a_signed_host_keeps_the_settings_of_a_left_out_unit(host, site, plane):
    section = {**FABRIC_AND_LIMIT, **new_driver(host)}
    spec = plane.desired_state("node-1", 2, section)
    assert_done(
        site.run("rollout", section=section, bcd_converge_signed_spec=spec, bcd_converge_only=["nvidia-driver"])
    )
    assert host.faults() == []
    assert power_limits(host) == {"300.00"}


@on("slurm")
@pytest.mark.quick
def test_a_spec_that_is_no_longer_trusted_restores_nothing(host, site, plane):
    lose_power_limits_at_boot(host)
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-2", 2, [plane.root])))
    assert "The signed spec is for node node-1" in JOBS["reboot"](site).summary
    assert "300.00" not in power_limits(host)


@on("slurm")
def test_the_preview_names_the_units_whose_steps_it_omits(site):
    section = {"sysctl": {"vm.swappiness": "10"}, **FABRIC_AND_LIMIT, **MPS}
    preview = str(site.run("rollout", section=section).plan["lines"])
    assert [unit for unit in section if unit not in preview] == []
