# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether the playbook enroll sets up the helper on a host."""

from __future__ import annotations

from typing import Any

from ansible.module_utils.parsing.convert_bool import boolean

from ..variables import UNSET, Variables


def needs_helper(variables: Variables, pins: dict[str, Any], *, is_installed: bool) -> bool:
    """Return whether the helper is asked for, has a user, or is there to be upgraded. Raises InvalidVariable."""
    choice = variables.get("bcd_enroll_helper")
    if choice is not UNSET:
        return bool(boolean(choice, strict=False))
    if is_installed or variables.get("bcd_helper_state") is not UNSET:
        return True
    users = [variables.get(name) for name in ("bcd_config_authorized_keys", "bcd_config_members")]
    has_user = any(user for user in users if user is not UNSET)
    return has_user or bool(pins.get("command_roots") or pins.get("join_pin"))
