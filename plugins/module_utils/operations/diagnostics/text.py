# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Present status and doctor results: summarize a host's facts, and format results for a terminal.

Text contains no control characters, and apart from tables fits 100 columns. The summary is built on the host for its
status and on the controller for a plan's report, so both assign MIG devices and slots to allocations in the same way.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator, Mapping
from itertools import dropwhile
from textwrap import TextWrapper
from typing import Any

from ...converge import summary
from ...converge.summary import describe_agent_action, describe_releases, with_removal
from ...converge.writers import describe_others
from ...engine import unit_names
from ...engine.results import UnitResult
from ...engine.state_format import is_unix_time
from ...engine.writer_kinds import FLEET, INVENTORY, SPEC
from ...formats.text import counted, join_first, printable_line
from ...nvidia.gpu import mig_atom
from ...system.maintenance.rollout_status import rollout_label
from ...system.maintenance.updates import INTENDED, describe_left_out
from ..health.text import format_health
from .owners import health_label, is_sick

# It runs to the end of its clause. Its first part alone would take every host.
PLAYBOOK_COMMAND = re.compile(r"ansible-playbook (?:-i \S+|.)*?(?:[.,](?= )|$)")
COLUMNS = 100
GPUS = "GPUs"  # the title of the table
USAGE_COLUMNS = ("GPU", "model", "health", "owner", "account", "memory", "since (UTC)")
MAX_OWNERS = 3  # in a row
MAX_ITEMS = 10  # per list
NAMED_OTHERWISE = ("RebootRequired", "GpuUnhealthy", "NextBootBroken")  # a host's state has its own words for these

Result = Mapping[str, Any]

GPU_KEYS = (
    "index", "uuid", "pci", "name", "mig_mode", "layout", "slices", "sharing", "allocations", "processes", "holders",
)  # fmt: skip
SLOT = re.compile(r"(?P<gpu>[^/]+)/s(?P<slot>[0-9]{1,9})")
# The start of an `unreadable` message about a fact, or part of a fact, that a summary includes.
SUMMARIZED_FACT = re.compile(r"(?:gpus|tenants|holds|numa|kernel|driver|reboot_required|reboot_reasons)[\[.:]")

Facts = Mapping[str, Any]


