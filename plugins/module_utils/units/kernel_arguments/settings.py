# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the kernel-arguments unit."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from ...engine.settings import Field, coerce_items, strict
from ...engine.unit_names import CPU, HUGEPAGES, IOMMU, KERNEL_MODULES, SYSCTL, VFIO
from ...engine.unit_names import KERNEL_ARGUMENTS as UNIT
from ...errors import Refused
from ...formats.cmdline import name
from ...formats.coercion import to_text

# The kernel keeps 2,047 characters on x86-64 and Arm, and the loader adds some of its own, such as BOOT_IMAGE=.
MAX_LENGTH = 1900
# Only characters that are plain text to a shell, to sed's replacement and to GRUB, except the semicolon, which
# system/boot quotes. A number by itself is a runlevel.
ARGUMENT = re.compile(r"(?![0-9]+$)[A-Za-z0-9_][A-Za-z0-9_.-]*(?:=[A-Za-z0-9_.,:;=/@%+-]*)?")
# Patterns for the names that gathering leaves to another unit. conflicts.py decides when they are refused.
OWNERS = {
    KERNEL_MODULES: r"(modprobe|rd\.driver)\.blacklist|module_blacklist|(rd\.)?modules_load",
    SYSCTL: r"sysctl\..*",
    HUGEPAGES: r"(default_)?hugepagesz|hugepages|transparent_hugepage",
    CPU: r"isolcpus|nohz_full|rcu_nocbs|cpufreq\.default_governor",
    IOMMU: r"(intel_|amd_)?iommu|iommu\.passthrough",
    VFIO: r"vfio_pci\.ids",
}
# Patterns for the names that are always refused, by reason.
FORBIDDEN = {
    "it selects the root file system or the boot image": (
        r"root|root(fstype|flags)|nfsroot|ro|rw|(no)?initrd|BOOT_IMAGE|boot|ostree"
    ),
    "it replaces or stops the normal boot, so the host may not come back": (
        r"(rd)?init|[sS]|single|(rd\.)?(emergency|rescue|break|systemd\.(unit|run|confirm_spawn))"
    ),
    "it lets a passed-through device reach host memory": r".*\.(enable_unsafe_noiommu_mode|allow_unsafe_interrupts)",
}


def _coerce_arguments(value: Any) -> Any:
    """Split a string at white space only, because values have commas."""
    if isinstance(value, str) and not value.lstrip().startswith("["):
        return to_text(value).split() or value
    return coerce_items(to_text, value)


# The module's option is raw, because Ansible would split a string for a list at its commas.
FIELDS = (Field("arguments", "arguments", (list,), coerce=_coerce_arguments, spec={"type": "raw"}),)


class Settings(NamedTuple):
    """The arguments in order. A name may repeat."""

    arguments: tuple[str, ...]


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused."""
    arguments = strict(UNIT, FIELDS, given).get("arguments", [])
    length = 0
    for index, argument in enumerate(arguments):
        if error := argument_error(argument):
            raise Refused(f"{UNIT}: {error}")
        if argument in arguments[:index] and name(argument) != "hugepages":  # two sizes may have one count
            raise Refused(f"{UNIT}: Duplicate argument {argument}. List it once.")
        length += len(argument) + 1
        if length > MAX_LENGTH:
            raise Refused(f"{UNIT}: The arguments are too long for the kernel: use at most {MAX_LENGTH} characters.")
    return Settings(tuple(arguments))


def argument_error(argument: Any) -> str:
    """Return why the unit never sets this argument, or ""."""
    if not isinstance(argument, str):
        return f"Invalid argument {argument!r}: use a string, such as numa_balancing=disable."
    key = name(argument)
    if re.fullmatch(OWNERS[SYSCTL], key):  # that unit can set them all, and checks which are safe
        return f"{key} belongs to the unit {SYSCTL}. Remove {argument!r}, and use that unit."
    for reason, pattern in FORBIDDEN.items():
        if re.fullmatch(pattern, key):
            return f"{argument!r} is refused: {reason}. Remove it."
    if re.fullmatch(r"[0-9]+[a-z][a-z0-9]*", argument):  # the 115200n8 of a console
        return f"Invalid argument {argument!r}: YAML splits a list in brackets at every comma, so quote each argument."
    if not ARGUMENT.fullmatch(argument):
        return (
            f"Invalid argument {argument!r}: use one name or name=value for each item, without quotes or spaces. A "
            "value may have letters, digits and _.,:;=/@%+-."
        )
    if "/" in argument.rpartition("=")[0]:  # some versions of grubby would empty the command line
        return f"Invalid argument {argument!r}: a slash must come after the last =. Split it into two arguments."
    return ""
