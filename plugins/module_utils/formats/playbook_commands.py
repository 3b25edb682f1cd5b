# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The parts of the maintenance commands that a host advises, and that the controller completes."""

from __future__ import annotations

import shlex
from collections.abc import Iterable

COMMAND = "ansible-playbook bettercompute.bcd."  # the controller adds its inventory
ONLY_HOST = "--limit HOST"  # a host does not know its name in the inventory, so the controller fills that in
IF_NEEDED = "bcd_reboot_if_needed=true"
AGAIN = "bcd_reboot_again=true"
RETRY = "bcd_rollout_retry=true"
ROLL_BACK = "bcd_rollout_rollback=true"


def host_command(playbook: str, *settings: str) -> str:
    """Return the command that runs a playbook on only this host. Each setting is NAME=VALUE."""
    variables = (f"-e {shlex.quote(setting)}" for setting in settings)
    return " ".join((COMMAND + playbook, ONLY_HOST, *variables))


def variable_name(playbook: str, option: str) -> str:
    """Return the variable that sets an option for only one playbook."""
    return f"bcd_{playbook}_{option}".replace("bcd_patch_patch_", "bcd_patch_")


def own_settings(playbook: str, settings: Iterable[str]) -> list[str]:
    """Return each NAME=VALUE under the name that the playbook reads first. Records have reboot's names for patch."""
    renamed = []
    for setting in settings:
        name, _equals, value = setting.partition("=")
        owner, _underscore, option = name.removeprefix("bcd_").partition("_")
        if playbook != "patch" or owner not in ("reboot", "maintenance"):
            renamed.append(setting)
            continue
        renamed.append(f"{variable_name(playbook, option)}={value}")
        if not value:  # an empty variable of patch counts as unset
            renamed.append(setting)
    return renamed
