# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The arguments that unsigned requests to the helper may set: a built-in list, and root's in config.toml.

An argument can undo every other restriction, so root on the host decides this, or a signer that root trusts.
"""

from __future__ import annotations

from ...engine.unit_names import KERNEL_ARGUMENTS as UNIT
from ...formats.cmdline import name
from ...formats.config_file import Tables, list_entries
from ...installation import CONFIG
from .settings import Settings

KEY = "[kernel] allowed_arguments"
# These tune performance, and neither weaken the host nor change its devices.
BUILT_IN = frozenset(
    (
        "cgroup_enable",
        "clocksource",
        "intel_idle.max_cstate",
        "numa_balancing",
        "processor.max_cstate",
        "skew_tick",
        "swapaccount",
        "tsc",
    )
)


def root_list(settings: Settings, tables: Tables) -> dict[str, str]:
    """Return each name that is not built in, with its refusal if config.toml lacks it. A malformed list is empty."""
    entries = list_entries(tables.get("kernel", {}).get("allowed_arguments", "")) or ()
    refusals: dict[str, str] = {}
    for argument in settings.arguments:
        key = name(argument)
        if key in BUILT_IN or refusals.get(key):
            continue
        refusals[key] = ""
        if not any(_allows(entry, argument) for entry in entries):
            refusals[key] = (
                f"{UNIT}: {argument} needs a run as root, a signed spec, or {key} in {KEY} in {CONFIG}. Add it there "
                "as root (role variable bcd_config_allowed_kernel_arguments)."
            )
    return refusals


def _allows(entry: str, argument: str) -> bool:
    """Match a name with any value, name=value exactly, and name=option with any value for that option."""
    _name, equals, allowed = entry.partition("=")
    value = argument.partition("=")[2]
    is_option = value.startswith(f"{allowed}=") and "," not in value  # a comma would begin another option
    return name(entry) == name(argument) and (not equals or value == allowed or is_option)
