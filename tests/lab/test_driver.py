# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The NVIDIA driver on a real kernel: installed and loaded from the helper's sandbox, replaced, and kept while in use.

The modules do nothing, but loading them, their reference counts and what udev does with them are the kernel's own.
"""

from __future__ import annotations

import json
import re

import pytest

from tests.lab.labvm import recipe
from tests.real.container import wait_until
from tests.real.systemd.driver_state import assert_installed, loaded_driver
from tests.real.systemd.host_state import unit_property

FIRST, SECOND, THIRD = recipe.DRIVERS


def device_numbers(guest):
    return dict(line.split() for line in guest.run("stat -c '%n %Hr:%Lr' /dev/nvidia*").stdout.splitlines())


def assert_usable(guest, driver):
    assert_installed(guest, driver)
    assert loaded_driver(guest) == driver
    uvm = re.search(r"(\d+) nvidia-uvm", guest.read("/proc/devices"))[1]
    nodes = device_numbers(guest)
    assert (
        nodes.items() >= {"/dev/nvidiactl": "195:255", "/dev/nvidia0": "195:0", "/dev/nvidia-uvm": f"{uvm}:0"}.items()
    )
    # runc needs these links to keep a container's access when systemd reloads.
    links = guest.run("readlink", "-e", *(f"/dev/char/{number}" for number in nodes.values()))
    assert links.stdout.split() == list(nodes)
    assert unit_property(guest, "nvidia-persistenced", "ActiveState") == "active"


def requested_driver(section):
    """The tests that replace the driver run only in the matrix."""
    return THIRD if "version" in section["nvidia-driver"] else FIRST


def test_the_helper_installs_and_loads_the_driver(guest, converged):
    assert_usable(guest, FIRST)
    assert "etc/modprobe.d/bcd-nouveau.conf" in guest.run("lsinitramfs /boot/initrd.img-$(uname -r)").stdout.split()
    assert "host.section for uid" in guest.run("journalctl --output=cat --unit=bcd-helper").stdout
    assert unit_property(guest, "bcd-helper", "SystemCallArchitectures") == "native"  # the sandbox is in force


@pytest.mark.matrix
def test_an_idle_driver_is_replaced_without_a_reboot(guest, bcd, section, converged):
    """Other modules depend on it and persistenced has it open. All of them must be back afterwards."""
    guest.run("modprobe nvidia-drm")
    section["nvidia-driver"] = {"version": SECOND.version, "open": False}
    run = bcd.converge(section)
    assert "nvidia-driver" not in run.pending
    assert_usable(guest, SECOND)
    assert guest.read("/sys/module/nvidia_drm/version").strip() == SECOND.version
    mounts = json.loads(guest.read("/etc/cdi/nvidia.json"))["containerEdits"]["mounts"]
    assert any(mount["hostPath"].endswith(f"libnvidia-ml.so.{SECOND.version}") for mount in mounts)
    assert run.steps.keys() == {"nvidia-driver", "container-toolkit"}  # the units that wait for the reboot are quiet


@pytest.mark.matrix
def test_a_driver_in_use_stays_loaded_and_its_user_is_named(guest, bcd, section, converged):
    guest.run("systemd-run", "--unit=job", recipe.JOB, "/dev/nvidia0")
    pid = unit_property(guest, "job", "MainPID")
    wait_until(lambda: "/dev/nvidia0" in guest.run(f"ls -l /proc/{pid}/fd").stdout, "the job to open the GPU")
    section["nvidia-driver"] = {"version": THIRD.version, "open": True}
    run = bcd.converge(section)
    assert f"{pid} (job)" in run.pending["nvidia-driver"]["RebootRequired"]
    assert_installed(guest, THIRD)
    assert loaded_driver(guest) == SECOND
    assert unit_property(guest, "job", "MainPID") == pid
    guest.run("systemctl stop job")


def test_the_boot_loads_the_new_driver_and_not_nouveau(guest, section, rebooted):
    assert loaded_driver(guest) == requested_driver(section)
    assert not guest.exists("/sys/module/nouveau")


def test_udev_links_the_device_nodes_after_a_boot(guest, section, rebooted):
    guest.run("nvidia-modprobe -c 0 -u; udevadm settle")  # what the first CUDA program does
    assert_usable(guest, requested_driver(section))
