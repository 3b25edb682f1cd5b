# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintenance of lived-in hosts with further GPU clients, with a broken driver, and with a change that goes wrong."""

from __future__ import annotations

import json
from functools import partial

import pytest

from tests.unit.fakes.fake_host import BOOT_ID
from tests.unit.fakes.sick_host import xid
from tests.unit.fakes.tenants import STATE
from tests.unit.lived_in.host import FABRIC_MANAGER, NAME, SERVICE
from tests.unit.lived_in.maintenance import assert_done, assert_works, attempt, driver_change, patch, snapshot
from tests.unit.lived_in.sections import HALVES, add_site_service, on
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

JOBS = (driver_change, pytest.param(patch, marks=pytest.mark.matrix))
AGENT = "site-agent.service"


def mainly_on(first, *others):
    """The other hosts run only with the matrix."""
    return on(first, *(pytest.param(name, marks=pytest.mark.matrix) for name in others))


def add_agent(host):
    """Add a monitor that bcd does not know."""
    host.add_daemon(AGENT, lambda runs: host.open_gpus("site-agent", runs, cgroup=f"/system.slice/{AGENT}"))


def leave_half_changed(site):
    """Leave the host as release 1.1.0 did: drained, with the new packages, and with its reboot refused."""
    host, target = site.host, {"branch": site.host.next_branch}
    files = {
        "rollout-plan": {
            "units": {"nvidia-driver": {"target": target, "before": None, "was_accepted": False}},
            "reason": f"nvidia-driver: {host.machine.loaded} to {host.next_version}.",
            "run": "5f1c0de2a7b94c31",
        },
        "rollout": {
            "phase": "failed",
            "drained": True,
            "reason": "The host is still in use: process 2001 (netdata) has /dev/nvidia0 open.",
            "driver": {"version": host.machine.loaded, "flavour": "open"},
            "accepted": {"units": {}, "host": {}, "limits": {}, "newest": {}},
            "ignore_processes": False,
            "ignore_slurm": False,
            "returned": None,
        },
        "unverified": {"playbook": "rollout", "boot_id": host.text(BOOT_ID).strip(), "subjects": [], "known": []},
    }
    for module in ("kube_node", "slurm_node"):
        site.run_module(module, False, {"state": "drained", "timeout": 60})
    host.settle()
    result = site.admin.converge({"nvidia-driver": target}, spare_driver=False)
    assert result["reboot_required"], result["section"]["message"]
    for name, record in files.items():
        host.put(f"{STATE}/{name}.json", json.dumps({"version": 1, **record}))
    assert not host.has_driver()


@mainly_on("kubernetes", "slurm", "workstation")
@pytest.mark.parametrize("job", JOBS)
def test_idle_clients_do_not_stop_a_job(host, site, job):
    add_agent(host)
    host.open_gpus("nvtop")
    before = host.site_state()
    assert_done(attempt(host, job(site)))
    assert "site-agent" in host.pids
    assert_works(site, before)


@mainly_on("operator", "slurm")
def test_a_reset_names_the_service_of_an_unknown_monitor(host, site):
    add_agent(host)
    before = host.site_state()
    assert_done(attempt(host, partial(site.run, "reset", gpus=["0"])))
    assert_works(site, before)


@mainly_on("kubernetes", "operator", "slurm", "workstation")
@pytest.mark.parametrize("way", ["retry", "rollback"])
def test_the_printed_command_recovers_a_half_changed_host(host, site, way):
    add_agent(host)
    before, versions = host.site_state(), {"retry": host.next_version, "rollback": host.machine.loaded}
    leave_half_changed(site)
    run = driver_change(site)()
    assert run.has_failed
    setting = {f"bcd_rollout_{way}": "true"}
    assert setting in run.advice
    run = attempt(host, driver_change(site, **setting))
    assert run.stats["changed" if way == "retry" else "rolled_back"] == [NAME], run.summary
    assert host.machine.loaded == versions[way]
    assert_works(site, before)


