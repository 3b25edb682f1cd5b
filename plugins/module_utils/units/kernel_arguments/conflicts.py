# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuse the arguments that contradict another applied unit, or that change the meaning of the site's."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from ...engine.plan import History
from ...engine.unit_names import CPU, HUGEPAGES, IOMMU, KERNEL_MODULES, NVIDIA_DRIVER, SYSCTL, VFIO
from ...engine.unit_names import KERNEL_ARGUMENTS as UNIT
from ...errors import Refused
from ...formats.cmdline import PAGE_ARGUMENTS, groups, name, words

# Patterns for a whole argument, with _ for -.
IOMMU_OFF = r"(intel_|amd_)?iommu=(.*,)?off(,.*)?"
GPU_ON_VFIO = r"vfio_pci\.ids=(.*,)?10[dD][eE]:.*"
BLACKLISTS = r"((modprobe|rd\.driver)\.blacklist|module_blacklist)=(.*,)?{}(,.*)?"
LOADS = r"(rd\.)?modules_load=(.*,)?{}(,.*)?"
BY_UNIT = {
    IOMMU: (IOMMU_OFF,),
    VFIO: (IOMMU_OFF, GPU_ON_VFIO, BLACKLISTS.format("vfio(_pci)?")),
    NVIDIA_DRIVER: (BLACKLISTS.format("nvidia(_uvm)?"),),
}


def refuse_conflicts(wanted: tuple[str, ...], history: History) -> None:
    """Raise Refused if an argument contradicts a unit that is applied, or that follows in this pass."""
    following: dict[str, Any] = {unit: {} for unit in (VFIO, NVIDIA_DRIVER) if unit in history.given.units}
    for unit, settings in {**following, **history.applied}.items():
        patterns = _contradictions(unit, settings)
        for argument in wanted:
            if any(re.fullmatch(pattern, argument.replace("-", "_")) for pattern in patterns):
                raise Refused(
                    f"{UNIT}: {argument} conflicts with the unit {unit} on this host. Remove the argument, or change "
                    "or remove that unit."
                )


def _contradictions(unit: str, settings: Mapping[str, Any]) -> list[str]:
    """Return the patterns of the arguments that contradict a unit's wire settings."""
    patterns = list(BY_UNIT.get(unit, ()))
    if unit == IOMMU and settings.get("passthrough", True):
        patterns.append(r"iommu=(.*,)?nopt(,.*)?|iommu\.passthrough=0")
    if unit == CPU and settings.get("isolate"):
        patterns.append(r"(isolcpus|nohz_full|rcu_nocbs)(=.*)?")
    if unit == CPU and settings.get("governor"):
        patterns.append(rf"cpufreq\.default_governor=(?!{_literal(settings['governor'])}$).*")
    if unit == HUGEPAGES and any(setting.startswith("pages") for setting in settings):
        patterns.append(r"hugepages(z)?=.*")
    if unit == HUGEPAGES and settings.get("transparent"):
        patterns.append(rf"transparent_hugepage=(?!{_literal(settings['transparent'])}$).*")
    if unit == SYSCTL and any(setting.endswith("nr_hugepages") for setting in settings):
        patterns.append(r"default_hugepagesz=(?!2M$).*")  # the sysctl counts pages of the default size
    if unit == KERNEL_MODULES:
        patterns += [BLACKLISTS.format(_literal(module)) for module in settings.get("load") or ()]
        patterns += [LOADS.format(_literal(module)) for module in settings.get("blacklist") or ()]
    return patterns


def _literal(text: str) -> str:
    return re.escape(text.replace("-", "_"))


def refuse_unpaired_pages(line: str, owned: tuple[str, ...], wanted: tuple[str, ...]) -> None:
    """Raise Refused if a page count would take its size from another's argument, such as 1 GiB in place of 2 MiB."""
    own = [group for group in groups(wanted) if name(group[0]) in PAGE_ARGUMENTS]
    present = [group for group in groups(words(line)) if name(group[0]) in PAGE_ARGUMENTS]
    others = [group for group in present if group not in (*own, *groups(owned))]
    if not others or set(own) <= set(present):
        return
    for group in (*others, *own):
        if len(group) == 1 and name(group[0]) != "default_hugepagesz":
            raise Refused(
                f"{UNIT}: The boot loader has huge page arguments of its own, and the new ones could change the "
                f"meaning of {group[0]}. Write it as a pair, such as hugepagesz=2M hugepages=512."
            )
