# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver that cannot be installed or loaded: the run names the cause, and says nothing false about the next boot."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_entry
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.menu import Entry
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.mirror import fetch
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as KERNEL_MODULES
from tests.unit.fakes.driver_hosts import NEWER, OLD, bare, converge_driver, running
from tests.unit.fakes.driver_machine import KERNEL, STAMP
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.whole_host import WholeHost

TO_580 = {"branch": "580", "open": True}
LEFTOVER = "/usr/lib/modprobe.d/blacklist-nvidia.conf"
PVE_KERNEL = "6.17.2-1-pve"
# The output of apt 2.6 for a source that answers 401.
UNAUTHORIZED = (
    "E: Failed to fetch https://enterprise.proxmox.com/debian/pve/dists/trixie/InRelease  401  Unauthorized\n"
    "E: The repository 'https://enterprise.proxmox.com/debian/pve trixie InRelease' is not signed.\n"
)


@pytest.mark.parametrize(
    "line", ["alias nvidia off", "install nvidia /bin/false", "install nvidia /bin/true", "alias nvidia-uvm null"]
)
@pytest.mark.parametrize("make_host", [bare, running])
def test_a_line_that_disables_the_module_is_named_before_anything_changes(make_host, line):
    host = make_host()
    host.put(LEFTOVER, f"blacklist nvidia\n{line}\n")
    before = (dict(host.packages), host.running)
    for check in (True, False):
        [wait] = converge_driver(host, TO_580, check=check).pending
        assert f"{LEFTOVER} has '{line.replace('-', '_')}'" in wait.message
        assert wait.by_site
    assert (host.packages, host.running) == before

    del host.files[LEFTOVER]
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"


def test_a_loaded_driver_waits_only_for_a_module_that_it_lacks():
    host = running()
    settings = {"version": OLD, "open": False}
    host.put(LEFTOVER, "alias nvidia off\nalias nvidia_uvm off\n")
    assert converge_driver(host, settings).state == "converged"
    host.programs["rmmod"](host, ("rmmod", "nvidia_uvm"))
    [wait] = converge_driver(host, settings).pending
    assert "'alias nvidia_uvm off'" in wait.message
    assert "'alias nvidia off'" not in wait.message


def test_bcds_own_blacklist_is_named_as_a_setting():
    host = bare()
    host.put("/etc/modprobe.d/bcd.conf", "blacklist nvidia\ninstall nvidia /bin/false\n")
    assert "Remove nvidia from the blacklist of kernel-modules" in converge_driver(host, TO_580).pending[0].message


@pytest.mark.parametrize(
    "text",
    [
        "blacklist nvidia\nalias nouveau off\n# alias nvidia off\n",
        "alias nvidia nvidia-current\n",
        "install nvidia modprobe -i nvidia-current $CMDLINE_OPTS\ninstall nvidia /bin/false\n",  # kmod runs the first
    ],
)
def test_lines_that_let_modprobe_load_the_module_stop_nothing(text):
    host = bare()
    host.put(LEFTOVER, text)
    assert converge_driver(host, TO_580).state == "converged"


def test_kernel_modules_names_such_an_alias_too():
    host = WholeHost()
    host.put(LEFTOVER, "alias tun off\n")
    [wait] = converge_unit(KERNEL_MODULES, host, {"load": ["tun"]}).pending
    assert f"{LEFTOVER} contains 'alias tun'" in wait.message


def proxmox():
    host = bare("debian")
    host.release = PVE_KERNEL
    host.put("/proc/sys/kernel/osrelease", f"{PVE_KERNEL}\n")
    return host


def test_proxmox_without_a_source_of_its_headers():
    host = proxmox()
    assert "pve-no-subscription" in converge_driver(host, {"branch": "550"}).failure.message
    host.repo[f"proxmox-headers-{PVE_KERNEL}"] = ("6.17.2-1",)
    assert converge_driver(host, {"branch": "550"}).state == "converged"


def test_proxmox_without_a_subscription():
    host = proxmox()
    del host.files[STAMP]
    host.fails["apt-get -q -o DPkg::Lock::Timeout=120 update"] = Answer(100, "", UNAUTHORIZED)
    assert "pve-no-subscription" in converge_driver(host, {"branch": "550"}).failure.message
    with pytest.raises(StepFailed, match="pve-no-subscription"):  # as in a patch
        fetch(host, run(("apt-get", "-q", "-o", "DPkg::Lock::Timeout=120", "update"), "Refresh the package index"))


def test_other_kernels_get_no_advice_for_proxmox():
    host = bare("debian")
    del host.files[f"/lib/modules/{KERNEL}/build/Makefile"], host.repo[f"linux-headers-{KERNEL}"]
    assert "Proxmox" not in converge_driver(host, {"branch": "550"}).failure.message


def next_boot(host):
    return check_entry(host, Entry(f"linux-{KERNEL}"))


def test_a_first_driver_that_is_not_offered_breaks_no_boot():
    host = bare()
    assert converge_driver(host, {"branch": "595"}).failure
    assert next_boot(host).problems == {}


def test_a_first_driver_that_did_not_build_is_no_reason_to_avoid_a_reboot():
    host = bare()
    host.breaks_dkms = True
    assert converge_driver(host, TO_580).failure
    assert next_boot(host).warning.startswith("No NVIDIA driver is loaded, and a reboot will not load one.")


def test_a_reboot_that_would_lose_the_loaded_driver_must_wait():
    host = running()
    host.module_files.clear()
    assert "do not reboot yet" in next_boot(host).warning
