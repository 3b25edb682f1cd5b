# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether an NVIDIA GPU drives the host's desktop, with or without NVIDIA's driver."""

from __future__ import annotations

from ...engine.host import Host
from ...nvidia.chips import PciGpu
from ...nvidia.pci import BUS
from ...system.systemd.model import ADMIN_UNIT_DIR

BMC_VENDORS = ("0x1a03", "0x102b", "0x19e5")  # ASPEED, Matrox and Huawei
FRAMEBUFFER = "/sys/class/graphics/fb0"


def drives_desktop(host: Host, gpus: tuple[PciGpu, ...], *, has_driver: bool) -> bool:
    """Return whether the host boots into a graphical login, and one of the GPUs has its monitor."""
    if host.is_image or not _starts_display_manager(host):
        return False
    console = next((address for address in host.names(BUS) if _read(host, f"{address}/boot_vga") == "1"), "")
    if console and _read(host, f"{console}/vendor") in BMC_VENDORS:
        return False
    outputs = [status for gpu in gpus for status in _output_statuses(host, gpu)]
    if outputs:
        return "connected" in outputs
    # Without mode setting, the kernel lists no outputs. An installed driver changes only on a sign of a screen.
    is_console = any(gpu.address == console for gpu in gpus)
    return is_console and (not has_driver or host.exists(FRAMEBUFFER))


def _starts_display_manager(host: Host) -> bool:
    if host.link(f"{ADMIN_UNIT_DIR}/display-manager.service") in (None, "/dev/null"):
        return False
    target = host.link(f"{ADMIN_UNIT_DIR}/default.target")
    return target is None or target.endswith(("graphical.target", "runlevel5.target"))


def _output_statuses(host: Host, gpu: PciGpu) -> list[str]:
    statuses = []
    for card in host.names(f"{BUS}/{gpu.address}/drm"):
        folder = f"{gpu.address}/drm/{card}"
        outputs = [name for name in host.names(f"{BUS}/{folder}") if name.startswith(f"{card}-")]
        statuses += [_read(host, f"{folder}/{name}/status") for name in outputs]
    return statuses


def _read(host: Host, path: str) -> str:
    return (host.read(f"{BUS}/{path}") or "").strip()
