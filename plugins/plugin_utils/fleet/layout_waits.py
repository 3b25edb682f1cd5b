# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Apply the MIG gate (see mig_gate.py) to the options of host_section and host_plan, and describe the wait."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import reduce
from typing import Any, NamedTuple

from ...module_utils.engine.outcome import Pending
from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.engine.wire import decode
from ...module_utils.errors import Refused
from ...module_utils.tenants.model import from_facts
from ...module_utils.tenants.table import Action, awaits_release, blockers, is_drainable
from ...module_utils.units.normalize import merge_units, normalize_section_options
from ...module_utils.units.settings import refusal
from .errors import to_builtin
from .host_units import GPUS_PATH, render
from .mig_gate import allowed_settings, blocks_change, has_unknown_layout


class Gate(NamedTuple):
    """Validated module options that request the pool's layout, with the arguments of host_units.render."""

    params: Mapping[str, Any]
    pool: Any
    profile: Any
    labels: Any
    overridden: dict[str, Any] | None = None  # the settings of mig-layout, if the host's overrides change them

    def passed(self, gpus: Any) -> tuple[dict[str, Any], str]:
        """Return the option to replace for a host with these GPUs, and a description of the wait; or {} and ""."""
        units = render(self.pool, self.profile, self.labels, gpus)
        if self.overridden is None:
            waits = layout_waits(self.pool, self.profile, self.labels, gpus)
        else:
            observed = to_builtin(gpus or [], GPUS_PATH, [])
            units[MIG_LAYOUT] = settings = allowed_settings(self.overridden, observed)
            subject = "The layout in bcd_converge_overrides"
            waits = "" if settings == self.overridden else describe_wait(subject, self.overridden, settings, observed)
        if not waits:
            return {}, ""
        if self.params["wire_units"] is None:
            return {"units": {**self.params["units"], MIG_LAYOUT: units[MIG_LAYOUT]}}, waits
        kept = {"unit": MIG_LAYOUT, "settings": json.dumps(units[MIG_LAYOUT])}
        return {"wire_units": [kept if one["unit"] == MIG_LAYOUT else one for one in self.params["wire_units"]]}, waits

    def blocked_by(self, gpus: Any) -> dict[str, Any]:
        """Return who keeps the gate closed, like the result key `blocked_by` of mig-layout."""
        blocking = self._blocking(gpus)
        holds = sorted({name for gpu in blocking for name in gpu.get("allocations") or ()})
        return {"holds": holds, "others": not all(map(_has_only_holds, blocking))}

    def wait(self, message: str, facts: Mapping[str, Any]) -> Pending:
        """Return the wait of a closed gate, for the facts of host_info. Only root gets the fact `tenants`."""
        blocking = self._blocking(facts["gpus"])
        tenants = [from_facts(item) for item in facts.get("tenants") or ()]
        ids = [gpu[key] for gpu in blocking for key in ("uuid", "pci") if gpu.get(key)]
        users = blockers(tenants, Action.REPARTITION, ids)
        return Pending(
            "Busy",
            message,
            by_hold=any(gpu.get("allocations") for gpu in blocking),
            by_release=awaits_release(users, tenants),
            drainable=bool(users) and is_drainable(users, tenants),
        )

    def _blocking(self, gpus: Any) -> list[Mapping[str, Any]]:
        wanted = self.overridden or render(self.pool, self.profile, self.labels)[MIG_LAYOUT]
        return [gpu for gpu in to_builtin(gpus, GPUS_PATH, []) if blocks_change(gpu, wanted)]


def _has_only_holds(gpu: Mapping[str, Any]) -> bool:
    """`busy` has an entry for each tenant, holds included."""
    return gpu.get("processes") == [] and len(gpu.get("busy") or ()) <= len(gpu.get("allocations") or ())


def layout_waits(
    pool: Any, profile: Any = None, labels: Any = None, gpus: Iterable[Mapping[str, Any]] | None = None
) -> str:
    """Describe the layout that the gate holds back. Return "" if there is none.

    The arguments are those of host_units.render. Raises InvalidInput.
    """
    observed = list(gpus or ())
    wanted = render(pool, profile, labels).get(MIG_LAYOUT)
    kept = render(pool, profile, labels, observed).get(MIG_LAYOUT)
    if wanted is None or kept is None or kept == wanted:
        return ""
    return describe_wait(f"The pool's layout {_layout_text(wanted['layout'])}", wanted, kept, observed)


def describe_wait(subject: str, wanted: Mapping[str, Any], kept: Mapping[str, Any], observed: list[Any]) -> str:
    """Return the sentence that names the GPUs, and their users, for which the wanted layout waits."""
    # Before ansible-core 2.19, strings from a host are of a subclass that the layout check refuses.
    users = "; ".join(_describe_users(gpu) for gpu in to_builtin(observed, GPUS_PATH, []) if blocks_change(gpu, wanted))
    return (
        f"{subject} is waiting for {users}. The host keeps {_describe_kept_layout(kept)} until the first run after "
        "those GPUs are free."
    )


def _describe_users(gpu: Mapping[str, Any]) -> str:
    users = [f"allocation {name}" for name in gpu.get("allocations") or ()]
    users += [f"process {process.get('pid')} ({process.get('name')})" for process in gpu.get("processes") or ()]
    users = list(dict.fromkeys(users or map(str, gpu.get("busy") or ())))
    remark = ", whose instances nvidia-smi does not report" if has_unknown_layout(gpu) else ""
    return f"GPU {gpu.get('index')} ({', '.join(users) or 'nvidia-smi does not report its processes'}){remark}"


def _describe_kept_layout(settings: Mapping[str, Any]) -> str:
    return _layout_text(settings["layout"]) if "layout" in settings else "each GPU's current layout"


def _layout_text(layout: Any) -> str:
    return layout if isinstance(layout, str) else json.dumps(layout, sort_keys=True)


def gate_of(
    params: Mapping[str, Any], sources: Callable[[], Sequence[Any]], layers: Callable[[], Iterable[Mapping[str, Any]]]
) -> Gate | None:
    """Return a Gate if validated, unsigned options request the pool's layout, with or without the host's overrides.

    `sources` returns the host's pool, profile and labels, and `layers` its overrides. Raises InvalidInput if these
    are invalid.
    """
    try:
        params = normalize_section_options(params)
    except Refused:  # the host refuses the section
        return None
    decoded = (decode(MIG_LAYOUT, one["settings"]) for one in params["wire_units"] or () if one["unit"] == MIG_LAYOUT)
    requested = next(decoded, (params["units"] or {}).get(MIG_LAYOUT))
    if not isinstance(requested, dict) or params["signed_spec"] is not None:
        return None
    pool, profile, labels = sources()
    pool_units = render(pool, profile, labels)
    if MIG_LAYOUT not in pool_units:
        return None
    if requested == pool_units[MIG_LAYOUT]:
        return Gate(params, pool, profile, labels)
    overridden = reduce(merge_units, layers(), pool_units).get(MIG_LAYOUT)
    is_overridden = requested == overridden and not refusal(MIG_LAYOUT, requested)
    return Gate(params, pool, profile, labels, requested) if is_overridden else None
