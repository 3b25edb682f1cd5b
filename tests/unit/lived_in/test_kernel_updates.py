# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel and the driver move together: through system updates, on patch day, and when the settings change."""

from __future__ import annotations

import re
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.gpu.fake import RELEASE
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.tenants import end_process, start_guest
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.slurm_node import SlurmNode
from tests.unit.lived_in.steering import ONLY_DRIVER, WAITS, kernel_locks, update_both
from tests.unit.lived_in.system_update import (
    DRIVER_UPDATES,
    NEW_KERNEL,
    prebuilt_packages,
    publish_updates,
    system_update,
    use_prebuilt_modules,
)
from tests.unit.lived_in.workstation import Workstation
from tests.updates import DRIVER, update_driver

KERNEL_LOCKS = {"linux-generic", "linux-image-generic", "linux-modules-nvidia-580-open-generic"}


@pytest.fixture
def host(request, tmp_path):
    kind = getattr(request, "param", "prebuilt")
    host = SlurmNode(tmp_path) if kind == "dgx" else Workstation()
    if kind == "prebuilt":
        use_prebuilt_modules(host)
    if kind == "without headers":
        host.apt.set_up([["linux-headers-generic-"]])
    return host


def on(kind):
    return pytest.mark.parametrize("host", [kind], indirect=True)


def converge(admin, **settings):
    result = admin.converge({"nvidia-driver": {"branch": "580", **settings}})
    assert result["section"]["state"] == "CONVERGED", printed(result)
    return result


def assert_updated(host, admin):
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.faults() == []
    assert host.apt.held >= {*KERNEL_LOCKS, "libnvidia-compute-580"}
    result = converge(admin, hold=True)
    assert not result["changed"]
    assert printed(result) == ""


def go_offline(host):
    def apt_get(_host, argv):
        prepares = {"-s", "update", "--download-only"} & set(argv)
        return host.apt.get(host, argv) if prepares else Answer(100, "", "E: Failed to fetch\n")

    host.programs["apt-get"] = apt_get


@on("without headers")
def test_headers_follow_the_kernel_without_hold(host, admin):
    converge(admin)
    system_update(host)
    host.boot()
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []


@on("without headers")
def test_a_kernel_that_came_without_headers_gets_them(host, admin):
    system_update(host, driver=False)
    assert NEW_KERNEL not in host.kernels.modules
    converge(admin)
    assert NEW_KERNEL in host.kernels.modules


@on("without headers")
def test_an_offline_host_converges_with_a_warning_and_is_tried_once(host, admin):
    go_offline(host)
    assert "apt-get install linux-headers-generic" in printed(converge(admin))
    host.calls.clear()
    assert "apt-get install linux-headers-generic" in printed(converge(admin))
    assert host.calls == []
    assert admin.module("host_status")["state"] == "converged"


@pytest.mark.slow
@pytest.mark.parametrize("settings", [{"hold": True}, {"version": "580.105.08"}])
def test_a_locked_prebuilt_driver_keeps_the_kernel_back_and_says_so(host, admin, settings):
    assert WAITS not in printed(converge(admin, **settings))
    system_update(host)
    host.boot()
    assert host.faults() == []
    assert WAITS in printed(converge(admin, **settings))
    assert WAITS in " ".join(" ".join(admin.module("host_status")["report"]).split())
    assert WAITS in str(doctor_result())
    admin.inspect()


@pytest.mark.slow
def test_the_index_is_queried_once_after_each_refresh(host, admin):
    def refresh():
        host.put("/var/lib/apt/lists/lock", "")
        host.mtimes["/var/lib/apt/lists"] = host.unix
        host.unix += 60

    refresh()
    assert WAITS not in printed(converge(admin, hold=True))
    publish_updates(host)
    refresh()
    assert not converge(admin, hold=True)["changed"]
    admin.inspect()
    del host.programs["apt-cache"]
    assert WAITS in printed(converge(admin, hold=True))
    refresh()
    assert "index cannot be read" in printed(converge(admin, hold=True))


@pytest.mark.slow
def test_patch_day_names_the_waiting_kernel_and_its_advice_updates_both(host, admin, site):
    converge(admin, hold=True)
    tasks = site.task_file("patch.yml", partial(system_update, host))
    for _run in ("patches", "has finished"):
        run = site.run("reboot", request="2026-12", patch_tasks=tasks)
        assert WAITS in run.summary
        assert "nothing is left" not in run.summary
    assert "bettercompute.bcd.patch" in run.summary
    run = site.run("patch")
    assert_done(run)
    assert "nothing is left" in run.summary
    assert_updated(host, admin)


@pytest.mark.slow
def test_the_update_repairs_a_host_whose_next_kernel_has_no_module(host, admin, site):
    converge(admin, hold=True, holdKernel=False)  # the locks of release 1.2.0
    system_update(host)
    assert host.kernels.default not in host.kernels.modules
    assert "bettercompute.bcd.patch" in printed(converge(admin, hold=True))
    assert_done(site.run("patch"))
    assert_updated(host, admin)


