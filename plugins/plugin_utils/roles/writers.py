# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell a host's own variable from one that a play or a role passes. Only the former removes what it lacks."""

from __future__ import annotations

from pathlib import Path

from ..variables import UNSET, Variables

PLAYBOOKS = Path(__file__).resolve().parents[3] / "playbooks"


def is_hosts_variable(variables: Variables, name: str) -> bool:
    """Return whether the variable is unset, or as in `hostvars`, or a shipped playbook reads it.

    The values are compared unrendered, because a template may need a play's variables, which `hostvars` lacks.
    """
    values = variables.values
    if name not in values or _is_shipped_task(variables):
        return True
    own = values["hostvars"].raw_get(values["inventory_hostname"]).get(name, UNSET)
    return own is values[name] or bool(own == values[name])


def _is_shipped_task(variables: Variables) -> bool:
    """The variables of an import count as the host's. A site's task file in a maintenance playbook is a play's."""
    folder = Path(variables.values.get("playbook_dir", "")).resolve()
    return PLAYBOOKS in (folder, folder.parent) and "bcd_task_file" not in variables.values
