# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names of the units, as written in a section, and the order in which they are applied."""

from __future__ import annotations

from collections.abc import Iterable

KERNEL_MODULES = "kernel-modules"
SYSCTL = "sysctl"
HUGEPAGES = "hugepages"
CPU = "cpu"
IOMMU = "iommu"
KERNEL_ARGUMENTS = "kernel-arguments"
VFIO = "vfio"
NVIDIA_DRIVER = "nvidia-driver"
FABRIC_MANAGER = "fabric-manager"
GPU_SETTINGS = "gpu-settings"
MIG_LAYOUT = "mig-layout"
GPU_SHARING = "gpu-sharing"
CONTAINER_TOOLKIT = "container-toolkit"
K8S_JOIN = "k8s-join"

# A unit may depend on earlier ones: kernel modules provide the parameters that sysctl sets, memory and CPUs are set up
# before their users, the driver precedes the other GPU units, and only a finished host joins a cluster.
# A unit's folder and its module have its name, with underscores for hyphens.
ORDER = (
    KERNEL_MODULES,
    SYSCTL,
    HUGEPAGES,
    CPU,
    IOMMU,
    KERNEL_ARGUMENTS,
    VFIO,
    NVIDIA_DRIVER,
    FABRIC_MANAGER,
    GPU_SETTINGS,
    MIG_LAYOUT,
    GPU_SHARING,
    CONTAINER_TOOLKIT,
    K8S_JOIN,
)
# The units that build on each unit. It serves where no probe can tell, as in check mode: see converge/applied.py.
GPU_UNITS = (FABRIC_MANAGER, GPU_SETTINGS, MIG_LAYOUT, GPU_SHARING, CONTAINER_TOOLKIT)
DEPENDENTS = {
    KERNEL_MODULES: (SYSCTL,),
    NVIDIA_DRIVER: (KERNEL_MODULES, *GPU_UNITS),
    MIG_LAYOUT: (GPU_SHARING, CONTAINER_TOOLKIT),
}
WITH_BOOT_ARGUMENTS = (KERNEL_ARGUMENTS, IOMMU, HUGEPAGES, CPU)
WITH_SHARED_STEP = (KERNEL_MODULES, NVIDIA_DRIVER)  # the rebuild of the initramfs


def restorable(units: Iterable[str]) -> list[str]:
    """Return those that may be applied again unasked. The others could undo an update, or join a cluster."""
    return in_order(set(units) - {NVIDIA_DRIVER, K8S_JOIN})


def dependents_of(changed: Iterable[str], units: Iterable[str]) -> list[str]:
    """Return those of `units` that build on one of the `changed` ones."""
    dependents = {unit for name in changed for unit in DEPENDENTS.get(name, ())}
    return in_order(dependents.intersection(units))


def in_order(units: Iterable[str]) -> list[str]:
    """Sort unit names by ORDER. Unknown names come last."""
    return sorted(units, key=_place)


def _place(unit: str) -> tuple[int, str]:
    return (ORDER.index(unit) if unit in ORDER else len(ORDER), unit)


def named(unit: str, text: str) -> str:
    """Prefix a message with the unit's name, unless it already has that prefix."""
    return text if text.startswith(unit + ": ") else f"{unit}: {text}"


def unnamed(unit: str, text: str) -> str:
    """Remove the unit's name from the start of a message."""
    return text.removeprefix(unit + ": ")
