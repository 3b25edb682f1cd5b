# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the fleet document: the plan or status of every host, which is written as JSON and rendered as a page.

Within a version, keys are only added. An unknown value is `null`, and its key is still present. The keys are:

* ``kind`` "FleetReport", ``version`` 2, ``source``: "plan" or "status",
* ``summary``: counts of hosts by state (``hosts`` is their sum), ``drifted`` (hosts with steps to take), ``failing``
  (hosts with a unit that failed, whatever their state), ``reboot_required`` (hosts with nothing left to do but the
  reboot), ``reboot_later`` (hosts that will wait for one once their steps are taken); and ``pools``, the same counts
  for each pool,
* ``hosts``: by name, each

  * ``state``: ``converged``, ``progressing``, ``failed``, ``unreachable``, ``unknown`` where the plan itself failed, or
    ``unmanaged`` in the status of a host that has no configuration to keep,
  * ``message``: the section's message, or why there is no plan,
  * ``pool``, ``site``, ``class``: by the variables bcd_pool, bcd_site and bcd_class,
  * ``drift``: names of the units that have steps to take, ``failing``: of those that failed, ``unconverged``: of all
    that are not converged,
  * ``reboot_required``, ``observed_generation``, ``conditions`` (of the section),
  * ``units``: in the order of a pass, each with the keys that the unit's module returns: ``unit``, ``state``,
    ``changed``, ``reboot_required``, the lists ``steps``, ``pending``, ``conditions``, ``notes`` and ``diff`` (empty in
    a status), and where it failed ``reason``, ``retryable`` and ``msg``; last, where the host has assignments, the unit
    ``devices``,
  * ``devices``, null where it has none: the lists of allocations ``bound``, ``kept``, ``released`` and ``releasing``,
    the ``failures`` (``allocation_id``, ``reason``, ``message``), and the ``holds`` that are there (``allocation_id``,
    ``binding``, ``devices``, ``generation``),
  * ``reboot``: ``required`` and the ``reasons`` by unit, from the state file of this boot's last pass,
  * ``gpus``: ``index``, ``uuid``, ``pci``, ``name``, ``mig_mode``, ``layout``, ``slices`` (units of memory of the whole
    GPU, in which MIG devices have their place), ``sharing`` (``mode``, ``replicas``), ``allocations``, ``processes``
    (``pid``, ``name``), ``holders`` (``pid``, ``program``), ``mig_devices`` (``profile``, ``gi``, ``ci``, ``start``,
    ``size``, ``uuid``, ``allocation_id``) and ``slots``, those that are held (``slot``, ``allocation_id``),
    ``owners`` (``kind``, ``name``, ``parts``, ``certain``), ``health`` and ``problems``,
  * ``holds`` (``allocation_id``, ``binding``, ``devices``, ``generation``, ``releasing``, ``fault``), ``numa`` (``id``,
    ``cpus``, ``memory``, ``hugepages`` by size with ``total``, ``free``, ``surplus``), ``kernel``, ``driver`` (the
    version that is loaded), all as host_info has them, ``unreadable`` (a sentence on each that could not be read),
  * ``kept``, ``trust``, ``agent`` and ``patch``, as host_status has them; null of a plan.

These keys are present only where they apply: a host's ``unlisted_gpus`` (like ``gpus``, those that nvidia-smi lacks),
in a status its ``gpu_usage`` (as host_status has it),
a unit's ``removal`` and ``refused_by_config``, a host's ``removed`` and ``removing`` (all as the modules return them),
the ``kind`` of an agent's repair, a monitored host's ``health`` (its findings: ``code``, ``verdict``, ``uuid``,
``pci``, ``message``, ``count``), a host's unfinished or failed ``rollout`` (as host_status has it; it counts in
``state``), a wait's ``by_rollout``, the counts ``unmanaged``, ``sick``, ``overdue`` and ``removals`` (hosts with a
removal or a release), and ``patching``: for each ``pool`` with a patch state its newest ``request``, the number of its
``hosts`` and of those that have ``finished`` it, were ``patched`` or ``only_rebooted`` by it, the ``overdue``
hosts, and the others' ``waits`` (a ``code``, and a message for each of its ``hosts``).
An unreachable host may have a ``pool_note`` from the others' ``patch.pool_notes``.

