# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A patch installs its kernel while the host serves, and a host that stays unpatched boots what it booted before."""

from __future__ import annotations

from functools import partial

import pytest

from tests.unit.fakes import fake_host
from tests.unit.fakes.sweeps import sampled_params
from tests.unit.lived_in.host import LivedInHost
from tests.unit.lived_in.installers import Installers
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates, use_prebuilt_modules
from tests.unit.lived_in.workstation import Workstation
from tests.unit.maintenance.support.clock import Killed

IMAGE = f"linux-image-{NEW_KERNEL}"
CLOSED = "Sun 03:00-03:01 UTC"
PAUSED = "/var/lib/bcd-hostconfig/paused.json"
MARKER = "/run/reboot-required"
MONTH = 31 * 86400
EARLY = f"install kernel {NEW_KERNEL}."
docker = pytest.mark.parametrize("host", ["docker"], indirect=True)
slurm = pytest.mark.parametrize("host", ["slurm"], indirect=True)


def programs_at_installation(host):
    """Return a list that gets the host's processes when dpkg has installed the kernel."""
    seen = []
    follow = host.apt.on_change

    def on_change(versions):
        follow(versions)
        if IMAGE in versions and not seen:
            seen.append(dict(host.pids))

    host.apt.on_change = on_change
    return seen


def assert_boots_as_before(host, packages):
    assert host.apt.versions() == packages
    assert not host.exists(MARKER)
    running = host.kernels.running
    host.boot()
    assert host.kernels.running == running
    assert host.machine.loaded


@pytest.mark.slow
@pytest.mark.parametrize("is_prebuilt", [False, True])
@docker
def test_the_servers_run_until_the_kernel_is_installed(host, admin, site, is_prebuilt):
    if is_prebuilt:
        use_prebuilt_modules(host)
    admin.converge({"nvidia-driver": {"branch": "auto", "hold": True}})
    publish_updates(host, driver=False)
    programs = dict(host.pids)
    seen = programs_at_installation(host)
    markers = []

    def hook(_name, perform):
        markers.append(host.exists(MARKER))
        return perform()

    assert EARLY in site.run("patch", dry_run=True).printed
    run = site.run("patch", hook=hook)

    assert_done(run)
    assert seen == [programs]
    assert not any(markers)
    assert host.kernels.running == NEW_KERNEL
    assert host.apt.versions()["linux-generic"] == "6.8.0-90.91"
    assert host.faults() == []
    assert f"{IMAGE} (new) to 6.8.0-90.91" in admin.module("host_status")["patch"]["last_update"]["packages"]


@pytest.mark.slow
@docker
def test_the_outage_resolves_the_update_once_before_it_and_once_after(host, site):
    publish_updates(host, driver=False)
    apt_get = host.programs["apt-get"]
    calls = []

    def log_during_outage(_host, argv):
        if "dist-upgrade" in argv and host.exists(PAUSED):
            calls.append("resolve" if "-s" in argv else "update")
        return apt_get(host, argv)

    host.programs["apt-get"] = log_during_outage

    assert EARLY in site.run("patch", dry_run=True).printed
    assert_done(site.run("patch"))
    assert calls == ["resolve", "update", "resolve"]


@docker
def test_a_failed_build_costs_no_outage_and_its_advice_works(host, site):
    publish_updates(host, driver=False)
    host.kernels.failing_builds.add(NEW_KERNEL)
    programs, packages = dict(host.pids), host.apt.versions()

    run = site.run("patch")

    assert run.has_failed
    assert f"Kernel {NEW_KERNEL} has no NVIDIA module" in run.summary
    assert f"add '{IMAGE}*' to bcd_patch_exclude" in run.summary
    assert "dkms install" not in run.summary  # the kernel is gone
    assert dict(host.pids) == programs
    assert_boots_as_before(host, packages)
    assert not site.run("patch", bcd_patch_exclude=[f"{IMAGE}*"]).has_failed
    assert IMAGE not in host.apt.versions()


@pytest.mark.slow
@pytest.mark.parametrize("host", ["workstation"], indirect=True)
def test_the_advice_for_a_kernel_without_headers_works_after_its_removal(host, site):
    host.apt.set_up([["linux-image-generic", "linux-generic-", "linux-headers-generic-"]])
    publish_updates(host, driver=False)

    assert "the headers' metapackage" in site.run("patch").summary
    assert IMAGE not in host.apt.versions()

    host.apt.set_up([["linux-headers-generic"]])
    assert_done(site.run("patch"))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [60, 900], ids=["short", "too long"])
