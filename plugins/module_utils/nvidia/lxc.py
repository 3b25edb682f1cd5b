# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize an LXC guest. Its /proc and /sys show the hypervisor's driver and all of its GPUs."""

from __future__ import annotations

from ..engine.host import Host

CONTAINER_MANAGER = "/run/systemd/container"  # "lxc" under LXC, Proxmox, LXD and Incus, or "lxc-libvirt"
CONTROL_NODE = "/dev/nvidiactl"


def is_lxc_guest(host: Host) -> bool:
    return (host.read(CONTAINER_MANAGER) or "").startswith("lxc")


def is_guest_without_gpu(host: Host) -> bool:
    """Return whether this is an LXC guest that was given none of the driver's device nodes."""
    return is_lxc_guest(host) and not host.exists(CONTROL_NODE)
