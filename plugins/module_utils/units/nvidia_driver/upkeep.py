# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep nouveau blacklisted and the device nodes present."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_file
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.step import run
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.device_nodes import (
    CONTROL,
    CONTROL_MINOR,
    GPU_NAMES,
    MODESET,
    MODESET_MINOR,
    UVM_NAME,
    UVM_NODES,
    major_of,
)
from ...system.kernel import initramfs
from ...system.kernel.initramfs import Initramfs

BLACKLIST = "/etc/modprobe.d/bcd-nouveau.conf"
# The in-tree drivers for these GPUs. A GPU is bound either to one of them or to NVIDIA's driver.
IN_TREE_DRIVERS = ("nouveau", "nova_core")
PERSISTENCED = "nvidia-persistenced"
DRIVER_GROUP = "driver"
NODES_GROUP = "device nodes"
UVM = "nvidia_uvm"  # the unified memory module, which CUDA needs


class InTreeDrivers(NamedTuple):
    """The blacklist file, the in-tree drivers that are loaded, and the initramfs."""

    file: File | None
    loaded: tuple[str, ...]
    initramfs: Initramfs


class Node(NamedTuple):
    """A device node that the driver's programs need."""

    path: str
    major: int
    minor: int


class Permissions(NamedTuple):
    """The mode and owner of the device nodes, from the driver's parameters."""

    mode: int = 0o666
    uid: int = 0
    gid: int = 0


class Nodes(NamedTuple):
    """The missing device nodes, and whether nvidia-modprobe is installed to create them.

    `permissions` is None if the driver leaves the nodes to the host's own rules.
    """

    missing: tuple[Node, ...] = ()
    nvidia_modprobe: bool = False
    permissions: Permissions | None = Permissions()


def render_blacklist() -> str:
    """Return the modprobe.d file. It also disables mode setting in case nouveau is loaded by name."""
    lines = [f"blacklist {name}\n" for name in IN_TREE_DRIVERS]
    return HEADER + "".join(lines) + "options nouveau modeset=0\n"


def plan_blacklist(builder: PlanBuilder, native: InTreeDrivers, history: History) -> bool:
    """Plan the blacklist file. Return whether the initramfs must be rebuilt at the end of the plan."""
    # A new blacklist matters only to an image with one of the drivers, and every later build includes it.
    affects_images = native.file is not None or initramfs.may_load_any(native.initramfs, IN_TREE_DRIVERS, history)
    schedules = (initramfs.FOLLOW_UP,) if affects_images else ()
    wrote = ensure_file(builder, BLACKLIST, render_blacklist(), native.file, schedules=schedules)
    with builder.group(initramfs.FOLLOW_UP):
        was_left_out = initramfs.plan_inclusion(builder, native.initramfs, BLACKLIST, render_blacklist(), history)
    return (wrote and affects_images) or was_left_out or initramfs.FOLLOW_UP in history.follow_ups


def plan_initramfs_rebuild(builder: PlanBuilder, native: InTreeDrivers, history: History) -> None:
    """Rebuild the initramfs, which can load nouveau before the root filesystem's blacklist is read."""
    initramfs.plan_rebuild(builder, native.initramfs, BLACKLIST, render_blacklist(), history)


def parse_permissions(params: dict[str, str]) -> Permissions | None:
    """Parse the decimal DeviceFileMode, UID and GID of /proc/driver/nvidia/params. Return None for ModifyDeviceFiles
    0.
    """
    numbers = {key: int(value) for key, value in params.items() if value.isdigit()}
    if numbers.get("ModifyDeviceFiles") == 0:
        return None
    return Permissions(
        numbers.get("DeviceFileMode", 0o666), numbers.get("DeviceFileUID", 0), numbers.get("DeviceFileGID", 0)
    )


def plan_device_nodes(builder: PlanBuilder, nodes: Nodes) -> None:
    """Create the missing nodes, with nvidia-modprobe if it is installed."""
    if nodes.missing and nodes.permissions is None:
        paths = ", ".join(node.path for node in nodes.missing)
        builder.wait(
            "NotReady",
            f"{UNIT}: Missing device nodes: {paths}. With NVreg_ModifyDeviceFiles=0 the host must create them, for "
            "example with a udev rule.",
            in_spec="failed",
        )
    planned: set[tuple[str, ...]] = set()
    for node in nodes.missing if nodes.permissions else ():
        mode, uid, gid = nodes.permissions or Permissions()
        by_mknod = ("mknod", "-m", f"{mode:04o}", node.path, "c", str(node.major), str(node.minor))
        argv = _nvidia_modprobe_command(node) if nodes.nvidia_modprobe else by_mknod
        if argv not in planned:
            planned.add(argv)
            builder.add(run(argv, f"Create device node {node.path}"))
        if not nodes.nvidia_modprobe and (uid or gid):
            builder.add(run(("chown", f"{uid}:{gid}", node.path), f"Set the owner of {node.path} to {uid}:{gid}"))


def _nvidia_modprobe_command(node: Node) -> tuple[str, ...]:
    if node.path == MODESET:  # -c would name it /dev/nvidia254
        return ("nvidia-modprobe", "-m")
    if node.path in dict(UVM_NODES):
        return ("nvidia-modprobe", "-u", "-c", "0")
    return ("nvidia-modprobe", "-c", str(node.minor))


def required_nodes(majors: dict[str, int], minors: tuple[int, ...], modeset: bool = False) -> tuple[Node, ...]:
    """Return the nodes that a loaded driver needs: the control node, one per GPU, and those of unified memory.

    With `modeset`, nvidia_modeset is loaded and needs its node too.
    """
    nodes = []
    major = major_of(majors, GPU_NAMES)
    if major is not None:
        nodes = [Node(CONTROL, major, CONTROL_MINOR), *(Node(f"/dev/nvidia{minor}", major, minor) for minor in minors)]
        nodes += [Node(MODESET, major, MODESET_MINOR)] if modeset else []
    if UVM_NAME in majors:
        nodes += [Node(path, majors[UVM_NAME], minor) for path, minor in UVM_NODES]
    return tuple(nodes)
