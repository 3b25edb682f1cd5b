# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write the settings that let a skipped host finish into its reason, and collect them for the next command.

A reason is text all the way to the summary, and may quote a host. So only these options are collected. An override
that can cost a workload is not one of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from .options import Options
from .settings import NAME

NAME_LISTS = ("pause_services", "pause_containers")
ADVISABLE = (*NAME_LISTS, "keep_holds", "restart_workloads")
CARRIED = (*ADVISABLE, "servers", "jobs")  # from the typed command to that of another playbook
COLLECTED = (*ADVISABLE, "include_drained")  # which only a rollout has
SETTING = re.compile(rf"-e (bcd_[a-z]+_(?:{'|'.join(COLLECTED)}))=({NAME.pattern}(?:,{NAME.pattern})*) ")
NAMED = re.compile(rf"\s*\bbcd_[a-z]+_({'|'.join(NAME_LISTS)})=\S*")
# These cost a reboot or idle GPUs, so they get a command of their own.
OFFERED = {"keep_draining": "keep the busy hosts drained until a later run", "allow_reboot": "reboot the hosts instead"}


def advise(options: Options, values: Mapping[str, str], purpose: str) -> str:
    """Return a sentence that advises these options of COLLECTED. `purpose` follows "to"."""
    settings = " ".join(f"-e {options.variable(option)}={value}" for option, value in values.items())
    return f"Add {settings} to {purpose}."


def advised_settings(reason: str) -> tuple[str, ...]:
    """Return NAME=VALUE for each variable that one host's reason advises."""
    return tuple(dict.fromkeys(f"{name}={value}" for name, value in SETTING.findall(reason)))


def without_names(argv: Sequence[str]) -> list[str]:
    """Return a command line without the clients that it names. On another host, their namesakes may run jobs."""
    words: list[str] = []
    for word in argv:
        rest = NAMED.sub("", word)
        if rest or not word:
            words.append(rest)
        else:
            words.pop()  # its -e
    return words


def offered_settings(playbook: str, reasons: Iterable[str]) -> dict[str, str]:
    """Return the purpose of each NAME=VALUE of OFFERED that a reason names."""
    text = " ".join(reasons)
    settings = {f"bcd_{playbook}_{option}=true": purpose for option, purpose in OFFERED.items()}
    return {setting: purpose for setting, purpose in settings.items() if setting in text}


def lasting_settings(options: Options) -> list[str]:
    """Return NAME=VALUE for the options without which the next run would skip a host, or end its drain or a job."""
    settings = []
    for option in (*CARRIED, "include_drained", "keep_draining"):
        if value := getattr(options, option):
            text = ",".join(value) if isinstance(value, tuple) else "true"
            settings.append(f"{options.variable(option)}={text}")
    return settings
