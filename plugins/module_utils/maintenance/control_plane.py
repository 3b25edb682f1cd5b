# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell a rollout that has no units of its own what a host's control plane has sent."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..converge.node_spec.spec_fallback import with_accepted_units
from ..converge.options import SectionOptions
from ..converge.policy import section_policy
from ..engine.host import Host
from ..engine.state_files import StateFiles
from ..system.maintenance.rollout_plan import read_mark


def read_spec_units(options: Mapping[str, Any], host: Host) -> dict[str, Any]:
    """Return what a pass with these options would replay, or {} if no control plane owns the host. Raises BcdError.

    `units` is None if they are signed. `awaits_spec` says that an earlier rollout has planned other settings.
    """
    records = StateFiles(host)
    section = SectionOptions(**options)
    replay = with_accepted_units(section, section_policy(section), host, records)
    if not replay.origin.is_replay:
        return {}
    mark = read_mark(host)
    planned = mark.units if mark else {}
    accepted = records.accepted_units()
    awaits_spec = any(change.target != accepted.get(unit) for unit, change in planned.items())
    return {"units": replay.units, "awaits_spec": awaits_spec}
