# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An update leaves out the drivers and kernels that a host cannot use, and says what it has left out or ignored."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.fake import RELEASE
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.system_update import MENU, NEW_KERNEL, publish_updates, system_update
from tests.unit.lived_in.test_rollback_advice import UNITS, exclusion, follow
from tests.unit.lived_in.workstation import Workstation
from tests.updates import update_system

V100 = "0x1db4"
H100 = "0x2330"


@pytest.fixture
def host():
    host = Workstation()
    host.apt.offer([Deb("openssl", "1")])
    host.apt.set_up([["openssl"]])
    host.apt.offer([Deb("openssl", "2")])
    return host


def fit_gpus(host, device):
    for address in host.names("/sys/bus/pci/devices"):
        host.put(f"/sys/bus/pci/devices/{address}/device", f"{device}\n")


def limit_boot(host, free_mib, reserved_mib=0):
    """Make /boot a file system of its own, on which each initramfs takes 70 MiB."""
    size = host.size
    host.size = lambda path: 70 * 2**20 if path.startswith("/boot/initrd") and size(path) else size(path)
    boot = f"/dev/sda2 {300000 + (free_mib + reserved_mib) * 1024} 300000 {free_mib * 1024} 99% /boot"
    root = "/dev/sda3 100000000 10000000 85000000 11% /"

    def df(_host, argv):
        row = boot if argv[-1] == "/boot" else root
        return Answer(0, f"Filesystem 1024-blocks Used Available Capacity Mounted on\n{row}\n")

    host.programs["df"] = df


def choose_old_kernel(host):
    host.put(MENU, f'set default="1"\n{host.text(MENU)}')
    host.put("/etc/default/grub.d/site.cfg", f"GRUB_TOP_LEVEL=/boot/vmlinuz-{RELEASE}\n")
    host.kernels.default = RELEASE


def publish_openssl(site, version):
    site.clock.sleep(3600)
    site.host.apt.offer([Deb("openssl", version)])


@pytest.mark.parametrize(
    ("gpu", "is_offered", "branch"),
    [(V100, True, "580"), (H100, True, "580"), (V100, False, "580"), (H100, False, "610")],
)
def test_an_undeclared_driver_leaves_only_a_dropped_branch_and_keeps_its_gpus(host, gpu, is_offered, branch):
    fit_gpus(host, gpu)
    host.apt.offer([Deb("libnvidia-ml1", "580.105.08-1")])
    host.apt.set_up([["libnvidia-ml1"]])
    if not is_offered:
        for name in [name for name in host.apt.index if name.startswith("libnvidia")]:
            del host.apt.index[name]
    host.apt.offer([Deb("libnvidia-ml1", "595.91.07-1"), Deb("libnvidia-ml1", "610.43.02-1")])

    update_system(host, only_checks=False)

    assert host.apt.versions()["libnvidia-ml1"].startswith(branch)
    assert host.apt.versions()["openssl"] == "2"


@pytest.mark.slow
def test_an_older_default_kernel_is_on_purpose_if_kernels_are_excluded(host, admin, site):
    admin.converge(UNITS)
    host.kernels.failing_builds.add(NEW_KERNEL)
    system_update(host, driver=False)
    choose_old_kernel(host)
    publish_openssl(site, "3")

    run = site.run("patch", bcd_patch_exclude=["linux-*"])

    assert_done(run)
    assert run.stats["not_patched"] == {}
    assert f"to {NEW_KERNEL}" not in run.printed
    assert f"linux-image-{NEW_KERNEL}: Installed, but" in run.summary
    assert admin.converge(UNITS)["section"]["state"] == "CONVERGED"


@pytest.mark.slow
def test_the_advice_to_stay_on_an_older_kernel_works_and_condemns_none(host, admin, site):
    system_update(host, driver=False)
    choose_old_kernel(host)
    excluded = exclusion(site.run("patch").stats["not_patched"][NAME])

    run = site.run("patch", **excluded)
    assert run.stats["not_patched"] == {}
    assert run.stats["rebooted"] == []
    assert admin.module("host_status")["patch"]["patched_at"]

    del host.files["/etc/default/grub.d/site.cfg"]
    follow(host, "`update-grub`")
    publish_openssl(site, "3")
    assert_done(site.run("patch", **excluded))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.safeguard
def test_a_kernel_that_does_not_fit_is_refused_before_the_drain(host, admin, site):
    admin.converge(UNITS)
    publish_updates(host)
    limit_boot(host, free_mib=2)
    before = snapshot(host)

    failure = site.run("patch").stats["failed"][NAME]

    assert f"/boot has 2 MiB free, but kernel {NEW_KERNEL} needs about 70 MiB" in failure
    assert snapshot(host) == before
    assert_done(site.run("patch", **exclusion(failure)))


@pytest.mark.slow
def test_the_room_that_it_advises_lets_the_kernel_in(host, site):
    publish_updates(host)
    limit_boot(host, free_mib=2)
    assert "Make room in /boot." in site.run("patch").summary

    limit_boot(host, free_mib=80)

    assert_done(site.run("patch"))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
def test_a_full_boot_with_a_spare_kernel_advises_only_its_removal(host, site):
    spare = "6.8.0-50-generic"
    files = [f"/boot/vmlinuz-{spare}", f"/lib/modules/{spare}/modules.order"]
    for path in files:
        host.put(path, "")
    publish_updates(host)
    limit_boot(host, free_mib=2)

    failure = site.run("patch").stats["failed"][NAME]
    assert f"Remove the packages of kernel {spare}" in failure
    assert "bcd_patch_exclude" not in failure

    for path in files:
        host.remove(path)
    limit_boot(host, free_mib=72)
    assert_done(site.run("patch"))


@pytest.mark.slow
def test_a_kernel_may_use_the_blocks_that_are_reserved_for_root(host, site):
    publish_updates(host)
    limit_boot(host, free_mib=50, reserved_mib=25)
    assert_done(site.run("patch"))


@pytest.mark.parametrize("check", [True, False])
@pytest.mark.parametrize("others", [["slurm*"], ["openssl"]], ids=["due", "up to date"])
def test_only_a_pattern_that_matches_nothing_gets_a_warning(host, site, check, others):
    host.apt.offer([Deb("slurmd", "1")])

    run = site.run("patch", check=check, bcd_patch_exclude=["nvidia-.*", *others])

    assert not run.has_failed
    assert set(re.findall(r"'(\S+)' in bcd_patch_exclude", run.printed)) == {"nvidia-.*"}
    assert "write 'nvidia-*'" in run.printed
