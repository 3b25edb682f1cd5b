# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When a run builds NVIDIA's module in service, and when it removes the result.

A stand-in takes the place of the build itself, which tests/real/dkms/test_early_build.py runs.
"""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.fake import RELEASE
from tests.unit.lived_in.host import NAME, LivedInHost
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates, use_prebuilt_modules
from tests.unit.lived_in.test_early_kernel import CLOSED, MONTH, docker, slurm
from tests.unit.lived_in.test_full_disk import Disk
from tests.unit.lived_in.test_rollback_advice import exclusion
from tests.unit.lived_in.workstation import Workstation
from tests.unit.maintenance.support.clock import Killed

FOLDER = "/var/lib/bcd-build"
PREVIEW = "build NVIDIA's module"


class Builder:
    """`builds` has the kernel of each build, with the host's processes at the time."""

    def __init__(self, host):
        self.builds, self.statuses, self.free_mib = [], {}, 50_000
        host.links["/lib"] = "usr/lib"
        host.programs.update({"setpriv": self._run, "df": self._df, "rm": self._remove})
        host.programs["apt-get"] = partial(self._apt_get, host.programs["apt-get"])

    @property
    def kernels(self):
        return [release for release, _processes in self.builds]

    def _df(self, _host, _argv):
        return Answer(0, f"/dev/sda3 100000000 {100000000 - self.free_mib * 1024} {self.free_mib * 1024} 50% /\n")

    def _apt_get(self, usual, host, argv):
        if "--print-uris" not in argv:
            return usual(host, argv)
        for spec in argv[3:]:
            host.put(f"/var/cache/apt/{spec}.deb", "")
        return Answer(0, "".join(f"'http://mirror/{spec}' {spec}.deb 1 SHA256:0\n" for spec in argv[3:]))

    def _remove(self, host, argv):
        for table in (host.files, host.links):
            for path in [path for path in table if path.startswith(argv[2:])]:
                del table[path]
        return Answer(0, "")

    def _run(self, host, argv):
        action, *arguments = argv[argv.index("sh") + 2 :]
        if action == "build":
            self.builds.append((arguments[-1], dict(host.pids)))
            return Answer(self.statuses.get(arguments[-1], 0), "", "mount: unknown filesystem type 'overlay'.")
        for name, _equals, version in (path.rpartition("/")[2].partition("=") for path in arguments):
            if name.startswith("nvidia-dkms"):
                for file in ("dkms.conf", "Makefile"):
                    host.put(f"{FOLDER}/root/usr/src/nvidia-{version.partition('-')[0]}/{file}", "")
            elif name.startswith("linux-headers-"):
                folder = f"{FOLDER}/root/usr/lib/modules/{name.removeprefix('linux-headers-')}"
                host.put(f"{folder}/Makefile", "")
                host.links[f"{folder}/build"] = "headers"
        return Answer(0, "")


def files_of_build(host):
    return [path for path in host.files if path.startswith((FOLDER, "/etc/dkms/nvidia"))]


@docker
def test_a_patch_builds_for_the_running_and_the_new_kernel_while_the_servers_run(host, site):
    builder = Builder(host)
    publish_updates(host)
    programs = dict(host.pids)
    assert PREVIEW in site.run("patch", dry_run=True).printed

    assert_done(site.run("patch"))

    assert builder.builds == [(RELEASE, programs), (NEW_KERNEL, programs)]
    assert files_of_build(host) == []


@pytest.mark.slow
@docker
@pytest.mark.parametrize("status", [0, 10], ids=["builds", "fails"])
def test_a_rollout_builds_while_the_servers_run(host, site, status):
    builder = Builder(host)
    builder.statuses[RELEASE] = status
    programs, packages = dict(host.pids), host.apt.versions()
    section = {"nvidia-driver": {"branch": host.next_branch}}
    assert PREVIEW in site.run("rollout", section=section, dry_run=True).printed

    run = site.run("rollout", section=section)

    assert builder.builds == [(RELEASE, programs)]
    assert run.has_failed == bool(status)
    assert (dict(host.pids) == programs and host.apt.versions() == packages) == bool(status)
    assert files_of_build(host) == []