def test_another_installer_stops_no_pool_and_keeps_its_request(request, monkeypatch, tmp_path, seconds):
    hosts = {name: Workstation() for name in ("gpu-01", "gpu-02")}
    for host in hosts.values():
        publish_updates(host, driver=False)
    pool = Pool("gpus", hosts, monkeypatch, tmp_path)
    busy = hosts["gpu-01"]
    lasting = pytest.MonkeyPatch()  # the pool undoes the other one for each host
    request.addfinalizer(lasting.undo)
    installers = Installers(busy, lasting)
    apt_get = busy.programs["apt-get"]
    requests = []

    def update_libc(host, argv):
        if "--mark-auto" in argv and "-s" not in argv:
            installers.lock_for(seconds)
            host.put(MARKER, "*** System restart required ***\n")
            host.put(f"{MARKER}.pkgs", "libc6\n")
        return apt_get(host, argv)

    def hook(name, perform):
        result = perform()
        if name == "install_kernel":
            requests.append(busy.exists(MARKER))
        return result

    busy.programs["apt-get"] = update_libc
    run = pool.run("patch", hook=hook)

    assert requests[0]
    assert hosts["gpu-02"].kernels.running == NEW_KERNEL
    assert run.has_failed == (seconds == 900)
    assert "bcd_patch_exclude" not in run.summary


@pytest.mark.slow
@slurm
def test_a_job_that_outlasts_the_wait_keeps_the_old_kernel(host, site):
    publish_updates(host, driver=False)
    host.sleep = partial(LivedInHost.sleep, host)  # the job never ends
    packages = host.apt.versions()
    seen = programs_at_installation(host)

    assert "still has jobs" in site.run("patch").summary
    assert seen
    assert_boots_as_before(host, packages)


@pytest.mark.slow
@slurm
def test_a_host_whose_drain_is_kept_gets_no_kernel_meanwhile(host, site):
    publish_updates(host, driver=False)
    host.sleep = partial(LivedInHost.sleep, host)  # the job never ends
    seen = programs_at_installation(host)

    assert EARLY not in site.run("patch", unattended=True).printed
    assert not seen


@pytest.mark.slow
@docker
def test_a_kernel_with_a_new_driver_waits_for_the_outage(host, site):
    publish_updates(host)
    programs = dict(host.pids)
    seen = programs_at_installation(host)

    run = site.run("patch")

    assert_done(run)
    assert EARLY not in run.printed
    assert seen != [programs]


@pytest.mark.slow
@docker
def test_a_module_that_the_sites_tasks_build_fails_nothing(host, site):
    def build():
        host.kernels.failing_builds.clear()
        host.kernels.follow_packages()

    publish_updates(host, driver=False)
    host.kernels.failing_builds.add(NEW_KERNEL)

    assert_done(site.run("patch", patch_tasks=site.task_file("build.yml", build)))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
@slurm
def test_the_undo_leaves_another_installers_request_for_a_reboot(host, site):
    def update_libc_during_drain(name, perform):
        if name == "slurm_node drained":
            host.put(MARKER, "*** System restart required ***\n")
        return perform()

    publish_updates(host, driver=False)
    host.sleep = partial(LivedInHost.sleep, host)
    site.run("patch", hook=update_libc_during_drain)

    assert IMAGE not in host.apt.versions()
    assert host.exists(MARKER)


@pytest.mark.slow
@pytest.mark.parametrize("is_bad", [True, False])
def test_only_the_canary_builds_a_kernel_until_it_has_passed(monkeypatch, tmp_path, is_bad):
    hosts = {name: Workstation() for name in ("gpu-01", "gpu-02", "gpu-03")}
    for host in hosts.values():
        publish_updates(host, driver=False)
        host.kernels.failing_builds = {NEW_KERNEL} if is_bad else set()
    events = []

    def hook(name, perform):
        if name in ("install_kernel", "reboot"):
            events.append(name)
        return perform()

    run = Pool("gpus", hosts, monkeypatch, tmp_path).run("patch", max_unavailable=3, hook=hook)

    assert run.has_failed == is_bad
    if is_bad:
        assert events == ["install_kernel"]
    else:
        assert events[:2] == ["install_kernel", "reboot"]
        assert events.count("install_kernel") == 3


def pool_with_a_bad_kernel(monkeypatch, tmp_path, bad):
    hosts = {name: Workstation() for name in ("gpu-01", "gpu-02")}
    for host in hosts.values():
        publish_updates(host, driver=False)
    hosts[bad].kernels.failing_builds = {NEW_KERNEL}
    pool = Pool("gpus", hosts, monkeypatch, tmp_path)
    assert pool.run("patch", limit=[bad]).has_failed
    return pool, hosts


