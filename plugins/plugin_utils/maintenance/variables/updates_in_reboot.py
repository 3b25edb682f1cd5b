# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stop a run of reboot that is asked to install updates, which only patch does."""

from __future__ import annotations

from collections.abc import Sequence

from ansible.parsing.dataloader import DataLoader
from ansible.utils.vars import load_extra_vars

from ....module_utils.system.maintenance.state import PATCH, REBOOT
from ...next_command import repeat_as_patch, repeat_command
from ...roles.maintenance_settings import BY_OPTION, PatchOptions
from ...variables import InvalidVariable, Variables
from .settings import read_flag, read_settings

UPDATES = (BY_OPTION["update_system"], BY_OPTION["update_driver"])


def refuse_updates(variables: Variables, argv: Sequence[str]) -> None:
    """Raise InvalidVariable, with the command of patch for the same updates, if the variables ask reboot for any."""
    values = {setting: read_flag(variables, setting.own_name(REBOOT)) for setting in UPDATES}
    asking = [setting.own_name(REBOOT) for setting, value in values.items() if value]
    if not asking or _is_meant_for_other_runs(variables, asking):
        return
    others_off = [f"{setting.own_name(PATCH)}=false" for setting, value in values.items() if value is None]
    without_updates = repeat_command(argv, *(f"{name}=false" for name in asking))
    raise InvalidVariable(
        f"reboot installs no updates, but it was given {' and '.join(asking)}.\n"
        f"To install them, run {repeat_as_patch(argv, others_off)}\n"
        f"To reboot without them, run {without_updates}\n"
        "In the inventory files, rename bcd_reboot_update_* to bcd_patch_update_*, and set the one that you do not "
        "want to false. Only patch reads those, so let a timer run patch instead."
    )


def _is_meant_for_other_runs(variables: Variables, names: Sequence[str]) -> bool:
    """Return whether only the inventory has these variables, and the run has no request to which they would apply."""
    patch = PatchOptions(read_settings(variables, REBOOT))
    return not (patch.request or patch.if_needed or load_extra_vars(DataLoader()).keys() & names)