The document does not say when it was made, so two reports of the same fleet are identical.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, cast, get_args

from ...module_utils.converge import summary
from ...module_utils.converge.summary import describe_releases, describe_removals, removal_label
from ...module_utils.engine.codes import REMOVED, REMOVING, UnitState
from ...module_utils.engine.results import UnitResult, WaitEntry
from ...module_utils.errors import join_texts
from ...module_utils.operations.diagnostics.owners import is_sick
from ...module_utils.operations.diagnostics.text import is_overdue
from ...module_utils.system.maintenance.rollout_status import state_with_rollout
from ..roles.signed_spec import value_of
from .host_facts import (
    FINDINGS,
    POOL_NOTES,
    as_unit,
    devices_of,
    facts_from_info,
    facts_from_status,
    is_devices_result,
    rollout_of,
)
from .patching import patching_by_pool
from .shapes import NUMBER, maybe, text

KIND = "FleetReport"
VERSION = 2

# The sources of a report.
PLAN = "plan"
STATUS = "status"

KILLED_CODES = (137, -9)  # the return code after SIGKILL, from a shell and from Python
UNIT_STATES: tuple[UnitState, ...] = get_args(UnitState)
STATES = (*UNIT_STATES, "unreachable", "unknown")
UNMANAGED = "unmanaged"
PLACE_KEYS = ("pool", "site", "class")
NO_PLACE: Mapping[str, Any] = dict.fromkeys(PLACE_KEYS)


def fleet_document(
    results: Mapping[str, Any],
    devices: Mapping[str, Any] | None = None,
    facts: Mapping[str, Any] | None = None,
    places: Mapping[str, Mapping[str, Any]] | None = None,
    source: str = PLAN,
) -> dict[str, Any]:
    """Return the fleet document for the registered results of `host_plan` or `host_status`, by host name.

    For a plan, `devices` has the `cdi_holds` results of hosts with assignments, and `facts` the `host_info` results.
    `places` has each host's pool, site and class.
    """
    devices = devices or {}
    facts = facts or {}
    places = places or {}
    by_name = {text(name): name for name in results}
    hosts = {}
    for name in sorted(by_name):
        key = by_name[name]
        place = {**NO_PLACE, **_mapping(places.get(key))}
        result = _mapping(results[key])
        if source == STATUS:
            entry = _host_from_status(result)
        else:
            entry = _host_from_plan(result, _mapping(devices.get(key)), _mapping(facts.get(key)))
        hosts[name] = {**place, **_with_health(_with_rollout(entry, result), _mapping(result.get("health")))}
    _add_pool_notes(hosts, results)
    counts = {**_counts(hosts.values()), "pools": _counts_by_pool(hosts.values())}
    document = {"kind": KIND, "version": VERSION, "source": source, "summary": counts, "hosts": hosts}
    if patching := patching_by_pool(hosts):
        document["patching"] = patching
    return document


def _add_pool_notes(hosts: Mapping[str, dict[str, Any]], results: Mapping[str, Any]) -> None:
    """Give each unreachable host the newest note that a host of its pool has on it."""
    unreachable = {name for name, host in hosts.items() if host["state"] == "unreachable"}
    for replica, result in results.items():
        patch = _mapping(_mapping(result).get("patch"))
        notes = maybe(patch.get("pool_notes"), POOL_NOTES) or {}
        for name in unreachable.intersection(notes):
            host = hosts[name]
            is_newer = "pool_note" not in host or notes[name]["noted_at"] > host["pool_note"]["noted_at"]
            if is_newer and host["pool"] == hosts[text(replica)]["pool"]:
                host["pool_note"] = notes[name]


