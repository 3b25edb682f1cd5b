# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action with which the playbooks print a message, or fail a host for one that they have printed."""

from __future__ import annotations

from collections.abc import Mapping
from textwrap import shorten
from typing import Any

from ansible.plugins.action import ActionBase

from ..plugin_utils.roles.failure import wants_brief_failure
from ..plugin_utils.terminal.plain_lines import show

MAX_BRIEF = 240  # characters of an error that the playbook has printed in full


class ActionModule(ActionBase):
    """Return `msg` or `error` as debug and fail do. This needs no connection."""

    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        args = self._task.args
        if args.get("error") and wants_brief_failure():
            return {"failed": True, "msg": shorten(args["error"], MAX_BRIEF, placeholder=" ... (see above)")}
        if args.get("error"):
            return {"failed": True, "msg": args["error"]}
        if "msg" not in args:
            return {}
        return show(self._task, args["msg"], _lines_of(args["msg"]), str(args.get("host") or ""))


def _lines_of(message: Any) -> list[str]:
    """Return a line for a text, for each item of a list, or for each key of a mapping."""
    if not isinstance(message, Mapping):
        return list(map(str, message)) if isinstance(message, list) else [str(message)]
    lines = []
    for key, value in message.items():
        if isinstance(value, Mapping):
            lines += [f"{key}:", *(f"  {line}" for line in _lines_of(value))]
        else:
            lines.append(f"{key}: {', '.join(_lines_of(value))}")
    return lines
