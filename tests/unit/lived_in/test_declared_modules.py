# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host is not rebooted into a kernel that lacks a declared module, nor verified with a unit that has broken."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.fake import RELEASE
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, driver_change
from tests.unit.lived_in.sections import apply, on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates
from tests.unit.lived_in.test_advice_playbooks import allow_cluster

pytestmark = pytest.mark.slow
STORAGE = {"kernel-modules": {"load": ["nvme-tcp"]}}
FILE = "kernel/drivers/nvme/host/nvme-tcp.ko.zst"
SWAPPINESS = {"sysctl": {"vm.swappiness": "10"}}
JOBS = {
    "patch": lambda site, **given: site.run("patch", **given),
    "reboot": lambda site, **given: site.run("reboot", request="december", drain=True, **given),
    "rollout": lambda site, **given: driver_change(site)(**given),
    "rollout in service": lambda site, **given: site.run("rollout", section=SWAPPINESS, **given),
    "reset": lambda site, **given: site.run("reset", gpus=["0"], **given),
}


def install_extra_modules(host, release):
    host.apt.offer([Deb(f"linux-modules-extra-{release}", "1")])
    host.apt.set_up([[f"linux-modules-extra-{release}"]])
    host.put(f"/lib/modules/{release}/modules.dep", f"{FILE}:\n")
    host.put(f"/lib/modules/{release}/{FILE}", "")


def lose_module(host):
    """Unload nvme_tcp, and let every attempt to load it fail."""
    modprobe = host.programs["modprobe"]
    error = Answer(1, "", "modprobe: ERROR: could not insert 'nvme_tcp': Key was rejected by service\n")
    host.programs["modprobe"] = lambda host, argv: error if "nvme_tcp" in argv else modprobe(host, argv)
    for path in [path for path in host.files if path.startswith("/sys/module/nvme_tcp/")]:
        del host.files[path]
    return lambda: host.programs.update(modprobe=modprobe)


def after_baseline(effect):
    return after("save_baseline", effect)


@pytest.mark.parametrize("fix", [pytest.param("install", marks=pytest.mark.quick), "remove"])
@on("slurm")
def test_a_patch_does_not_boot_a_kernel_without_a_declared_module(host, site, admin, fix):
    install_extra_modules(host, RELEASE)
    apply(admin, STORAGE)
    publish_updates(host, driver=False)

    boots = host.boots
    error = site.run("patch").stats["failed"][NAME]
    assert f"Kernel {NEW_KERNEL} lacks the module(s) nvme_tcp, which kernel-modules loads at boot." in error
    assert host.boots == boots

    if fix == "install":
        install_extra_modules(host, re.search(r"Run `apt-get install linux-modules-extra-(\S+)`", error)[1])
    else:
        assert "remove it from load in kernel-modules, and converge" in error
        apply(admin, {"kernel-modules": {"load": []}})
    assert_done(site.run("patch"))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.parametrize("job", [pytest.param("patch", marks=pytest.mark.quick), *list(JOBS)[1:]])
@on("slurm")
def test_a_unit_that_was_converged_and_now_fails_fails_the_host(host, site, admin, job):
    publish_updates(host, driver=False)
    if job == "rollout in service":  # which only plans the other units, so the plan has to show the failure
        apply(admin, {"kernel-modules": {"blacklist": ["nvme-tcp"]}})
        hook = after_baseline(lambda: host.put(f"/lib/modules/{RELEASE}/modules.builtin", "kernel/nvme-tcp.ko\n"))
    else:
        apply(admin, STORAGE)
        hook = after_baseline(lambda: lose_module(host))

    run = JOBS[job](site, hook=hook)

    assert run.stats["reasons"] == {NAME: "RestoreFailed"}
    assert "nvme_tcp" in run.stats["failed"][NAME]
    assert "ignore_lost: [units]" in run.summary


@pytest.mark.parametrize("fix", ["repair", "accept"])
@on("slurm")
def test_it_stays_out_until_that_is_repaired_or_accepted(host, site, admin, fix):
    apply(admin, STORAGE)
    repairs = []
    assert JOBS["reboot"](site, hook=after("reboot", lambda: repairs.append(lose_module(host)))).has_failed
    boots = host.boots
    assert JOBS["reboot"](site).has_failed

    if fix == "repair":
        repairs[0]()
    assert_done(JOBS["reboot"](site, ignore_lost=["units"] if fix == "accept" else []))
    assert host.boots == boots


@pytest.mark.parametrize("job", JOBS)
@on("slurm")
def test_a_unit_that_was_already_failing_does_not(host, site, admin, job):
    lose_module(host)
    assert admin.converge(STORAGE)["units"][0]["state"] == "failed"
    publish_updates(host, driver=False)
    assert_done(JOBS[job](site))


@pytest.mark.parametrize("is_lost", [True, False])
@pytest.mark.parametrize("job", ["reboot", "rollout"])
@on("kubernetes")
def test_a_worker_needs_what_its_join_has_set_up(host, site, admin, job, is_lost):
    def lose_overlay():
        host.put(f"/lib/modules/{RELEASE}/modules.dep", "")
        host.put("/proc/filesystems", "")
        for path in [path for path in host.files if path.startswith("/sys/module/overlay")]:
            del host.files[path]

    allow_cluster(host)
    apply(admin, {"k8s-join": host.settings()})
    run = JOBS[job](site, hook=after_baseline(lose_overlay if is_lost else lambda: None))
    assert ("has no module overlay" in run.summary) == is_lost
    assert run.has_failed == is_lost
