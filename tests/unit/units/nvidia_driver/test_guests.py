# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver in LXC guests and in virtual machines."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import fabric, pci
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, OLD, UNIT, bare, converge_driver, running

README = {"branch": "auto", "repository": "vendor", "hold": True}
LIBRARIES = ("libnvidia-compute-580-server", "nvidia-utils-580-server")


def into_lxc(host):
    """The guest sees the hypervisor's /proc and /sys, and has no kernel's files or tools."""
    host.put("/run/systemd/container", "lxc\n")
    host.module_files.clear()
    for path in [path for path in host.files if path.startswith(("/lib/modules/", "/boot/"))]:
        del host.files[path]
    for program in ("modinfo", "modprobe"):
        del host.programs[program]
    host.calls.clear()
    return host


def lxc_guest(gpus=("2330",)):
    host = into_lxc(running(NEW, "-open", gpus))
    host.packages = dict.fromkeys(LIBRARIES, f"{NEW}-0ubuntu0.24.04.1")
    return host


def changes(host):
    return [call for call in host.calls if "/var/lib/bcd-hostconfig/" not in call]


def hide_nodes(host, *nodes):
    host.makes_nodes = False
    for node in nodes:
        del host.files[f"/dev/{node}"]


@pytest.mark.parametrize("settings", [README, {"branch": "580"}, {"version": NEW}, {**README, "packager": "nvidia"}])
def test_an_lxc_guest_only_gets_its_libraries_locked(settings):
    host = lxc_guest()
    assert promises.check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    assert changes(host) == [f"apt-mark hold {' '.join(LIBRARIES)}"]
    promises.second_pass_is_quiet(UNIT, host, settings)
    assert check_next_boot(host).problems == {}

    assert converge_driver(host, {"branch": "auto", "hold": False}).state == "converged"
    assert not host.held


def test_an_lxc_guest_with_the_libraries_of_a_run_file_passes():
    host = lxc_guest()
    host.packages = {}
    host.put("/usr/bin/nvidia-uninstall", "")
    assert converge_driver(host, README).state == "converged"
    assert changes(host) == []


def test_an_lxc_guest_cannot_have_another_branch():
    host = lxc_guest()
    failure = converge_driver(host, {"branch": "550"}).failure
    assert failure.reason == "Refused"
    assert "kernel module is the hypervisor's. Change it there" in failure.message
    assert changes(host) == []


def test_an_lxc_guest_waits_for_the_libraries_of_the_hypervisors_new_driver():
    host = lxc_guest()
    converge_driver(host, README)
    host.running = f"{OLD} open"
    host.show()
    [wait] = converge_driver(host, README).pending
    assert f"driver {OLD}, but its libraries are {NEW}" in wait.message
    assert wait.in_spec == "failed"
    assert f"apt-mark unhold {' '.join(LIBRARIES)}" in wait.message


def test_an_lxc_guest_waits_for_the_hypervisor_to_load_the_driver():
    host = into_lxc(bare())
    host.put("/dev/nvidiactl", "")  # LXC's mount point for a node that is missing
    [wait] = converge_driver(host, README).pending
    assert "It is not loaded" in wait.message
    assert wait.in_spec == "progressing"
    assert changes(host) == []


def test_an_lxc_guest_has_only_the_gpus_that_it_was_given():
    host = lxc_guest(("2330", "1db4"))
    first, _second = pci.gpus(host)
    host.put("/proc/driver/nvidia-nvswitch/devices/0000:05:00.0/information", "")
    hide_nodes(host, "nvidia1")
    assert pci.gpus(host) == (first,)
    assert not fabric.read_board(host).is_switched
    assert converge_driver(host, README).state == "converged"


def test_an_lxc_guest_that_was_given_no_gpu_is_skipped():
    host = lxc_guest()
    hide_nodes(host, "nvidiactl", "nvidia0")
    outcome = converge_driver(host, README)
    assert outcome.state == "converged"
    assert "Skipped the driver" in " ".join(outcome.notes)
    assert changes(host) == []


# The capabilities, by offset, of the two devices in gpu-feature-discovery's internal/vgpu/pciutil.go.
VGPU = {0x34: "d0", 0xD0: "09681b56460016", 0x68: "050081"}
PASSED_THROUGH = {0x34: "60", 0x60: "016803", 0x68: "057881", 0x78: "10b402", 0xB4: "0900140100"}
LOOP = {0x34: "60", 0x60: "016003"}


def with_capabilities(host, capabilities):
    config = bytearray(256)
    config[0x06] = 0x10
    for offset, digits in capabilities.items():
        config[offset : offset + len(digits) // 2] = bytes.fromhex(digits)
    [gpu] = pci.gpus(host)
    host.put(f"/sys/bus/pci/devices/{gpu.address}/config", config.decode("latin-1"))
    return host


@pytest.mark.parametrize("settings", [README, {"branch": "580"}])
def test_a_bare_vgpu_guest_is_refused_before_any_change(settings):
    host = with_capabilities(bare(), VGPU)
    outcome = converge_driver(host, settings)
    assert outcome.failure.reason == "Refused"
    assert "is a vGPU, which the datacenter driver cannot run. Install the guest driver" in outcome.failure.message
    assert not outcome.steps


@pytest.mark.parametrize("capabilities", [PASSED_THROUGH, LOOP])
def test_a_guest_with_a_whole_gpu_gets_the_driver(capabilities):
    host = with_capabilities(bare(), capabilities)
    assert converge_driver(host, README).state == "converged"
    assert host.running.startswith("580.")


def test_a_vgpu_guest_keeps_its_guest_driver():
    host = with_capabilities(running(NEW, "-open"), VGPU)
    host.packages = {"nvidia-linux-grid-580": NEW}
    assert converge_driver(host, {"branch": "auto", "hold": True}).state == "converged"
    assert host.packages == {"nvidia-linux-grid-580": NEW}