@pytest.mark.slow
@pytest.mark.parametrize("way_on", ["repair", "exclusion", "override"])
def test_a_failed_kernel_stops_the_other_racks(monkeypatch, tmp_path, way_on):
    pool, hosts = pool_with_a_bad_kernel(monkeypatch, tmp_path, "gpu-01")
    pool.select("gpu-01")
    assert NEW_KERNEL in pool.admin.module("host_status")["patch"]["wait"]["message"]

    run = pool.run("patch", limit=["gpu-02"])

    assert run.has_failed
    assert "bcd_patch_ignore_failed=gpu-01" in run.summary
    assert IMAGE not in hosts["gpu-02"].apt.versions()
    if way_on == "override":
        pool.run("patch", ignore_failed=["gpu-01"])
    else:
        hosts["gpu-01"].kernels.failing_builds = set()
        exclusion = [f"{IMAGE}*"] if way_on == "exclusion" else []
        assert not pool.run("patch", limit=["gpu-01"], bcd_patch_exclude=exclusion).has_failed
        assert not pool.run("patch", limit=["gpu-02"]).has_failed
    assert hosts["gpu-02"].kernels.running == NEW_KERNEL


@pytest.mark.slow
def test_the_host_with_the_failed_kernel_is_the_next_canary(monkeypatch, tmp_path):
    pool, hosts = pool_with_a_bad_kernel(monkeypatch, tmp_path, "gpu-02")

    assert pool.run("patch").has_failed
    assert IMAGE not in hosts["gpu-01"].apt.versions()


@pytest.mark.slow
@slurm
def test_a_timer_drains_no_node_for_a_kernel_that_has_failed_on_it(host, site):
    publish_updates(host, driver=False)
    host.kernels.failing_builds.add(NEW_KERNEL)
    packages = host.apt.versions()
    site.run("patch")
    site.clock.sleep(MONTH)

    assert site.run("patch", unattended=True).has_failed
    assert not host.node["drain"]
    assert host.apt.versions() == packages

    host.kernels.failing_builds.clear()
    assert_done(site.run("patch", unattended=True))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
def test_a_timer_builds_no_kernel_until_the_job_has_ended(monkeypatch, tmp_path):
    host = Workstation()
    publish_updates(host, driver=False)
    host.machine.occupy(0, host.spawn("python3", cgroup="/user.slice/user-1000.slice/session-1.scope"))
    pool = Pool("gpus", {"gpu-01": host}, monkeypatch, tmp_path)
    pool.clock.sleep(MONTH)
    seen = programs_at_installation(host)

    run = pool.run("patch", unattended=True)
    assert not run.has_failed
    assert "python3" in run.summary
    assert not seen

    host.end("python3")
    assert f"Installing kernel {NEW_KERNEL} while the host is in service" in pool.run("patch", unattended=True).printed
    assert host.kernels.running == NEW_KERNEL


def crash_before(host, count):
    """Return a hook that kills the run before the host's change of this number."""
    host.kill_at = len(host.calls) + count

    def hook(_name, perform):
        try:
            return perform()
        except fake_host.Killed:
            host.kill_at = 0
            raise Killed from None

    return hook


@pytest.mark.slow
@docker
@pytest.mark.parametrize("is_open", [True, False])
@pytest.mark.parametrize("count", sampled_params([pytest.param(it, id=str(it)) for it in range(5, 31)], 4))
def test_after_a_kill_the_next_run_patches_the_host_or_removes_the_kernel(host, site, count, is_open):
    publish_updates(host, driver=False)
    packages = host.apt.versions()
    site.run("patch", hook=crash_before(host, count))
    assert host.kernels.running != NEW_KERNEL
    assert host.apt.versions()["linux-generic"] == packages["linux-generic"], "the kill came after the update"
    site.clock.sleep(3600)
    has_outage = host.exists(PAUSED)  # which the next run ends even outside its window

    run = site.run("patch", window="always" if is_open else CLOSED)

    if is_open or has_outage:
        assert_done(run)
        assert host.kernels.running == NEW_KERNEL
        assert host.faults() == []
    else:
        assert_boots_as_before(host, packages)


@pytest.mark.slow
@docker
def test_a_kernel_that_has_booted_after_a_kill_stays(host, admin, site):
    def kill_after_installation(name, perform):
        result = perform()
        if name == "install_kernel":
            raise Killed
        return result

    publish_updates(host, driver=False)
    site.run("patch", hook=kill_after_installation)
    site.clock.sleep(3600)
    assert f"A real run first removes kernel {NEW_KERNEL}" in site.run("patch", dry_run=True).printed
    host.boot()
    assert f"has installed kernel {NEW_KERNEL}" in admin.module("host_status")["patch"]["wait"]["message"]

    run = site.run("patch")

    assert_done(run)
    assert f"kernel {NEW_KERNEL} stays installed" in run.printed
    assert host.kernels.running == NEW_KERNEL
    assert host.apt.versions()["linux-generic"] == "6.8.0-90.91"
