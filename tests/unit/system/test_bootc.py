# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The initramfs and the kernel arguments of bootc's images and hosts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.placeholders import Placeholders
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.rules import reduce_output
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import toml
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.bootc import STATUS, is_updated_by_bootc
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_arguments.unit import UNIT as ARGUMENTS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as MODULES
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT as DRIVER
from tests.unit.fakes.bootc import as_bootc, build_image
from tests.unit.fakes.driver_hosts import NEW, running
from tests.unit.fakes.promises import converge_unit

KARGS = "/usr/lib/bootc/kargs.d/90-bcd-kernel-arguments.toml"
WANTED = {"arguments": ["numa_balancing=disable", "tsc=reliable"]}
BLACKLIST = {"blacklist": ["nouveau"]}
EACH_UNIT = pytest.mark.parametrize(("unit", "settings"), [(MODULES, BLACKLIST), (DRIVER, {"branch": "580"})])


@pytest.fixture
def host():
    host = as_bootc(running(NEW, "-open"))
    host.programs.update(dict.fromkeys(("env", "dracut", "rpm-ostree", "grub2-mkconfig"), lambda *_: Answer(0, "")))
    host.programs["lsinitrd"] = lambda _host, argv: Answer(0, "" if "--file" in argv else "drm/nouveau.ko.xz\n")
    return host


@EACH_UNIT
def test_an_image_gets_the_initramfs_that_bootc_boots(host, unit, settings):
    build_image(host, unit, settings)
    [command] = [call for call in host.calls if "dracut --force" in call]
    assert f"/usr/lib/modules/{host.release}/initramfs.img {host.release} --no-hostonly" in command
    [name] = host.names("/etc/modprobe.d")
    assert f"/etc/modprobe.d/{name}" in host.text(f"/etc/dracut.conf.d/{name}")


def test_an_image_gets_and_loses_its_arguments(host):
    build_image(host, ARGUMENTS, WANTED)
    assert toml.parse(host.text(KARGS), KARGS) == {"kargs": WANTED["arguments"]}
    assert not build_image(host, ARGUMENTS, WANTED).changed
    build_image(host, ARGUMENTS, None)
    assert host.text(KARGS) is None


def test_a_host_without_ostree_needs_the_arguments_in_its_image(host):
    host.put("/proc/cmdline", "BOOT_IMAGE=/vmlinuz composefs=7e11ac\n")
    assert "target: image" in converge_unit(ARGUMENTS, host, WANTED).failure.message
    build_image(host, ARGUMENTS, WANTED)
    host.put("/proc/cmdline", "BOOT_IMAGE=/vmlinuz composefs=8b7df1 numa_balancing=disable tsc=reliable\n")
    assert converge_unit(ARGUMENTS, host, WANTED).state == "converged"


@EACH_UNIT
def test_a_host_stays_upgradable_until_the_site_chooses_rpm_ostree(host, unit, settings):
    host.put("/run/ostree-booted", "")
    for check in (True, False, False):
        [wait] = converge_unit(unit, host, settings, check=check).pending
        assert "rpm-ostree initramfs-etc --track=/etc/modprobe.d/bcd" in wait.message
    assert "initramfs-etc" not in " ".join(host.calls)
    as_bootc(host, is_modified=True)
    assert converge_unit(unit, host, settings).state == "converged"
    assert "initramfs-etc" in " ".join(host.calls)


def test_withdrawing_the_setting_ends_the_wait(host):
    assert converge_unit(MODULES, host, BLACKLIST).pending
    removed = converge_unit(MODULES, host, None)
    assert not removed.pending
    assert removed.failure is None


def test_coreos_keeps_using_rpm_ostree(host):
    host.put("/run/ostree-booted", "")
    host.put("/etc/os-release", "ID=fedora\nVARIANT_ID=coreos\n")
    assert converge_unit(MODULES, host, BLACKLIST).state == "converged"


def test_a_failed_status_is_reported(host):
    host.programs["bootc"] = lambda *_: Answer(1, "", "error")
    assert "printed no status" in converge_unit(MODULES, host, BLACKLIST).failure.message


def test_a_capture_keeps_the_status_without_the_registry(host):
    kept, _errors = reduce_output(STATUS, host.ask(STATUS).out, "", Placeholders())
    assert is_updated_by_bootc(Answer(0, kept))
    assert "registry" not in kept