@pytest.mark.slow
def test_patch_finishes_the_drivers_killed_transaction(host, admin, site):
    converge(admin, hold=True)
    publish_updates(host)
    host.apt.dies = True
    with pytest.raises(Killed):
        site.run_module("_maintenance", False, {"request": "install_updates", "arguments": {"scope": {}}})
    assert_done(site.run("patch"))
    assert_updated(host, admin)


@pytest.mark.slow
def test_a_failed_update_restores_the_locks_and_can_be_repeated(host, admin, site):
    converge(admin, hold=True)
    publish_updates(host)
    held = set(host.apt.held)
    go_offline(host)
    assert "Failed to fetch" in update_both(site).summary
    assert host.apt.held == held
    host.programs["apt-get"] = host.apt.get
    assert_done(update_both(site))
    assert_updated(host, admin)


@pytest.mark.slow
def test_a_killed_update_is_finished_by_the_next(host, admin, site):
    converge(admin, hold=True)
    publish_updates(host)
    host.apt.dies = True
    with pytest.raises(Killed):
        site.run_module("_maintenance", False, {"request": "install_updates", "arguments": {"scope": DRIVER._asdict()}})
    assert_done(update_both(site))
    assert_updated(host, admin)


@pytest.mark.slow
@pytest.mark.parametrize(("has_new_driver", "kernel"), [(True, RELEASE), (False, NEW_KERNEL)])
def test_an_exact_version_stays_and_gets_the_kernel_that_fits(host, admin, site, has_new_driver, kernel):
    converge(admin, version="580.105.08")
    publish_updates(host, has_new_driver)
    run = update_both(site)
    assert_done(run)
    assert host.machine.loaded == "580.105.08"
    assert host.kernels.running == kernel
    assert ("Not fully patched" in run.summary) == has_new_driver


@pytest.mark.slow
def test_the_sites_lock_on_the_driver_refuses_the_update_before_the_drain(host, admin, site):
    host.apt.held.add("nvidia-kernel-common-580")
    converge(admin, hold=True)
    publish_updates(host)
    before = snapshot(host)
    assert "apt-mark unhold nvidia-kernel-common-580" in update_both(site).summary
    assert snapshot(host) == before


@pytest.mark.slow
def test_the_sites_lock_on_the_kernel_stays(host, admin, site):
    host.apt.held.add("linux-image-generic")
    converge(admin, hold=True)
    publish_updates(host)
    assert_done(update_both(site))
    assert host.kernels.installed == [RELEASE]
    converge(admin, hold=False)
    assert host.apt.held == {"linux-image-generic"}


@pytest.mark.slow
@on("dgx")
def test_fabric_manager_moves_with_a_held_dkms_driver(host, admin, site):
    units = {"nvidia-driver": {"branch": "580", "hold": True}, "fabric-manager": {}}
    admin.finish(units, admin.converge(units))
    held, services = set(host.apt.held), host.site_state()
    publish_updates(host)
    tasks = site.task_file("patch.yml", host.apt.upgrade)
    assert_done(site.run("patch", patch_tasks=tasks, **ONLY_DRIVER))
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.faults() == []
    assert host.apt.held == held
    assert host.site_state() == services
    assert not admin.converge(units)["changed"]


@pytest.mark.parametrize("change", ["hold", "removal", "dkms"])
def test_no_kernel_lock_outlasts_its_reason(host, admin, change):
    converge(admin, hold=True)
    assert kernel_locks(host) == KERNEL_LOCKS
    if change == "hold":
        converge(admin, hold=False)
    elif change == "removal":
        held = set(host.apt.held)
        [command] = set(re.findall(r"apt-mark unhold .*", printed(admin.converge({"nvidia-driver": "unmanaged"}))))
        assert host.apt.held == held
        publish_updates(host)
        assert command in str(doctor_result())
        host.ask(tuple(command.split()))
    else:
        host.apt.set_up([["nvidia-dkms-580-open"]])
        converge(admin, hold=True)
    assert kernel_locks(host) == set()
    system_update(host)
    host.boot()
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []


def test_another_dkms_module_does_not_count_as_the_drivers(host, admin):
    host.apt.offer([Deb("nvidia-fs-dkms", "2.26.6-1")])
    host.apt.set_up([["nvidia-fs-dkms"]])
    converge(admin, hold=True)
    assert kernel_locks(host) == KERNEL_LOCKS


def test_the_site_can_opt_out(host, admin):
    converge(admin, hold=True)
    converge(admin, hold=True, holdKernel=False)
    assert kernel_locks(host) == set()
    assert "libnvidia-compute-580" in host.apt.held


