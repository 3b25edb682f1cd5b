# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of a run and their defaults. The program, the agent and the helper pass on exactly these."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.codes import Disruption
from ...engine.secret import RunContext

ANY_DISRUPTION: Disruption = "gpu"  # the highest max_disruption
# A new option of host_section or cdi_holds has to be added here.
SECTION_OPTIONS: Mapping[str, Any] = {
    "units": None,
    "wire_units": None,
    "known": None,
    "generation": None,
    "allow_older_generation": False,
    "only": None,
    "if_converged": None,
    "fail_on": "failed",
    "fail_on_secrets": False,
    "force_leave": False,
    "label": None,
    "node_id": None,
    "site": None,
    "secrets": None,
    "signed_spec": None,
    "max_disruption": ANY_DISRUPTION,
}
HOLDS_OPTIONS: Mapping[str, Any] = {
    "assignments": None,
    "generation": None,
    "allow_older_generation": False,
    "passthrough": None,
    "instances": None,
    "max_cdi_version": None,
    "slot_count": None,
    "acknowledge": None,
    "signing_key": None,
    "node_id": None,
    "signed_spec": None,
    "max_disruption": ANY_DISRUPTION,
}


class SingleUnitRequest(NamedTuple):
    """A request for one unit. `settings` is None to remove it, and may be {} beside a signed spec.

    Unless `exclusive`, the settings are added to those that are managed already, or with `remove` removed from them.
    """

    settings: Mapping[str, Any] | None
    signed_spec: Mapping[str, Any] | None = None
    max_disruption: Disruption = "gpu"
    given: RunContext = RunContext()
    exclusive: bool = True
    remove: bool = False