@mainly_on("kubernetes", "slurm", "workstation")
@pytest.mark.parametrize("job", JOBS)
def test_a_model_server_is_paused(host, site, job):
    host.add_model_server()
    before = host.site_state()
    assert_done(attempt(host, job(site)))
    assert "ollama" in host.pids
    assert_works(site, before)


@on("docker", "workstation")
@pytest.mark.parametrize("job", [partial(driver_change, rollback=True), patch], ids=["driver", "patch"])
def test_an_ignored_model_server_that_returns_at_boot_does_not_fail_the_host(host, site, job):
    host.add_model_server()
    before = host.site_state()
    assert_done(job(site, ignore_processes=True)())
    assert "ollama" in host.pids
    assert_works(site, before)


@on("workstation")
@pytest.mark.parametrize("job", [driver_change, patch])
@pytest.mark.parametrize("is_mismatched", [False, True])
@pytest.mark.parametrize("program", ["python3", "blender"])
def test_a_users_job_or_renderer_is_not_ended(host, site, job, is_mismatched, program):
    if program == "python3":
        host.machine.occupy(0, host.spawn(program))
    else:
        host.render(program)
    if is_mismatched:
        host.upgrade_driver()
    untouched = snapshot(host)
    assert program in job(site)().text
    assert snapshot(host) == untouched


@mainly_on("slurm", "docker", "kubernetes", "operator", "workstation")
@pytest.mark.parametrize("job", ["same branch", pytest.param("next branch", marks=pytest.mark.matrix), "reboot"])
def test_a_mismatch_from_an_unattended_upgrade_is_repaired(host, site, job):
    before = host.site_state()
    host.upgrade_driver()
    if job == "reboot":
        run = attempt(host, partial(site.run, "reboot"), "if_needed")
    else:
        branch = host.next_branch if job == "next branch" else str(host.machine.branch)
        run = attempt(host, partial(site.run, "rollout", section={"nvidia-driver": {"branch": branch}}))
    assert_done(run)
    assert_works(site, before)


@mainly_on("kubernetes", "operator")
def test_a_plugin_that_stays_down_fails_the_host_until_it_is_rolled_back(host, site):
    before = host.site_state()
    host.plugin_fails_on = host.next_branch
    for given in ({}, {"retry": True}):
        run = driver_change(site)(**given)
        assert "nvidia.com/gpu" in run.stats["failed"].get(NAME, ""), run.summary
        assert host.is_cordoned
    assert driver_change(site)(rollback=True).stats["rolled_back"] == [NAME]
    assert_works(site, before)


@on("slurm")
@pytest.mark.parametrize("cause", ["Fabric Manager", "CUDA only"])
def test_a_reboot_is_not_verified_while_cuda_fails(host, site, admin, cause):
    before, unit = host.site_state(), f"/usr/lib/systemd/system/{FABRIC_MANAGER}"
    intact = host.text(unit)

    def break_at_boot(operation, perform):
        if operation == "reboot" and cause == "CUDA only":
            host.machine.cards[0].cuda = "802"
        elif operation == "reboot":
            host.put(unit, SERVICE.format("false"))
        return perform()

    assert admin.converge({"gpu-settings": {"ecc": False}})["reboot_required"]
    for _run in range(2):
        run = site.run("reboot", hook=break_at_boot)
        assert "802" in run.stats["failed"].get(NAME, ""), run.summary
        assert "Rebooted and verified" not in run.text
        assert host.node["drain"]

    host.machine.cards[0].cuda = ""
    host.put(unit, intact)
    host.boot()
    assert_done(site.run("reboot"))
    assert_works(site, before)


@on("operator")
@pytest.mark.parametrize("job", ["driver", "reset", "patch"])
@pytest.mark.parametrize(
    "commands", ["nvidia-smi -pm 1 && nvidia-smi -pl 300", "nvidia-smi -mig 1 && nvidia-smi mig -cgi 9,9 -C"]
)
def test_settings_from_the_sites_boot_service_outlast_a_job(host, site, job, commands):
    def settings():
        return [(card.power, host.machine.instances(index)) for index, card in enumerate(host.machine.cards)]

    defaults = settings()
    add_site_service(host, f"/bin/sh -c '{commands}'")
    host.boot()
    before, earlier = host.site_state(), settings()
    assert earlier != defaults
    jobs = {"driver": driver_change(site), "patch": patch(site), "reset": partial(site.run, "reset", gpus=["0"])}
    assert_done(jobs[job]())
    assert settings() == earlier
    assert_works(site, before)