@pytest.mark.slow
def test_a_failed_build_stops_the_pool_also_in_later_runs_and_its_advice_works(monkeypatch, tmp_path):
    hosts = {name: Workstation() for name in ("gpu-01", "gpu-02")}
    builders = {name: Builder(host) for name, host in hosts.items()}
    for name, host in hosts.items():
        publish_updates(host)
        builders[name].statuses[NEW_KERNEL] = 10
    pool = Pool("gpus", hosts, monkeypatch, tmp_path)
    packages = hosts["gpu-01"].apt.versions()

    failure = pool.run("patch", max_unavailable=2).stats["failed"]["gpu-01"]
    assert pool.run("patch", limit=["gpu-02"]).has_failed

    assert f"does not build for kernel {NEW_KERNEL}" in failure
    assert hosts["gpu-01"].apt.versions() == packages
    assert builders["gpu-02"].builds == []
    assert not pool.run("patch", **exclusion(failure)).has_failed
    assert builders["gpu-02"].kernels == [RELEASE]


@pytest.mark.slow
@docker
@pytest.mark.parametrize("obstacle", ["overlay", "MiB free"])
def test_a_host_that_cannot_build_early_builds_in_the_outage(host, site, obstacle):
    builder = Builder(host)
    builder.statuses[RELEASE] = 1
    builder.free_mib = 500 if obstacle == "MiB free" else builder.free_mib
    publish_updates(host)

    run = site.run("patch")

    assert_done(run)
    assert obstacle in run.printed.partition("the module is built in the outage")[2]
    assert files_of_build(host) == []


@pytest.mark.slow
@docker
@pytest.mark.parametrize("playbook", ["patch", "rollout"])
def test_a_host_without_room_for_any_build_fails_in_service(host, site, playbook):
    Builder(host)
    publish_updates(host)
    disk = Disk(host, free=200)
    disk.size = lambda _name: 1
    programs = dict(host.pids)
    given = {"section": {"nvidia-driver": {"branch": host.next_branch}}} if playbook == "rollout" else {}

    assert "Free at least" in site.run(playbook, **given).summary
    assert dict(host.pids) == programs
    disk.free = 400
    assert_done(site.run(playbook, **given))


@pytest.mark.slow
@docker
@pytest.mark.parametrize("update", ["prebuilt", "only a kernel"])
def test_an_update_without_a_build_in_its_outage_needs_none_before(host, site, update):
    builder = Builder(host)
    if update == "prebuilt":
        use_prebuilt_modules(host)
    publish_updates(host, driver=update == "prebuilt")

    run = site.run("patch")

    assert_done(run)
    assert PREVIEW not in run.printed
    assert builder.builds == []


@pytest.mark.slow
@slurm
@pytest.mark.parametrize("has_driver", [True, False])
def test_a_timer_builds_once_for_a_drain_of_several_runs(host, site, has_driver):
    builder = Builder(host)
    for file in ("dkms.conf", "Makefile"):
        host.put(f"/usr/src/nvidia-{host.machine.library}/{file}", "")
    publish_updates(host, has_driver)
    site.clock.sleep(MONTH)
    sleep = host.sleep
    host.sleep = partial(LivedInHost.sleep, host)  # the job goes on
    for _hour in range(2):
        assert "stays drained" in site.run("patch", unattended=True).summary
        assert files_of_build(host)

    host.sleep = sleep
    host.sleep(86400)
    assert_done(site.run("patch", unattended=True))

    assert builder.kernels == ([RELEASE, NEW_KERNEL] if has_driver else [NEW_KERNEL])
    assert files_of_build(host) == []


@pytest.mark.slow
@slurm
def test_a_host_that_is_skipped_for_its_job_keeps_nothing(host, site):
    builder = Builder(host)
    publish_updates(host)
    host.sleep = partial(LivedInHost.sleep, host)

    assert site.run("patch").stats["reasons"] == {NAME: "JobsRunning"}

    assert builder.builds
    assert files_of_build(host) == []


@pytest.mark.slow
@docker
def test_the_build_of_a_killed_run_goes_even_if_the_next_leaves_the_host_alone(host, site):
    def kill_after_build(name, perform):
        result = perform()
        if name == "build_modules":
            raise Killed
        return result

    Builder(host)
    publish_updates(host)
    site.run("patch", hook=kill_after_build)
    site.clock.sleep(3600)
    assert "A real run first removes the module" in site.run("patch", dry_run=True).printed
    assert files_of_build(host)

    site.run("patch", window=CLOSED)

    assert files_of_build(host) == []