def wrapped(head: str, text: str) -> list[str]:
    """Wrap the text after `head` with a hanging indent. Names, ids and a playbook's command are never split."""
    wrapper = TextWrapper(
        COLUMNS,
        initial_indent=head,
        subsequent_indent=" " * min(len(head), COLUMNS // 2),
        break_long_words=False,
        break_on_hyphens=False,
    )
    joined = PLAYBOOK_COMMAND.sub(lambda match: match[0].replace(" ", "\0"), printable_line(text))
    return [line.replace("\0", " ") for line in wrapper.wrap(joined)] or [head.rstrip()]


def table(rows: Iterable[tuple[str, ...]], indent: str = "  ") -> list[str]:
    """Format rows with aligned columns."""
    cells = [tuple(printable_line(cell) for cell in row) for row in rows]
    widths = [max(map(len, column)) for column in zip(*cells)]
    return [indent + "  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip() for row in cells]


def abbreviate(items: Iterable[Any]) -> str:
    """Join the first items with commas, and count the rest."""
    return join_first(map(str, items), MAX_ITEMS)


def format_doctor(result: Result) -> list[str]:
    """Format one paragraph for each finding, then the count of each level."""
    findings = result["findings"]
    width = max((len(finding["check"]) for finding in findings), default=0)
    lines = [
        line
        for finding in findings
        for line in wrapped(f"{finding['level']:8} {finding['check']:{width}}  ", finding["message"])
    ]
    levels = [finding["level"] for finding in findings]
    failures, warnings = (counted(levels.count(level), level) for level in ("failure", "warning"))
    totals = f"{failures}, {warnings}, {levels.count('ok')} ok"
    return [*lines, f"{result['state']}: {totals}"]


def with_conditions(state: str, conditions: Iterable[Mapping[str, Any]]) -> str:
    """Name the conditions after "converged", which would otherwise pass for a host that works."""
    if state != "converged":
        return state
    types = dict.fromkeys(condition["type"] for condition in conditions)
    return ", ".join((state, *(name for name in types if name not in NAMED_OTHERWISE)))


def format_status(result: Result) -> list[str]:
    """Format a status part by part, omitting empty parts."""
    reboot = ", reboot required" if (result["reboot"] or {}).get("required") else ""
    if result.get("next_boot_broken"):
        reboot = ", next boot broken"
    sick = ", sick GPUs" if is_sick(result) else ""
    rollout = f", {rollout_label(result['rollout'])}" if result.get("rollout") else ""
    overdue = ", patch overdue" if is_overdue(result) else ""
    conditions = (entry for part in ("section", "devices") for entry in (result[part] or {}).get("conditions", ()))
    state = with_conditions(result["state"], conditions)
    lines = [printable_line(f"{result['hostname']}: {state}{rollout}{reboot}{sick}{overdue}")]
    lines += wrapped("  configuration: ", result["kept"])
    parts = (
        ("next boot", _format_next_boot),
        ("rollout", _format_rollout),
        ("driver", _format_driver),
        ("patch", _format_patch),
        ("units", _format_units),
        ("writers", _format_writers),
        ("devices", _format_devices),
        ("health", _format_health),
        ("holds", _format_holds),
        ("trust", _format_trust),
        ("agent", _format_agent),
        (GPUS, _format_gpus),
    )
    for title, format_part in parts:
        part_lines = list(format_part(result))
        if part_lines:
            lines += ["", title, *part_lines]
    for sentence in result["unreadable"]:
        lines += wrapped("unreadable: ", sentence)
    return lines


def without_gpus(report: list[str]) -> list[str]:
    """Return the lines of `format_status` without the table of GPUs, for a report that has one for all hosts."""
    if GPUS not in report:
        return report
    start = report.index(GPUS)
    return [*report[: start - 1], *dropwhile(lambda line: line.startswith(" "), report[start + 1 :])]


def _format_next_boot(result: Result) -> Iterator[str]:
    if condition := result.get("next_boot_broken"):
        yield from wrapped("  ", condition["message"])
    for warning in result.get("warnings", ()):
        yield from wrapped("  ", warning)


def _format_rollout(result: Result) -> Iterator[str]:
    if result.get("rollout"):
        yield from wrapped("  ", result["rollout"]["message"])


def _format_driver(result: Result) -> Iterator[str]:
    if result.get("ended_branch"):
        yield from wrapped("  ", result["ended_branch"])


def is_overdue(host: Result) -> bool:
    """Return whether the patch of a status, or of a host in a report, is known to be overdue."""
    return bool((host.get("patch") or host.get("pool_note") or {}).get("overdue"))


def has_patch_state(host: Result) -> bool:
    """Return whether a host is known to have had a request or a patch, or to expect one."""
    patch = host.get("patch") or {}
    return any(patch.get(key) for key in ("last_request", "pending", "patched_at", "overdue_at", "left_out"))


def format_date(seconds: int | None) -> str:
    """Format a Unix time as a day in UTC. Return "" if it is unknown."""
    return time.strftime("%Y-%m-%d", time.gmtime(seconds)) if seconds and is_unix_time(seconds) else ""


def patch_facts(patch: Result) -> Iterator[tuple[str, str]]:
    """Yield the label and text of each part of a patch state."""
    finished = format_date(patch["finished_at"])
    patched = format_date(patch["patched_at"])
    if patch["last_request"]:
        yield "last request", f"{name_last_request(patch)}, finished {finished or 'on an unknown date'}"
    elif not patched:
        yield "last request", "none"
    if patched and patched != finished:
        yield "last patch", patched
    if update := patch.get("last_update"):
        yield f"updated on {format_date(update['at'])}", " ".join((update["summary"], *update["warnings"]))
    yield from left_out_facts(patch)
    if patch["overdue_at"]:
        yield "overdue since" if patch["overdue"] else "next patch due by", format_date(patch["overdue_at"])
    if patch["pending"]:
        yield "pending request", abbreviate(patch["pending"])
    if wait := patch["wait"]:
        yield "waiting", f"{wait['code']}: {wait['message']}"


def name_last_request(patch: Result) -> str:
    """Return the name of the last request, with a mark if it was no patch."""
    name: str = patch["last_request"]
    return f"{name} (reboot only)" if name in (patch.get("reboots") or ()) else name


def left_out_facts(patch: Result) -> Iterator[tuple[str, str]]:
    """Yield the label and text of each group of updates that the last patch left out."""
    for group in patch.get("left_out") or ():
        label = "left out on purpose" if group["cause"] in INTENDED else "not fully patched"
        yield label, describe_left_out([group])


def _format_patch(result: Result) -> Iterator[str]:
    if not has_patch_state(result):
        return
    for label, text in (*patch_facts(result["patch"]), ("kernel", result["kernel"]), ("driver", result["driver"])):
        if text:
            yield from wrapped(f"  {label}: ", text)


def _format_units(result: Result) -> Iterator[str]:
    units = result["units"] or ()
    if not units and (result["section"] or {}).get("message"):  # an error before the first unit
        yield from wrapped(f"  {result['section']['state'].lower()}: ", result["section"]["message"])
    width = max((len(unit["unit"]) for unit in units), default=0)
    for unit in units:
        yield f"  {printable_line(unit['unit']):{width}}  {with_removal(unit['state'], unit)}"
        for line in _unit_details(unit):
            yield from wrapped("      ", line)


def _format_writers(result: Result) -> Iterator[str]:
    """Say who has set what, unless one inventory or NodeSpec has set all."""
    claims = result.get("writers") or ()
    writers = {claim["writer"] for claim in claims}
    lines = [] if writers <= {FLEET, INVENTORY} or writers == {SPEC} else describe_others(claims)
    if unenforced := result.get("unenforced"):
        lines.append(f"Not enforced until an input lists them: {', '.join(unenforced)}.")
    for line in lines:
        yield from wrapped("  ", line)


def _unit_details(unit: UnitResult) -> Iterator[str]:
    name = unit["unit"]
    if "msg" in unit:
        yield f"{unit['reason']}: {unit_names.unnamed(name, unit['msg'])}"
    for wait in unit["pending"]:
        yield f"waiting ({wait['reason']}): {unit_names.unnamed(name, wait['message'])}"
    left = [step["action"] for step in summary.steps_left(unit)]
    if left:
        yield f"planned: {abbreviate(left)}"
    for condition in unit["conditions"]:
        yield _describe_condition(condition)
    for note in unit.get("advice", ()):
        yield f"warning: {unit_names.unnamed(name, note)}"


def _describe_condition(condition: Mapping[str, Any]) -> str:
    return f"{condition['type']} ({condition['reason']}): {condition['message']}"


def _format_devices(result: Result) -> Iterator[str]:
    devices = result["devices"]
    if devices is not None and (devices["message"] or devices["state"] != summary.CONVERGED):
        yield from wrapped(f"  {devices['state'].lower()}: ", devices["message"])
    for condition in (devices or {}).get("conditions", ()):
        yield from wrapped("  ", _describe_condition(condition))
    for note in (devices or {}).get("advice", ()):
        yield from wrapped("  warning: ", note)
    for line in describe_releases(devices or {}, planned=True):
        yield from wrapped("  ", line)


def usage_cells(row: Result) -> tuple[str, ...]:
    """Return the texts of a row of `gpu_usage`, in the order of USAGE_COLUMNS. A hold is the first owner."""
    since = row["since"]
    owners = [f"{owner} (idle)" if row["idle"] and at == 0 else owner for at, owner in enumerate(row["owners"])]
    return (
        row["device"],
        (row["model"] or "?").removeprefix("NVIDIA "),
        health_label(row).removeprefix("health "),
        join_first(owners, MAX_OWNERS),
        join_first(row["accounts"], MAX_OWNERS) or "-",
        "-" if row["memory_mib"] is None else f"{row['memory_mib']} MiB",
        time.strftime("%Y-%m-%d %H:%M", time.gmtime(since)) if since and is_unix_time(since) else "-",
    )


def format_fleet_gpus(hosts: Mapping[str, Result]) -> list[str]:
    """Format one table of the devices of these hosts of a fleet document."""
    rows = [(name, *usage_cells(row)) for name, host in hosts.items() for row in host.get("gpu_usage") or ()]
    return table([("host", *USAGE_COLUMNS), *rows], "") if rows else []


def _format_gpus(result: Result) -> list[str]:
    rows = [usage_cells(row) for row in result.get("gpu_usage") or ()]
    return table([USAGE_COLUMNS, *rows]) if rows else []


def _format_health(result: Result) -> Iterator[str]:
    if "health" not in result:
        return
    for line in format_health(result["health"]):
        yield from wrapped("  ", line)


def _format_holds(result: Result) -> Iterator[str]:
    """Format the holds that the table of GPUs does not show whole."""
    shown = {row["id"] for row in result.get("gpu_usage") or ()}
    for hold in result["holds"] or ():
        if shown.issuperset(hold["devices"]) and not hold["fault"]:
            continue
        state = ", releasing" if hold["releasing"] else ""
        bound = f" of generation {hold['generation']}" if hold["generation"] else ""  # 0 unless the user set one
        yield from wrapped(f"  {printable_line(hold['allocation_id'])}  ", f"{hold['binding'] or 'hold'}{bound}{state}")
        yield from wrapped("      ", hold["fault"] or abbreviate(hold["devices"]))


def _format_trust(result: Result) -> Iterator[str]:
    trust = result["trust"]
    if trust is None:
        return
    if trust["fault"]:
        yield from wrapped("  ", trust["fault"])
    if trust["demand"] or not trust["fault"]:  # after an error the requirement is unknown, and nothing is applied
        yield from wrapped("  ", trust["demand"] or "Signed specs are not required.")
    if trust["node_id"]:
        yield from wrapped("  ", f"Bound to node {trust['node_id']} by the {trust['binding']}.")
    if trust["generation"] is not None:
        yield from wrapped("  ", f"Last accepted generation: {trust['generation']}.")


def _format_agent(result: Result) -> Iterator[str]:
    agent = result["agent"]
    if agent and agent["fault"]:
        yield from wrapped("  ", agent["fault"])
    last = (agent or {}).get("last")
    if not last:
        return
    for part in ("host", "devices"):
        end = last.get(part)
        if end:
            yield from wrapped("  ", f"{part}: {end['state'].lower()} {end['message']}")
    repairs = agent["repairs"]
    for repair in repairs[-MAX_ITEMS:]:
        if "kind" in repair:
            yield from wrapped("  ", describe_agent_action(repair))
        else:
            yield from wrapped("  repaired: ", f"{repair['unit']}: {repair['action']}")


def summarize_facts(facts: Facts) -> dict[str, Any]:
    """Return a summary of host_info's facts, with None for unreadable values.

    `reboot` has "required" and "reasons" as of the last pass in this boot. `gpus` lists each GPU with its MIG
    devices and slots and their holders. `driver` is the loaded version.
    """
    return {
        "reboot": _reboot(facts),
        "gpus": _summarize_gpus(facts),
        "holds": facts["holds"],
        "numa": facts["numa"],
        "kernel": facts["kernel"],
        "driver": None if facts["driver"] is None else facts["driver"]["loaded"],
    }


def summary_errors(unreadable: list[str]) -> list[str]:
    """Return the `unreadable` messages that concern the summarized facts."""
    return [sentence for sentence in unreadable if SUMMARIZED_FACT.match(sentence)]


def _reboot(facts: Facts) -> dict[str, Any] | None:
    if facts["reboot_required"] is None or facts["reboot_reasons"] is None:
        return None
    return {"required": facts["reboot_required"], "reasons": facts["reboot_reasons"]}


def _summarize_gpus(facts: Facts) -> list[dict[str, Any]] | None:
    if facts["gpus"] is None:
        return None
    holders = {
        device: hold["allocation_id"]
        for hold in facts["holds"] or ()
        if not hold["fault"]
        for device in hold["devices"]
    }
    return [
        {
            **{key: gpu[key] for key in GPU_KEYS},
            "mig_devices": _mig_devices(gpu, holders),
            "slots": None if facts["holds"] is None else _slots(gpu, holders),
        }
        for gpu in facts["gpus"]
    ]


def _mig_devices(gpu: Facts, holders: Mapping[str, str]) -> list[dict[str, Any]] | None:
    """Return the GPU's MIG devices, each with the allocation that holds it."""
    if gpu["mig_devices"] is None:
        return None
    return [
        {**part, "allocation_id": holders.get(mig_atom(gpu["uuid"], part["gi"], part["ci"]))}
        for part in gpu["mig_devices"]
    ]


def _slots(gpu: Facts, holders: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the held slots. Only the allocator knows how many more there are."""
    matches = ((SLOT.fullmatch(device), allocation) for device, allocation in holders.items())
    held = sorted(
        (int(slot["slot"]), allocation_id) for slot, allocation_id in matches if slot and slot["gpu"] == gpu["uuid"]
    )
    return [{"slot": number, "allocation_id": allocation} for number, allocation in held]