def _with_rollout(host: dict[str, Any], result: Mapping[str, Any]) -> dict[str, Any]:
    """Add an unfinished or failed rollout, with which the host is not converged."""
    rollout = rollout_of(result)
    if rollout is None:
        return host
    message = join_texts(rollout["message"], host["message"])
    return {**host, "state": state_with_rollout(host["state"], rollout), "message": message, "rollout": rollout}


def _with_health(host: dict[str, Any], health: Mapping[str, Any]) -> dict[str, Any]:
    """Add the findings of a monitored host. Its conditions are already there if it has a section."""
    findings = maybe(health.get("findings"), FINDINGS)
    if findings is None:
        return host
    more = [condition for condition in _conditions(health) if condition not in host["conditions"]]
    return {**host, "conditions": [*host["conditions"], *more], "health": findings}


def _counts_by_pool(hosts: Iterable[Mapping[str, Any]]) -> dict[str, dict[str, int]]:
    members: dict[str, list[Mapping[str, Any]]] = {}
    for host in hosts:
        if host["pool"] is not None:
            members.setdefault(host["pool"], []).append(host)
    return {pool: _counts(members[pool]) for pool in sorted(members)}


def _counts(entries: Iterable[Mapping[str, Any]]) -> dict[str, int]:
    hosts = list(entries)
    states = [host["state"] for host in hosts]
    optional = {
        UNMANAGED: states.count(UNMANAGED),
        "removals": sum(1 for host in hosts if removals_of(host)),
        "next_boot_broken": sum(1 for host in hosts if summary.broken_boot_message(host["conditions"])),
        "sick": sum(map(is_sick, hosts)),
        "overdue": sum(map(is_overdue, hosts)),
    }
    return {
        "hosts": len(hosts),
        **{state: states.count(state) for state in STATES},
        "drifted": sum(1 for host in hosts if host["drift"]),
        "failing": sum(1 for host in hosts if is_failing(host)),
        "reboot_required": sum(1 for host in hosts if host["reboot_required"] and not host["drift"]),
        "reboot_later": sum(1 for host in hosts if host["reboot_required"] and host["drift"]),
        **{key: count for key, count in optional.items() if count},
    }


def removals_of(host: Mapping[str, Any]) -> list[str]:
    """Return a line for each kind of removal and release of a host in the document."""
    return [*describe_removals(host["units"]), *describe_releases(host.get("devices") or {}, planned=True)]


