# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the cause in the result of a failed task of the site's. It is stored on the host, and published."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ....module_utils.formats.command_output import failure_lines, with_output
from ....module_utils.formats.redaction import redact, shorten_urls
from ...templates import defuse_templates

NO_CAUSE = "non-zero return code"  # in the message of command, shell, raw and script


def describe_failed_task(result: Mapping[str, Any]) -> str:
    """Return the end of the message and the output of a task, or of the first failed item of its loop."""
    items = result.get("results")
    if isinstance(items, list):  # dnf has texts under this key
        result = next((item for item in items if isinstance(item, Mapping) and item.get("failed")), result)
    if result.get("_ansible_no_log") or "censored" in result:
        return "A task with no_log failed."
    message, out, err = (_text(result, key) for key in ("msg", "stdout", "stderr"))
    status = ""
    if NO_CAUSE in message and result.get("rc"):
        message = ""
        status = f"exit status {result['rc']}"
    if not (status or message or out or err):
        return "A task failed."
    if err.strip() in message:  # as in that of apt
        err = ""
    lines = failure_lines(out, f"{err}\n{message}", read=lambda _log: "")
    text = with_output(status or "it failed", lines) if status or len(lines) != 1 else lines[0]
    return str(defuse_templates(text))


def _text(result: Mapping[str, Any], key: str) -> str:
    """Return a part of the result without the tokens and logins that a package manager may quote."""
    return shorten_urls(redact(str(result.get(key) or "")))