@on("operator")
@pytest.mark.matrix
def test_a_layout_from_a_mig_manager_outlasts_a_driver_change(host, site):
    def apply_layout(_runs):
        host.machine.smi(("-mig", "1"))
        host.machine.smi(("mig", "-cgi", "9,9", "-C"))

    host.drain_pods()
    host.add_daemon("nvidia-mig-manager.service", apply_layout)
    host.boot()
    before = host.site_state()
    assert_done(driver_change(site)())
    assert len(host.offered_devices) == 4
    assert_works(site, before)


@on("operator")
@pytest.mark.parametrize("job", ["driver", "reset", "patch"])
@pytest.mark.matrix
def test_the_pod_of_a_kubernetes_job_is_not_evicted(host, site, job):
    """A rollout and a reset wait for it only on request, as they did in earlier releases."""
    host.cluster.pods["default", "train"]["metadata"]["ownerReferences"][0]["kind"] = "Job"
    host.cluster.pods["default", "train"]["spec"]["restartPolicy"] = "Never"
    untouched = snapshot(host)
    jobs = {"driver": driver_change(site), "patch": patch(site), "reset": partial(site.run, "reset", gpus=["0"])}
    given = {} if job == "patch" else {"wait_for_jobs": True}
    assert "default/train" in jobs[job](**given).stats["left_out"][NAME]
    assert snapshot(host) == untouched


@on("docker")
@pytest.mark.parametrize("way", ["retry", "rollback"])
@pytest.mark.matrix
def test_a_half_changed_docker_server_recovers(host, site, way):
    for container in host.containers[:3]:
        host.play(("docker", "stop", container.id))
    leave_half_changed(site)
    run = driver_change(site)(**{way: True})
    assert run.stats["changed" if way == "retry" else "rolled_back"] == [NAME], run.summary
    for container in host.containers[:3]:
        host.play(("docker", "start", container.id))
    assert_works(site, host.site_state())


@on("operator")
@pytest.mark.parametrize("job", [driver_change, patch])
def test_a_layout_that_nothing_recreates_is_not_lost(host, site, admin, job):
    host.drain_pods()
    host.machine.smi(("-mig", "1"))
    host.machine.smi(("mig", "-cgi", "9,9", "-C"))
    host.restart_plugin()
    host.settle()
    before, untouched = host.site_state(), snapshot(host)
    assert "Apply mig-layout" in job(site)().text
    assert snapshot(host) == untouched

    admin.converge(HALVES)
    assert_done(job(site)())
    assert len(host.offered_devices) == 4
    assert_works(site, before)


@on("operator")
@pytest.mark.quick
def test_a_host_on_a_local_connection_is_not_patched(host, site, local_connection):
    untouched = snapshot(host)
    run = patch(site)()
    assert "cannot reboot its own machine" in run.stats["failed"][NAME]
    assert snapshot(host) == untouched
    assert f"Next: for {NAME}, run the playbook from another machine" in run.summary
    assert "bettercompute.bcd.reboot" not in run.summary
    assert run.summary.endswith(f"bettercompute.bcd.patch -e bcd_patch_unattended=false --limit {NAME}")
    assert "again" not in run.end["errors"][NAME]


