# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stop with a clear message when the host's Python is too old.

ansible-core 2.16 still runs modules on Python 3.6. This file and the files in plugins/modules must therefore parse on
3.6, which rules out `from __future__ import annotations`.
"""

# ruff: noqa: I002

import json
import sys

OLDEST = (3, 9)


def version_error(variable: str) -> str:
    """Return why this Python cannot run bcd, or "" if it can. `variable` is the setting that selected it."""
    if sys.version_info >= OLDEST:
        return ""
    return (
        f"bcd needs Python {OLDEST[0]}.{OLDEST[1]} or newer, but {sys.executable} is Python "
        f"{sys.version_info[0]}.{sys.version_info[1]}. Install a newer Python and set {variable} to its path."
    )


def require_supported_python() -> None:
    """Fail the module if this Python is too old. A module calls this before it imports the rest of the collection."""
    error = version_error("ansible_python_interpreter")
    if error:
        result = {"failed": True, "changed": False, "reason": "Refused", "retryable": False, "msg": error}
        sys.stdout.write(json.dumps(result) + "\n")
        raise SystemExit(1)
