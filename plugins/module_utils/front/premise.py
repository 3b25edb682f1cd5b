# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pass on the premise that one of its units has nothing to do: the option `if_converged`."""

from __future__ import annotations

from ..core.errors import Refused
from ..core.predict import PredictedHost
from ..core.records import Records
from .turns import take_turn

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from ..core.host import Host
    from ..core.secret import Given
    from ..plan.section import Turn
    from .turns import Catalog


def unmet(unit: str, turns: Sequence[Turn], catalog: Catalog, host: Host, given: Given) -> Refused | None:
    """Why there is to be no pass; None where the unit was applied so before and has nothing to do, or has no turn.

    It changes nothing, and what it asks of the host the unit's turn does not ask again. Raises StepFailed.
    """
    if all(_is_quiet(turn, catalog, host, given) for turn in turns if turn.unit == unit):
        return None
    return Refused(f"{unit} has not come to these settings, so nothing was done: leave if_converged out to apply them")


def _is_quiet(turn: Turn, catalog: Catalog, host: Host, given: Given) -> bool:
    predicted = host if host.predicted else PredictedHost(host)
    records = Records(predicted)
    if records.applied().get(turn.unit) != turn.settings:  # no program is asked where the change itself waits
        return False
    seen = take_turn(turn, catalog, predicted, records, "none", given)
    return seen.state == "converged" and not seen.steps