@pytest.mark.slow
@pytest.mark.parametrize("branch", ["595", "580"], ids=["change", "rollback"])
def test_the_lock_follows_a_rollout(host, admin, site, branch):
    converge(admin, hold=True)
    host.apt.offer(prebuilt_packages(RELEASE, "595", host.next_version))
    if branch == "580":
        host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = site.run("rollout", section={"nvidia-driver": {"branch": "595", "hold": True}}, rollback=True)
    assert run.stats["changed" if branch == "595" else "rolled_back"], run.summary
    assert kernel_locks(host) == {name.replace("580", branch) for name in KERNEL_LOCKS}
    assert host.faults() == []


@pytest.mark.slow
def test_a_converge_between_an_update_and_its_boot_keeps_the_prebuilt_modules(host, admin):
    converge(admin)
    system_update(host)
    packages = host.apt.versions()
    assert admin.converge({"nvidia-driver": {"branch": "580"}})["reboot_required"]
    assert host.apt.versions() == packages
    host.boot()
    assert host.faults() == []


@pytest.mark.slow
def test_a_rollout_takes_the_waiting_kernel_along_when_asked(host, admin, site):
    converge(admin, hold=True)
    system_update(host)
    module, _dropped_metapackage = prebuilt_packages(RELEASE, "595", host.next_version)
    host.apt.offer([module, *prebuilt_packages(NEW_KERNEL, "595", host.next_version)])
    settings = {"branch": "595", "hold": True}
    assert "allowNewKernel" in site.run("rollout", section={"nvidia-driver": settings}).printed
    assert host.kernels.installed == [RELEASE]

    section = {"nvidia-driver": {**settings, "allowNewKernel": True}}
    start_guest(host, 90000, "build", "")
    assert "would end these virtual machines" in site.run("rollout", section=section).stats["left_out"][NAME]
    assert host.kernels.installed == [RELEASE]
    end_process(host, 90000)

    assert_done(site.run("rollout", section=section))
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []
    assert kernel_locks(host) == {name.replace("580", "595") for name in KERNEL_LOCKS}


def test_a_working_driver_is_spared_a_change_that_needs_a_newer_kernel(host, admin):
    publish_updates(host)
    module, _dropped_metapackage = prebuilt_packages(RELEASE, "595", host.next_version)
    host.apt.offer([module, *prebuilt_packages(NEW_KERNEL, "595", host.next_version)])
    units = {"nvidia-driver": {"branch": "595", "allowNewKernel": True}}
    packages = host.apt.versions()
    assert "Only a newer kernel can have" in printed(admin.converge(units, check=True))

    host.render("blender")
    result = admin.converge(units)
    assert host.apt.versions() == packages
    assert host.faults() == []
    assert "stays, because a change would break it until a reboot" in printed(result)


@pytest.mark.slow
def test_a_change_from_prebuilt_modules_to_dkms_is_announced(host, admin):
    assert "so DKMS builds it" in printed(admin.converge({"nvidia-driver": {"branch": "595"}}))


@pytest.mark.slow
@on("dkms")
def test_a_host_returns_from_a_bad_update_with_its_earlier_version(host, admin, site):
    converge(admin, hold=True)
    earlier = host.machine.loaded
    publish_updates(host)
    host.machine.cards[0].cuda = f"46@{DRIVER_UPDATES[580]}"
    assert update_both(site).has_failed

    assert "To reboot, run" in printed(admin.converge({"nvidia-driver": {"version": earlier}}))
    assert_done(site.run("reboot"))
    assert host.machine.loaded == earlier
    assert host.faults() == []


@pytest.mark.slow
def test_an_exact_version_without_a_module_for_the_next_kernel_is_sent_to_a_rollout(host, admin, site):
    converge(admin, version="580.105.08", holdKernel=False)  # the locks of release 1.2.0
    system_update(host)
    before = snapshot(host)
    assert "Roll out a newer version" in update_both(site).summary
    assert snapshot(host) == before

    assert_done(site.run("rollout", section={"nvidia-driver": {"version": DRIVER_UPDATES[580]}}))
    host.boot()
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []


def test_an_update_that_leaves_the_next_kernel_without_a_module_fails_its_check(host, admin, site):
    converge(admin, version="580.105.08", holdKernel=False)
    system_update(host)

    with pytest.raises(StepFailed, match=f"kernel {NEW_KERNEL}, which boots next.\\s+Roll out a newer version"):
        update_driver(host, only_checks=True)


@pytest.mark.slow
def test_an_update_of_only_the_driver_is_no_complete_patch(host, admin, site):
    converge(admin, hold=True)
    host.apt.offer([Deb("openssl", "1")])
    host.apt.set_up([["openssl"]])
    host.apt.offer([Deb("openssl", "2")])
    publish_updates(host)

    [message] = site.run("patch", request="first", **ONLY_DRIVER).stats["not_patched"].values()

    assert "openssl" in message
    assert "set bcd_patch_update_system: true" in message
    assert site.run("patch", request="first", **ONLY_DRIVER).stats["rebooted"] == []
    assert site.run("patch", request="first", **ONLY_DRIVER, bcd_patch_update_system=True).stats["not_patched"] == {}