def reboot_reasons(document: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    """Return each host's reboot reasons by unit. A status takes them from the state file, as `reboot` does."""
    by_host = {}
    for name, host in document["hosts"].items():
        if document["source"] == PLAN:
            by_host[name] = summary.reboot_reasons(host["units"])
        elif host["reboot"] is not None:
            by_host[name] = dict(host["reboot"]["reasons"])
    return {name: reasons for name, reasons in by_host.items() if reasons}


def is_failing(host: Mapping[str, Any]) -> bool:
    """Return whether a host has a failed unit. Its state stays "progressing" while another unit waits."""
    return bool(host["failing"]) or host["state"] == "failed"


def task_error(result: Mapping[str, Any]) -> str:
    """Return in one line why a task produced no result, or "" if it gives no reason."""
    if result.get("rc") in KILLED_CODES:
        return f"The module was killed (rc {result['rc']}), possibly for lack of memory. It is safe to run again."
    return " ".join(text(result.get("msg")).split())


def verdict(result: Any, fail_on: str) -> str:
    """Return why a host's plan fails the playbook, or "" if it does not.

    A missing plan or status always fails, and drift alone never does. `fail_on` sets the threshold for the rest:
    `terminal` for permanent failures, `failed` also for units that could not be planned, `progressing` also for
    units that wait, and `never` for none.
    """
    if fail_on not in summary.FAIL_ON:
        raise ValueError(f"Invalid fail_on {fail_on!r}: use one of {', '.join(summary.FAIL_ON)}.")
    if _is_status(_mapping(result)):
        return ""
    if is_devices_result(_mapping(result)):
        unit = normalize_unit(as_unit(result))
        return summary.message_of([unit]) if summary.fails([unit], fail_on) else ""
    return _section_verdict(_host_entry(_mapping(result)), fail_on)


def _section_verdict(host: Mapping[str, Any], fail_on: str) -> str:
    if host["state"] in ("unreachable", "unknown"):
        return str(host["message"])
    units = host["units"]
    if not units and host["state"] != "converged":  # the section itself is invalid, such as a unit named twice
        section: Any = {"unit": "host", "state": host["state"], "reason": "", "pending": [], "steps": [], "msg": ""}
        return str(host["message"]) if summary.fails([section], fail_on) else ""
    failing = [unit for unit in units if summary.fails([unit], fail_on)]
    if not failing:
        return ""
    return join_texts(summary.message_of(failing), *describe_removals(units))


def _host_from_plan(result: Mapping[str, Any], devices: Mapping[str, Any], facts: Mapping[str, Any]) -> dict[str, Any]:
    if facts.get("unreachable") and result.get("skipped"):  # the first task found the host unreachable
        result = facts
        facts = {}
    host = _with_devices(_host_entry(result), devices)
    return {**host, **facts_from_info(facts, task_error(facts), result.get("health")), "kept": None}


def _is_status(result: Mapping[str, Any]) -> bool:
    return isinstance(result.get("kept"), str) and isinstance(result.get("state"), str)


def _host_from_status(result: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a status to the form of a plan, with the host's observed facts."""
    if not _is_status(result):
        return {**_host_entry(result), **facts_from_info({}, ""), "kept": None}
    kept = text(result["kept"])
    state = result["state"]
    devices = _mapping(result.get("devices"))
    section = _mapping(result.get("section"))
    if not section:  # the host has no applied configuration, or it is unreadable
        section = {"state": "converged"} if devices else {"state": state, "message": kept}
    unit = {**devices, "unit": "devices", "state": text(devices.get("state")).lower(), "section": devices}
    host = _with_devices(_host_entry({"units": result.get("units"), "section": section}), unit if devices else {})
    if (boot := _mapping(result.get("next_boot_broken"))) and not summary.broken_boot_message(host["conditions"]):
        host["conditions"] += _conditions({"conditions": [boot]})
    observed = facts_from_status(result)
    host["reboot_required"] = host["reboot_required"] or bool((observed["reboot"] or {}).get("required"))
    return {**host, **observed, "kept": kept}


def _host_entry(result: Mapping[str, Any]) -> dict[str, Any]:
    section = _mapping(result.get("section"))
    units = [normalize_unit(unit) for unit in _mappings(result.get("units"))]
    state = _reported_state(result, section)
    entry = {
        "state": state if state in (*STATES, UNMANAGED) else "unknown",
        "message": text(section.get("message")) or _missing_plan_message(state, result),
        **_unit_lists(units),
        "reboot_required": any(unit["reboot_required"] for unit in units),
        "observed_generation": maybe(section.get("observed_generation"), NUMBER),
        "conditions": _conditions(section),
        "units": units,
        "devices": None,
    }
    for key, removals in (("removed", REMOVED), ("removing", REMOVING)):
        if names := [unit["unit"] for unit in units if unit.get("removal") in removals]:
            entry[key] = names
    return entry


def _reported_state(result: Mapping[str, Any], section: Mapping[str, Any]) -> str:
    if result.get("unreachable"):
        return "unreachable"
    if section.get("state"):
        return str(section["state"]).lower()
    if result.get("skipped"):  # its signed spec manages no unit
        return "converged"
    return "unknown"


def _unit_lists(units: list[UnitResult]) -> dict[str, list[str]]:
    return {
        "drift": [unit["unit"] for unit in units if summary.steps_left(unit)],
        "failing": [unit["unit"] for unit in units if "reason" in unit],
        "unconverged": [unit["unit"] for unit in units if unit["state"] != "converged"],
    }


def _with_devices(host: dict[str, Any], result: Mapping[str, Any]) -> dict[str, Any]:
    """Return the host with its cdi_holds result merged in, if it has one."""
    if not is_devices_result(result):
        return host
    unit = normalize_unit(as_unit(result))
    if unit["state"] not in UNIT_STATES:
        return host
    messages = [host["message"]]
    if unit["state"] != "converged" or "reason" in unit:
        messages.append(summary.message_of([unit]))
    units = [*host["units"], unit]
    return {
        **host,
        "state": _state_with_devices(host["state"], unit["state"]),
        "message": join_texts(*messages),
        **_unit_lists(units),
        "conditions": [*host["conditions"], *unit["conditions"]],
        "units": units,
        "devices": devices_of(result),
    }


def _state_with_devices(host: str, devices: str) -> str:
    if host == "converged":
        return devices
    if host == "failed" and devices == "progressing":  # another pass still has work to do
        return "progressing"
    return host


def _missing_plan_message(state: str, result: Mapping[str, Any]) -> str:
    """Return why a host has no plan, or "" if it has one."""
    if state == "unreachable":
        return task_error(result) or "The host is unreachable."
    if state == "unknown":
        return task_error(result) or "The host returned no result. See the playbook's output."
    return ""


def normalize_unit(result: Mapping[str, Any]) -> UnitResult:
    """Coerce an untrusted unit result to the shape that the modules return. Unknown codes are kept."""
    pending = [_wait(wait) for wait in _mappings(result, "pending")]
    unit: dict[str, Any] = {
        **_texts(result, "unit", "state"),
        "changed": bool(result.get("changed")),
        "reboot_required": any(wait["reason"] == "RebootRequired" for wait in pending),
        "steps": [
            {**_texts(step, "action", "disruption"), "done": bool(step.get("done"))}
            for step in _mappings(result, "steps")
        ],
        "pending": pending,
        "conditions": _conditions(result),
        "notes": [text(note) for note in _list(result.get("notes"))],
        "diff": [
            _texts(each, "before_header", "after_header", "before", "after") for each in _mappings(result, "diff")
        ],
    }
    if result.get("reason"):
        unit["retryable"] = bool(result.get("retryable"))
        unit.update(_texts(result, "reason", "msg"))
        if result.get("refused_by_config"):
            unit["refused_by_config"] = True
    if removal_label(result):
        unit["removal"] = text(result.get("removal"))
    return cast(UnitResult, unit)


def _wait(wait: Mapping[str, Any]) -> WaitEntry:
    entry = cast(WaitEntry, _texts(wait, "reason", "message"))
    if wait.get("by_rollout"):
        entry["by_rollout"] = True
    return entry


def _conditions(result: Mapping[str, Any]) -> list[dict[str, str]]:
    return [_texts(each, "type", "status", "reason", "message") for each in _mappings(result, "conditions")]


# Results from hosts are untrusted. These functions drop any value that has an unexpected type.


def _mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, Iterable) and not isinstance(value, (str, bytes, Mapping)) else []


def _mappings(value: Any, key: str = "") -> list[Mapping[str, Any]]:
    items = _mapping(value).get(key) if key else value
    return [each for each in _list(items) if isinstance(each, Mapping)]


def _texts(result: Mapping[str, Any], *names: str) -> dict[str, str]:
    return {name: text(result.get(name)) for name in names}


def places(hosts: Iterable[str], variables: Mapping[str, Mapping[str, Any]]) -> dict[str, dict[str, str | None]]:
    """Return the `pool`, `site` and `class` of each host, with None for a variable that is missing or not a name."""
    return {
        host: {part: _place_name(value_of(variables[host], f"bcd_{part}")) for part in PLACE_KEYS} for host in hosts
    }


def _place_name(value: Any) -> str | None:
    return text(value) if isinstance(value, (str, int)) and not isinstance(value, bool) and value != "" else None
