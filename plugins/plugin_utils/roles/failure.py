# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Have the role bcd_converge print its error once.

The role fails twice: its action fails, a rescue saves the facts and statistics, and a last task fails the host. The
default callback would print both failures in full, and the first has the error in its section and unit too. So the
action folds its result into `diff`, a key that the callback leaves out, and the rescue unfolds it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible import constants
from ansible.utils.display import Display

from ..command_line import is_launched

FOLDED = "The host did not converge. The task 'Fail the host' gives the reason, and -v the whole result."
NOTICES = ("warnings", "deprecations")


def wants_brief_failure() -> bool:
    """Return whether a person reads the output and has not asked for details. A program gets the whole result."""
    is_default = constants.DEFAULT_STDOUT_CALLBACK.rpartition(".")[2] == "default"
    return is_default and not (Display().verbosity or is_launched())


def fold_failure(result: Mapping[str, Any]) -> dict[str, Any]:
    """Return a failure that prints only FOLDED and its warnings."""
    notices = {key: result[key] for key in NOTICES if key in result}
    hidden = {key: value for key, value in result.items() if key not in (*NOTICES, "exception", "invocation")}
    return {"failed": True, "changed": result["changed"], "msg": FOLDED, "diff": {"after": hidden}, **notices}


def unfold_failure(result: Mapping[str, Any]) -> dict[str, Any]:
    """Return the whole result, whether or not it was folded."""
    if result.get("msg") != FOLDED:
        return dict(result)
    visible = {key: value for key, value in result.items() if key != "diff"}
    return {**visible, **result["diff"]["after"]}
