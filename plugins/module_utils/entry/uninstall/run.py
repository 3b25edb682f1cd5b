# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remove bcd from this host, for the module _uninstall."""

from __future__ import annotations

from contextlib import nullcontext, suppress
from typing import Any

from ...converge.result import error_result
from ...engine import host as machine
from ...engine.lock import host_lock
from ...engine.state_format import STATE
from ...errors import BcdError, StepFailed
from ...nvidia.next_boot.check import check_next_boot
from .files import FABRIC_START, FABRIC_START_REASON, kept_files
from .plan import plan_uninstall

NEEDS_ROOT = "Only root can uninstall bcd, also in check mode. Run the playbook with --become."


def uninstall_result(check_mode: bool) -> dict[str, Any]:
    """Return the `steps`, the reason for each `kept` file, the `notes`, and all of that as the lines of a `report`."""
    host = machine.open_machine()
    done: list[str] = []
    try:
        if host.uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        # The lock is in the state's folder, which a host without bcd must not get back.
        with host_lock(host, "uninstall") if host.exists(STATE) and not check_mode else nullcontext():
            plan = plan_uninstall(host)
            kept = kept_files(host)
            if any(step.path == FABRIC_START for step in plan.steps):
                kept[FABRIC_START] = FABRIC_START_REASON
            for step in plan.steps:
                if not check_mode:
                    host.apply(step)
                if not step.retry:
                    done.append(step.action)
        if not check_mode:
            _require_clean(host)
    except BcdError as error:
        return {**error_result(error), "changed": bool(done), "steps": done}
    notes = [*plan.notes, *_boot_problems(host)]
    report = _report(done, kept, notes, check_mode)
    return {"changed": bool(done), "steps": done, "kept": kept, "notes": notes, "report": report}


def _require_clean(host: machine.Host) -> None:
    if left := [step for step in plan_uninstall(host).steps if not step.retry]:
        raise StepFailed(f"Another run has used bcd meanwhile, and this is left to do: {left[0].action}. Run again.")


def _boot_problems(host: machine.Host) -> list[str]:
    """Return what is already wrong with the next boot, because nothing will report it later."""
    with suppress(BcdError):
        return list(check_next_boot(host).problems.values())
    return []


def _report(steps: list[str], kept: dict[str, str], notes: list[str], check_mode: bool) -> list[str]:
    if not steps:
        lines = ["Nothing is left to remove."]
    else:
        lines = ["An uninstallation would do this:" if check_mode else "Uninstalled bcd with these steps:"]
        lines += [f"  {step}" for step in steps]
    if kept:
        lines += ["These files stay:", *(f"  {path} ({reason})" for path, reason in kept.items())]
    return [*lines, *notes]
