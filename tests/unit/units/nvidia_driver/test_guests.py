# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver in LXC guests and in virtual machines."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import fabric, pci
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from tests.unit.fakes import promises
from tests.unit.fakes.driver_archives import R595
from tests.unit.fakes.driver_hosts import NEW, OLD, UNIT, bare, converge_driver, running
from tests.unit.fakes.fake_host import Killed
from tests.unit.units.nvidia_driver import test_successors
from tests.unit.units.nvidia_driver.test_source import MIRROR, StockHost
from tests.unit.units.nvidia_driver.test_successors import HEADLESS, NVIDIAS, converge

site = test_successors.site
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
    for branch in ("550", "580"):
        host.repo[f"libnvidia-compute-{branch}-server"] = host.repo[f"nvidia-utils-{branch}-server"]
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


def new_guest():
    host = lxc_guest()
    host.packages = {}
    for path in [path for path in (*host.files, *host.links) if "libnvidia-ml" in path]:
        host.files.pop(path, None)
        host.links.pop(path, None)
    return host


def load_in_hypervisor(host, version):
    host.running = f"{version} open"
    host.show()


@pytest.mark.parametrize("settings", [README, {"branch": "580"}, {"version": NEW}])
def test_a_new_lxc_guest_gets_the_libraries_of_the_hypervisors_version(settings):
    host = new_guest()
    assert promises.check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    assert host.packages == dict.fromkeys(LIBRARIES, f"{NEW}-0ubuntu0.24.04.1")  # although the source has a newer one
    assert host.held == set(LIBRARIES)
    promises.second_pass_is_quiet(UNIT, host, settings)


def test_an_lxc_guest_gets_no_libraries_that_would_bring_a_module(site):
    host = into_lxc(site((("nvidia-driver-580-open",),), NVIDIAS))
    before = dict(host.packages)
    load_in_hypervisor(host, R595)
    [wait] = converge_driver(host, {"branch": "auto"}).pending
    assert "would bring a kernel module" in wait.message
    assert host.packages == before

    host.apt.set_up([["nvidia-driver-580-open-"]])
    assert converge_driver(host, {"branch": "auto"}).state == "converged"
    assert host.packages["libnvidia-compute-595"].startswith(R595)


@pytest.mark.slow
def test_an_lxc_guest_finishes_a_killed_change_of_its_libraries(site):
    host = into_lxc(site(HEADLESS, NVIDIAS))
    host.apt.set_up([["nvidia-headless-580-server-open-"]])
    converge_driver(host, {"branch": "auto"})
    load_in_hypervisor(host, R595)
    host.apt.dies = True
    with pytest.raises(Killed):
        converge_driver(host, {"branch": "auto"})
    converge(host, {"branch": "auto"})
    assert {"libnvidia-compute-595-server", "nvidia-utils-595-server"} <= host.locked()


def test_an_lxc_guest_gets_the_source_that_has_its_libraries():
    host = StockHost()
    host.module_files[host.release] = f"{NEW} open"
    into_lxc(host.load("nvidia", "nvidia_uvm"))
    assert converge_driver(host, {"branch": "auto", "repository": MIRROR}).state == "converged"
    assert host.packages == {"nvidia-driver-cuda": f"{NEW}-1"}


def test_an_lxc_guest_follows_the_hypervisors_new_driver():
    host = lxc_guest()
    converge_driver(host, README)
    load_in_hypervisor(host, OLD)
    assert converge_driver(host, README).state == "converged"
    assert sorted(host.packages) == sorted(host.held) == ["libnvidia-compute-550-server", "nvidia-utils-550-server"]


def test_an_lxc_guest_keeps_its_libraries_if_no_source_has_the_hypervisors():
    host = lxc_guest()
    converge_driver(host, {"branch": "auto"})
    load_in_hypervisor(host, "580.1.02")
    [wait] = converge_driver(host, {"branch": "auto"}).pending
    assert f"driver 580.1.02, but its libraries are {NEW}" in wait.message
    assert "Set repository to a source of 580.1.02" in wait.message
    assert wait.in_spec == "failed"
    assert host.held == set(LIBRARIES)


def test_no_package_is_installed_over_an_lxc_guests_run_file():
    host = lxc_guest()
    host.packages = {}
    host.put("/usr/bin/nvidia-uninstall", "")
    load_in_hypervisor(host, OLD)
    [wait] = converge_driver(host, README).pending
    assert f"Install those of {OLD} with NVIDIA's .run file" in wait.message
    assert changes(host) == []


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
