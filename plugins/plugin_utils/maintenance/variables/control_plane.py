# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Roll out the units that a control plane last sent, on a host for which the run has neither a spec nor units."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ansible.module_utils.parsing.convert_bool import boolean

from ...node_spec.source import read_node_spec
from ...roles.maintenance_settings import ChangeOptions
from ...roles.units import read_section, section_source
from ...variables import InvalidVariable, Variables
from ..model.options import Section
from ..model.results import problem_of
from ..remote.host import RemoteHost
from .options import read_rollout_section

AWAITS_SPEC = "A rollout from NodeSpecs is unfinished. Only a rollout with the host's current spec can finish it."
SIGNED = "The host requires signatures, so only a rollout with its signed spec can change it."
BARE = "The NodeSpec only acknowledges events, so its generation is not rolled out. Send it without acknowledge."


class SpecUnits(NamedTuple):
    """A host's accepted units, unless they are signed, and whether an earlier rollout has planned other settings."""

    units: Mapping[str, Any] | None
    awaits_spec: bool

    @property
    def warning(self) -> str:
        """Why the run leaves the host's units and its mark alone, or ""."""
        if self.awaits_spec:
            return AWAITS_SPEC
        return SIGNED if self.units is None else ""

    def section(self, variables: Variables, change: ChangeOptions) -> Section:
        """Return the rollout's section with these units. Raises InvalidVariable."""
        section = read_rollout_section(variables, change, self.units or {})
        only_rolls_back = change.rollback and not change.retry and self.units is not None
        return section._replace(is_given=only_rolls_back or not self.warning)


def query_spec_units(host: RemoteHost, variables: Variables) -> Mapping[str, Any]:
    """Return the fields of a host's SpecUnits, or {} if the run's own section applies. Raises InvalidVariable."""
    if read_node_spec(variables):
        return {}
    section = read_section(variables)
    source = section_source(variables)
    if any(section.values()) and source.get("node_spec") != "overrides":
        return {}
    takes_over = boolean(variables.get("bcd_converge_take_over"), strict=False)
    result = host.read_spec_units({**section, **source, "take_over": takes_over})
    if problem := problem_of(result):
        raise InvalidVariable(f"The inventory has no units, and the host's cannot be read. {problem}")
    return dict(result["spec_units"])


def describe_bare_spec(variables: Variables) -> str:
    """Return why a rollout does not apply the host's NodeSpec, or ""."""
    spec = read_node_spec(variables)
    return BARE if spec and spec.is_bare else ""
