# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give the host's free GPUs to Slurm, for the module slurm_gres."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.devices.idle_holds import read_expired, release_expired
from ...converge.result import failed_outcome, render, with_warnings
from ...converge.session import open_host
from ...converge.success import describe_unmet
from ...engine import host as machine
from ...engine.outcome import Outcome, merge_outcomes
from ...engine.predicted_host import PredictedHost
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...errors import BcdError, StepFailed
from .devices import EXCLUDED
from .plan import NAME, UNIT

NEEDS_ROOT = f"{NAME}: Only root can give GPUs to Slurm. Set become: true for this task."
OPTIONS = ("state", "path", "exclude", "exclude_devices", "take_over", "types")


def gres_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result. The helper has no request for this, so it needs root."""
    unmet = ""
    try:
        if machine.open_machine().uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with open_host(check_mode, NAME) as (host, records):
            outcome = _converge(Goal(UNIT, {name: params[name] for name in OPTIONS}), host, records)
            if not check_mode:
                unmet = describe_unmet([outcome], records)
    except BcdError as error:
        outcome = failed_outcome(NAME, error)
    result: dict[str, Any] = {"gres": None, "node": None, "devices": [], "withheld": {}, **render(outcome)}
    if unmet:
        result.setdefault("msg", unmet)
    return with_warnings(result, outcome.warnings)


def _converge(goal: Goal, host: machine.Host, records: StateFiles) -> Outcome:
    """Slurm gets every device that nobody has, so the expired holds on those that it would lack give way first."""
    release = None
    if read_expired(host):
        predicted = PredictedHost(host)
        withheld = converge(goal, predicted, StateFiles(predicted)).extra_results.get("withheld", {})
        release = release_expired(host, records, [device for device, why in withheld.items() if why != EXCLUDED])
    outcome = converge(goal, host, records)
    return merge_outcomes(outcome, [release, outcome]) if release else outcome