@on("docker")
@pytest.mark.parametrize("is_verified_by_timer", [False, True])
def test_a_server_patches_itself_around_a_reboot_by_hand(host, site, local_connection, is_verified_by_timer):
    publish_updates(host)
    boot = host.boot_id()
    for given in ({}, {}, {"check": True}):
        run = site.run("patch", **given)
        assert not run.has_failed
        assert run.text.endswith(f"Next: reboot {NAME} yourself, then run ansible-playbook bettercompute.bcd.patch")
        assert "restore_clients" not in run.by_host[NAME]
    assert site.admin.module("host_status")["patch"]["wait"]["code"] == "AwaitsReboot"
    assert host.boot_id() == boot

    host.boot()
    run = site.run("patch", bcd_maintenance_unattended=is_verified_by_timer)

    assert run.stats["proved"] == [NAME]
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []


@on("operator")
def test_a_host_on_a_local_connection_is_rebooted_by_hand_before_the_printed_command(host, site, local_connection):
    host.upgrade_driver()
    run = site.run("reboot")
    assert f"reboot {NAME} yourself, then run" in run.summary
    host.boot()
    assert "nothing is left to do" in site.run("reboot", **run.advice[0]).summary


@on("operator")
@pytest.mark.quick
def test_a_tuned_host_on_a_local_connection_is_skipped(host, site, local_connection):
    add_site_service(host, "/usr/bin/nvidia-smi -pl 300")
    untouched = snapshot(host)
    assert "gpu-setup.service" in driver_change(site)().stats["left_out"][NAME]
    assert snapshot(host) == untouched


@on("workstation")
def test_a_setting_that_was_never_applied_does_not_fail_a_requested_reboot(site):
    units = {"cpu": {"isolate": "1"}}
    assert_done(site.run("reboot", request="firmware", section=units, bcd_converge_units=units))


@on("slurm")
def test_a_request_spares_a_server_although_a_unit_waits_for_the_reboot(host, site, admin):
    assert admin.converge({"gpu-settings": {"ecc": False}})["reboot_required"]
    host.add_model_server()
    assert_done(attempt(host, partial(site.run, "reboot", request="firmware")))


@on("operator")
def test_a_units_reboot_does_not_lose_a_layout_that_nothing_recreates(host, site, admin):
    host.drain_pods()
    host.machine.smi(("-mig", "1"))
    host.machine.smi(("mig", "-cgi", "9,9", "-C"))
    host.restart_plugin()
    host.settle()
    assert admin.converge({"gpu-settings": {"ecc": False}})["reboot_required"]
    untouched = snapshot(host)
    assert "Apply mig-layout" in site.run("reboot").text
    assert snapshot(host) == untouched
    admin.converge({"gpu-settings": {"ecc": False}, **HALVES})
    assert_done(site.run("reboot", drain=True))
    assert len(host.offered_devices) == 4


@on("slurm")
def test_reset_recovers_a_gpu_that_failed_after_a_reboot(host, site):
    def fail_at_boot(operation, perform):
        result = perform()
        if operation == "reboot":
            xid(host, 0, 95)
        return result

    before = host.site_state()
    assert site.run("reboot", request="firmware", hook=fail_at_boot).has_failed
    assert_done(site.run("reset"))
    assert_works(site, before)


@on("docker")
def test_a_patch_does_not_outdate_a_static_cdi_spec(host, site, admin):
    host.play(("systemctl", "disable", "nvidia-cdi-refresh.service", "nvidia-cdi-refresh.path"))
    host.play(("nvidia-ctk", "cdi", "generate", "--output=/etc/cdi/nvidia.yaml"))
    host.boot()
    job, untouched = patch(site, pause_containers=["notebook", "llm-serve-1", "transcoder"]), snapshot(host)
    assert "with cdi: true first" in job().stats["left_out"][NAME]
    assert job(check=True, ignore_cdi_specs=True).stats["waves"]
    assert snapshot(host) == untouched
    admin.converge({"container-toolkit": {"cdi": True}})
    assert_done(job())
    assert host.faults() == []


@on("operator")
def test_a_reset_names_the_boot_service_whose_clocks_it_loses(host, site, admin):
    add_site_service(host, "/usr/bin/nvidia-smi -lgc 1200,1200")
    assert_done(site.run("reset", gpus=["0"]))
    assert "gpu-setup.service" in str([output for name, output in admin.outputs if "gpu_reset" in name])
