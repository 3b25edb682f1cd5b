# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Translate between the request of a unit's own module and a section of one unit."""

from __future__ import annotations

from ..engine.outcome import Outcome
from ..engine.removals import removal_word
from ..engine.results import UnitResult
from .options import SectionOptions, SingleUnitRequest
from .result import render_unit


def to_section(unit: str, request: SingleUnitRequest) -> SectionOptions:
    """Return the options of the section that has only this unit."""
    given = request.given
    settings = removal_word(unit) if request.settings is None else dict(request.settings)
    return SectionOptions(
        units={} if request.remove else {unit: settings},
        removed_settings={unit: [settings]} if request.remove else None,
        signed_spec=request.signed_spec,
        max_disruption=request.max_disruption,
        spare_driver=request.spare_driver,
        servers=request.servers,
        jobs=request.jobs,
        ignore_lost=request.ignore_lost,
        secrets={name: secret.reveal() for name, secret in given.secrets.items()},
        node_id=given.node_id or None,
        site=given.site or None,
        force_leave=given.force_leave,
    )


def render_one(outcome: Outcome, request: SingleUnitRequest) -> UnitResult:
    """Return the module's result, which also reports a removal that is refused before it begins."""
    is_refused = request.settings is None and not outcome.absent
    return render_unit(outcome._replace(absent=True, removal="failed") if is_refused else outcome)
