# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Complete the input of a run that has no spec with the units that a control plane last sent."""

from __future__ import annotations

from ...engine.codes import DISRUPTIONS
from ...engine.host import Host
from ...engine.state_files import StateFiles
from ..options import Origin, SectionOptions
from ..policy import Policy
from .spec_record import read_record


def with_accepted_units(options: SectionOptions, policy: Policy, host: Host, records: StateFiles) -> SectionOptions:
    """Return a replay of the accepted section in place of input that says nothing of the units. Raises BcdError."""
    if not _defers_to_spec(options, policy, records):
        return options
    from .desired import accepted_config  # loads the code for signatures

    accepted = accepted_config(host).host or SectionOptions(units={}, origin=Origin.AGENT)
    replay = accepted._replace(
        only=options.only,
        keep_units=policy.keeps_units or None,
        spare_driver=options.spare_driver,
        secrets=options.secrets,
        label=options.label,
    )
    if accepted.signed_spec is not None:  # an unsigned request gets no more than the agent's limit
        limit = min(accepted.max_disruption, options.max_disruption, key=DISRUPTIONS.index)
        return replay._replace(max_disruption=limit)
    return replay._replace(max_disruption=options.max_disruption, ignore_rollout=options.ignore_rollout)


def _defers_to_spec(options: SectionOptions, policy: Policy, records: StateFiles) -> bool:
    if not policy.defers_to_spec:
        return False
    record = read_record("host", policy, records)
    return bool(record.owned) or (record.generation is not None and not options.has_section)
