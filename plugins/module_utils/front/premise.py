# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pass on the premise that one of its units has nothing to do: the option `if_converged`, which only an action gives.

Where the premise is not met, or a helper would have to say, nothing is done and the result is `{"declined": true}`.
"""

from __future__ import annotations

from ..plan.section import turns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from ..core.host import Host
    from ..core.records import Records
    from ..core.secret import Given


def is_met(unit: str, section: Mapping[str, Any], host: Host, records: Records, given: Given) -> bool:
    """Whether the unit's turn is known again as converged. What this asks of the host, that turn does not ask again."""
    turn = next((one for one in turns(section, ()) if one.unit == unit), None)
    if turn is None or host.recall is None:
        return False
    try:
        found = host.recall.known(turn, host, records, given)
    except Exception:  # noqa: BLE001 - what is kept is damaged, or the pass itself says what it is
        return False
    return found is not None and found.state == "converged"
