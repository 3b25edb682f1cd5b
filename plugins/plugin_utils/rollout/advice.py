# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write the settings that let a skipped host finish into its reason, and collect them for the next command.

A reason is text all the way to the summary, and may quote a host. So only these options are collected. An override
that can cost a workload is not one of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from .options import Options
from .settings import NAME

NAME_LISTS = ("pause_services", "pause_containers")
ADVISABLE = (*NAME_LISTS, "keep_holds", "restart_workloads")
COLLECTED = (*ADVISABLE, "include_drained")  # which only a rollout has
SETTING = re.compile(rf"-e (bcd_[a-z]+_(?:{'|'.join(COLLECTED)}))=({NAME.pattern}(?:,{NAME.pattern})*) ")
# These cost a reboot or idle GPUs, so they get a command of their own.
OFFERED = {"keep_draining": "keep the busy hosts drained until a later run", "allow_reboot": "reboot the hosts instead"}


def advise(options: Options, values: Mapping[str, str], purpose: str) -> str:
    """Return a sentence that advises these options of COLLECTED. `purpose` follows "to"."""
    settings = " ".join(f"-e {options.variable(option)}={value}" for option, value in values.items())
    return f"Add {settings} to {purpose}."


def advised_settings(reasons: Iterable[str]) -> list[str]:
    """Return NAME=VALUE for each advised variable. A list has the names of all hosts."""
    values: dict[str, list[str]] = {}
    for reason in reasons:
        for name, value in SETTING.findall(reason):
            values.setdefault(name, []).extend(value.split(","))
    return [f"{name}={','.join(dict.fromkeys(items))}" for name, items in values.items()]


def offered_settings(playbook: str, reasons: Iterable[str]) -> dict[str, str]:
    """Return the purpose of each NAME=VALUE of OFFERED that a reason names."""
    text = " ".join(reasons)
    settings = {f"bcd_{playbook}_{option}=true": purpose for option, purpose in OFFERED.items()}
    return {setting: purpose for setting, purpose in settings.items() if setting in text}


def lasting_settings(options: Options) -> list[str]:
    """Return NAME=VALUE for the options without which the next run would skip a host, or end its drain."""
    settings = []
    for option in (*COLLECTED, "keep_draining"):
        if value := getattr(options, option):
            text = ",".join(value) if option in NAME_LISTS else "true"
            settings.append(f"{options.variable(option)}={text}")
    return settings
