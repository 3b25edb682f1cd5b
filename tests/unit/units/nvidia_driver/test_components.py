# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The parts of the driver that a host gets without asking. tests/real/packages repeats two cases with real apt."""

from __future__ import annotations

import pytest

from tests.unit.fakes.driver_archives import R580, R580_UPDATE
from tests.unit.fakes.driver_hosts import converge_driver
from tests.unit.units.nvidia_driver import test_successors
from tests.unit.units.nvidia_driver.test_successors import HEADLESS, NVIDIAS, converge, refusal

site = test_successors.site
BUS = "/sys/bus/pci/devices"
EXAMPLE = {"branch": "580", "hold": True}
X_DRIVER = "xserver-xorg-video-nvidia-580-server"
GPGPU = (("linux-modules-nvidia-580-open-generic", "nvidia-headless-no-dkms-580-open"),)  # as ubuntu-drivers installs


def add_desktop(host, monitor="connected", console="", target="graphical", manager="/lib/systemd/system/gdm3.service"):
    """`console` is the vendor of another device that the firmware has chosen. Without `monitor`, there is no KMS."""
    gpu = next(f"{BUS}/{name}" for name in host.names(BUS) if "10de" in host.text(f"{BUS}/{name}/vendor"))
    host.put(f"{gpu}/boot_vga", "0\n" if console else "1\n")
    if console:
        host.put(f"{BUS}/0000:ee:00.0/vendor", f"{console}\n")
        host.put(f"{BUS}/0000:ee:00.0/boot_vga", "1\n")
    if monitor:
        host.put(f"{gpu}/drm/card1/card1-DP-1/status", f"{monitor}\n")
    if manager:
        host.links["/etc/systemd/system/display-manager.service"] = manager
    host.links["/etc/systemd/system/default.target"] = f"/lib/systemd/system/{target}.target"
    return host


@pytest.mark.slow
@pytest.mark.parametrize("desktop", [{}, {"monitor": ""}, {"console": "0x8086"}], ids=["kms", "no kms", "hybrid"])
def test_a_desktop_gets_the_x_driver(site, desktop):
    host = add_desktop(site(()), **desktop)
    assert X_DRIVER in str(converge_driver(host, EXAMPLE, check=True).steps)
    converge(host, EXAMPLE)
    assert {X_DRIVER, "libnvidia-gl-580-server"} <= host.packages.keys()


@pytest.mark.slow
@pytest.mark.parametrize("components", [[], ["video"]])
def test_components_overrides_the_default(site, components):
    host = add_desktop(site(()))
    converge(host, {**EXAMPLE, "components": components})
    assert X_DRIVER not in host.packages

    converge(host, EXAMPLE)
    assert X_DRIVER in host.packages


@pytest.mark.parametrize(
    "server",
    [
        {"manager": ""},
        {"manager": "/dev/null"},
        {"target": "multi-user"},
        {"monitor": "disconnected"},
        {"monitor": ""},
        {"console": "0x1a03"},
        {"console": "0x102b", "monitor": ""},
    ],
    ids=str,
)
def test_a_converged_server_stays_as_it_is(site, server):
    host = site(HEADLESS)
    converge(host, EXAMPLE)
    assert not converge(add_desktop(host, **server), EXAMPLE).changed


@pytest.mark.slow
def test_a_superseded_x_driver_is_a_warning_whose_advice_works(site):
    host = site((), f"xorg.*={R580}")
    converge(host, {"version": R580})
    assert "Instead of branch, set version" in converge(add_desktop(host), EXAMPLE).warnings[0]
    converge(host, {"version": R580_UPDATE})
    assert X_DRIVER in host.packages


def test_a_driver_without_nvidia_smi_is_completed_under_a_job(site):
    host = site(GPGPU, NVIDIAS)
    before = dict(host.packages)
    host.open_nodes(4242, "python3", "/dev/nvidia0")
    converge(host, {"branch": "580"})
    assert host.packages == {**before, "nvidia-utils-580": before["libnvidia-compute-580"]}


def test_a_superseded_nvidia_smi_is_refused_and_the_advice_works(site):
    host = site((("nvidia-headless-580-server-open",),), f"nvidia-utils.*={R580_UPDATE}")
    assert refusal(host, EXAMPLE).endswith("Instead of branch, set version to a driver that the repositories offer.")
    converge(host, {"version": R580})
    assert "nvidia-utils-580-server" in host.packages
