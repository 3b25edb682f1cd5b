# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's section of the HTML report: its facts, messages, GPUs, holds and huge pages."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from markupsafe import Markup

from ...module_utils.converge.summary import describe_agent_action
from ...module_utils.operations.diagnostics.owners import all_gpus
from ...module_utils.operations.diagnostics.text import has_patch_state, patch_facts
from .document import removals_of
from .messages import host_wide_reasons, reasons
from .page_devices import GpuDiagrams, render_hugepages
from .page_units import UnitEntries, has_details
from .templating import render

Host = Mapping[str, Any]
UNCHANGED = "unchanged"
# The effect of the next run on a hold, by the list of the devices result that names it.
NEXT_RUN = {"kept": UNCHANGED, "released": "would be released", "releasing": "waiting for pods that use its devices"}


def render_host(name: str, host: Host, anchor: str, entries: UnitEntries, diagrams: GpuDiagrams, runs: str) -> Markup:
    """Render a collapsible section. The script shows it in a panel, with the unit entries in place of their links."""
    holds = list(_hold_rows(host))
    return render(
        "host",
        name=name,
        host=host,
        anchor=anchor,
        facts=[(label, text) for label, text in (*_facts(host), ("runs", runs)) if text],
        removals=removals_of(host),
        host_wide=host_wide_reasons(host),
        unit_links=[
            (unit, entries.anchors[name, unit["unit"]])
            for unit in host["units"]
            if (name, unit["unit"]) in entries.anchors
        ],
        reboot_reasons=_stored_reboot_reasons(host),
        gpus=diagrams.render(all_gpus(host)),
        holds=holds,
        holds_change=any(row[-1] != UNCHANGED for row in holds),
        hugepages=render_hugepages(host.get("numa") or ()),
        idle_units=", ".join(unit["unit"] for unit in host["units"] if not has_details(unit)),
    )


def _facts(host: Host) -> Iterator[tuple[str, str]]:
    for key in ("pool", "site", "class", "kernel", "driver"):
        yield key, str(host.get(key) or "")
    if has_patch_state(host):
        yield from patch_facts(host["patch"])
    if host["observed_generation"] is not None:
        yield "generation", str(host["observed_generation"])
    if trust := host.get("trust"):
        yield "trust", str(trust.get("fault") or trust.get("demand") or "no signed spec required")
    if agent := host.get("agent"):
        yield "agent", str(agent.get("fault") or _describe_agent(agent))


def _describe_agent(agent: Mapping[str, Any]) -> str:
    states = [
        f"{section} {str(result.get('state')).lower()}"
        for section, result in (agent.get("last") or {}).items()
        if isinstance(result, Mapping)
    ]
    actions = [describe_agent_action(each) for each in agent.get("repairs") or ()]
    return "; ".join([", ".join(states), *actions[-3:]]).strip("; ")


def _stored_reboot_reasons(host: Host) -> list[tuple[str, str]]:
    """Return the reboot reasons from the host's state file that no unit result repeats."""
    reported = {unit["unit"] for unit in host["units"] for reason, _text in reasons(unit) if reason == "RebootRequired"}
    stored = (host.get("reboot") or {}).get("reasons") or {}
    return [(unit, message) for unit, message in stored.items() if unit not in reported]


def _hold_rows(host: Host) -> Iterator[tuple[str, str, str, str]]:
    """Yield the allocation, devices, binding and next change of each hold: as planned, or else as observed."""
    devices = host.get("devices") or _observed_devices(host)
    gpus = _gpu_names(host)
    next_run = {name: effect for key, effect in NEXT_RUN.items() for name in devices.get(key, ())}
    held = set()
    for hold in devices["holds"]:
        name = str(hold.get("allocation_id"))
        held.add(name)
        binding = str(hold.get("binding") or "").replace("BINDING_", "").lower()
        yield name, _describe_devices(hold, gpus), binding, next_run.get(name, UNCHANGED)
    for name in devices.get("bound", ()):
        if name not in held:
            yield name, "", "", "would be bound"
    for failure in devices.get("failures", ()):
        yield failure["allocation_id"], "", "", f"{failure['reason']}: {failure['message']}"


def _observed_devices(host: Host) -> dict[str, Any]:
    """Return the holds in a host's facts, in the form of a plan's `devices`."""
    holds = host.get("holds") or ()
    return {"holds": holds, "releasing": [hold.get("allocation_id") for hold in holds if hold.get("releasing")]}


def _gpu_names(host: Host) -> dict[str, str]:
    gpus = host.get("gpus") or ()
    return {str(gpu.get("uuid")): f"GPU {gpu['index']}" for gpu in gpus if gpu.get("index") is not None}


def _describe_devices(hold: Mapping[str, Any], gpu_names: Mapping[str, str]) -> str:
    listed = ", ".join(_device_name(device, gpu_names) for device in hold["devices"])
    return hold.get("fault") or listed or "every GPU"


def _device_name(device: str, gpu_names: Mapping[str, str]) -> str:
    """Shorten GPU-<uuid>/gi7/ci0 to "GPU 3 gi7/ci0"."""
    uuid, _slash, part = device.partition("/")
    return f"{gpu_names[uuid]} {part}".rstrip() if uuid in gpu_names else device
