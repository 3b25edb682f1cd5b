# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which value takes effect if a kernel command line has several for one setting.

The rules are those of the kernel's parsers: iommu_setup, intel_iommu_setup, parse_amd_iommu_options, pci_setup,
housekeeping_setup, and those of mm/hugetlb.c. An unknown name is assumed to take its last value, as most do.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress

from . import cpulist
from .cmdline import Group, groups, key, name, unquoted, words

# Every value of these takes effect, in the kernel, the initramfs or systemd.
REPEATABLE = re.compile(
    r"console|memmap|cgroup_(en|dis)able|acpi_osi|video|tsc|efi|initcall_blacklist|(.*\.)?dyndbg|modprobe\.blacklist"
    r"|ip|ifname|bond|bridge|team|vlan|nameserver|netroot|rd\.(route|driver\..*|lvm\.(lv|vg)|(md|dm)\.uuid)"
    r"|(rd\.)?(luks\.(uuid|name|key|data|options)|modules_load|systemd\.(mask|wants|setenv))"
)
# Only one value of these takes effect, so removing another is safe.
SINGLE_VALUED = (
    r"mitigations|crashkernel|numa_balancing|clocksource|transparent_hugepage|(default_)?hugepagesz?|isolcpus|nohz_full"
    r"|rcu_nocbs|audit|selinux|enforcing|apparmor|loglevel|panic|preempt|pcie_aspm|skew_tick|swapaccount|biosdevname"
    r"|init_on_(alloc|free)|net\.ifnames|ipv6\.disable|(intel_idle|processor)\.max_cstate|nvidia_drm\.modeset"
    r"|iommu\.(passthrough|strict)|nvme_core\.io_timeout|systemd\.unified_cgroup_hierarchy"
)
CPU_LISTS = ("isolcpus", "nohz_full", "rcu_nocbs")
FIRST_COUNTS = ("isolcpus", "nohz_full", "default_hugepagesz", "hugepages")
OPTION_LISTS = ("pci", "iommu", "intel_iommu", "amd_iommu")  # each option is a setting of its own
SWITCHES = {
    "iommu=pt": ("iommu.passthrough", "1"),
    "iommu=nopt": ("iommu.passthrough", "0"),
    "intel_iommu=on": ("intel_iommu", "on"),
    "intel_iommu=off": ("intel_iommu", "off"),
    "pci=realloc": ("pci=realloc", "on"),
}
# The settings that defeat a setting and its value from any position.
VETOES = {("intel_iommu", "on"): ("iommu=off",), ("amd_iommu=on", ""): ("iommu=off", "amd_iommu=off")}


def settings_of(group: Group) -> dict[str, str]:
    """Return the values that a group gives, by setting."""
    setting = key(group)
    value = unquoted(group[-1]).partition("=")[2]
    if setting in OPTION_LISTS:
        return dict(_option_setting(setting, option) for option in value.split(","))
    if setting == "console":
        return {f"console={value.partition(',')[0]}": value}
    if REPEATABLE.fullmatch(setting):
        return {f"{setting}={value}": ""}
    if setting == "crashkernel" and value.endswith((",high", ",low", ",cma")):
        return {f"crashkernel,{value.rpartition(',')[2]}": value}
    if setting in CPU_LISTS:
        with suppress(ValueError):
            value = cpulist.render(cpulist.parse(re.sub(r"[a-z_]+,", "", value)))  # the flags of isolcpus add up
    return {setting: value}


def _option_setting(argument: str, option: str) -> tuple[str, str]:
    option_name, _equals, value = option.partition("=")
    return SWITCHES.get(f"{argument}={option}", (f"{argument}={option_name}", value))


def is_single_valued(group: Group) -> bool:
    """Return whether the group is known to set nothing but one setting that takes one value."""
    if key(group) in OPTION_LISTS:
        return "," not in group[-1]
    return bool(re.fullmatch(SINGLE_VALUED, name(group[-1])))


def _effective(parts: Iterable[Group]) -> dict[str, tuple[str, Group]]:
    """Return each setting's effective value, with the group that gives it."""
    result: dict[str, tuple[str, Group]] = {}
    for group in parts:
        for setting, value in settings_of(group).items():
            if setting not in result or name(group[-1]) not in FIRST_COUNTS:
                result[setting] = (value, group)
    return result


def overridden_groups(line: str, wanted: Iterable[Group]) -> dict[Group, Group]:
    """Return the wanted groups for which another value on the line takes effect, each with that value's group."""
    actual = _effective(groups(words(line.partition(" -- ")[0])))
    overridden = {}
    for setting, (value, group) in _effective(wanted).items():
        if setting in actual and actual[setting][0] != value and key(group) != "console":
            overridden[group] = actual[setting][1]
        for veto in VETOES.get((setting, value), ()):
            if veto in actual:
                overridden[group] = actual[veto][1]
    return overridden


def conflicting_groups(lines: Iterable[str], wanted: tuple[Group, ...], stale: tuple[Group, ...]) -> tuple[Group, ...]:
    """Return the lines' groups that contradict a wanted one and are safe to remove, except the stale ones."""
    present = dict.fromkeys(group for line in lines for group in groups(words(line)))
    others = (group for group in present if group not in wanted and group not in stale)
    return tuple(group for group in others if is_single_valued(group) and overridden_groups(" ".join(group), wanted))
