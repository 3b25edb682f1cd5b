# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stop a run of reboot that is asked to install updates, which only patch does."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.system.maintenance.state import PATCH, REBOOT
from ...next_command import repeat_as_patch, repeat_command
from ...roles.maintenance_settings import BY_OPTION
from ...variables import InvalidVariable, Variables
from .settings import read_flag

UPDATES = (BY_OPTION["update_system"], BY_OPTION["update_driver"])


def refuse_updates(variables: Variables, argv: Sequence[str]) -> None:
    """Raise InvalidVariable, with the command of patch for the same updates, if the variables ask reboot for any."""
    values = {setting: read_flag(variables, setting.own_name(REBOOT)) for setting in UPDATES}
    asking = [setting.own_name(REBOOT) for setting, value in values.items() if value]
    if not asking:
        return
    others_off = [f"{setting.own_name(PATCH)}=false" for setting, value in values.items() if value is None]
    without_updates = repeat_command(argv, *(f"{name}=false" for name in asking))
    raise InvalidVariable(
        f"reboot installs no updates, but it was given {' and '.join(asking)}.\n"
        f"To install them, run {repeat_as_patch(argv, others_off)}\n"
        f"To reboot without them, run {without_updates}\n"
        "In the inventory files, rename bcd_reboot_update_* to bcd_patch_update_*, which only patch reads."
    )
