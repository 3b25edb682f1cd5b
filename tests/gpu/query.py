# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`nvidia-smi --query-gpu` and `--query-compute-apps` over a simulated machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .cards import Card
from .fields import FIELDS, fabric, field_text, rejection

if TYPE_CHECKING:
    from .model import Machine

Said = tuple[int, str]
HELP = "Please run 'nvidia-smi -h' for help.\n\n"
ALIASES = {
    "gpu_uuid": "uuid",
    "gpu_name": "name",
    "gpu_bus_id": "pci.bus_id",
    "gpu_serial": "serial",
    "used_memory": "used_gpu_memory",
    "name": "name",
}
UNITS = {name: field.unit for name, field in FIELDS.items() if field.unit} | {"used_gpu_memory": "MiB"}
FABRIC_SUMMARIES = ("N/A", "Healthy", "Unhealthy", "Limited Capacity")  # by their numbers in nvml.h
APPS = ("gpu_name", "gpu_bus_id", "gpu_serial", "gpu_uuid", "pid", "process_name", "name", "used_gpu_memory")


def _format(given: str | None) -> tuple[set[str], str]:
    """The modifiers of --format, with what is printed when they are wrong."""
    if given is None:
        return set(), f'"--format=" switch is missing. {HELP}'
    words = set(given.split(","))
    if not words <= {"csv", "noheader", "nounits"}:
        return words, "Format modifier is not recognized.\n"
    return words, ""


def _csv(names: list[str], rows: list[list[str]], words: set[str]) -> str:
    """Rows of texts with their units, and the line of names over them."""
    units = {} if "nounits" in words else UNITS
    head = ", ".join(f"{name} [{UNITS[name]}]" if name in UNITS else name for name in names)
    lines = [] if "noheader" in words else [head]
    for row in rows:
        lines.append(
            ", ".join(
                f"{text} {units[name]}" if name in units and not text.startswith("[") else text
                for name, text in zip(names, row)
            )
        )
    return "".join(line + "\n" for line in lines)


def gpus(machine: Machine, chosen: list[Card], fields: str, form: str | None) -> tuple[int, str]:
    """--query-gpu."""
    words, wrong = _format(form)
    if wrong:
        return 2, wrong
    names = [ALIASES.get(name, name) for name in fields.split(",")]
    for name, given in zip(names, fields.split(",")):
        if name not in FIELDS or machine.branch < FIELDS[name].since:
            return rejection(given)
    return 0, _csv(names, [[field_text(machine, card, name) for name in names] for card in chosen], words)


def _health(health: dict[str, int]) -> str:
    ecc = "".join(
        f"<{period}><dram_uncorrectable>{health.get(period, 0)}</dram_uncorrectable></{period}>"
        for period in ("volatile", "aggregate")
    )
    pending, failed = ("Yes" if health.get(name) else "No" for name in ("remap_pending", "remap_failed"))
    slowdown = "Active" if health.get("slowdown") else "Not Active"
    return (
        f"<pci><pci_gpu_link_info><pcie_gen><max_link_gen>5</max_link_gen><current_link_gen>"
        f"{health.get('generation', 5)}</current_link_gen></pcie_gen>"
        f"<link_widths><max_link_width>16x</max_link_width><current_link_width>"
        f"{health.get('lanes', 16)}x</current_link_width></link_widths></pci_gpu_link_info></pci>"
        f"<clocks_event_reasons><clocks_event_reason_hw_slowdown>{slowdown}</clocks_event_reason_hw_slowdown>"
        f"</clocks_event_reasons><ecc_errors>{ecc}</ecc_errors><remapped_rows><remapped_row_pending>{pending}"
        f"</remapped_row_pending><remapped_row_failure>{failed}</remapped_row_failure></remapped_rows>"
    )


def xml(chosen: list[Card]) -> Said:
    """-q -x, reduced to the fabric and the health."""
    gpus = "".join(
        f'<gpu id="{card.pci}"><uuid>{card.uuid}</uuid>{_health(card.health)}'
        + "<fabric><state>{}</state><status>{}</status>".format(*fabric(card))
        + f"<health><summary>{FABRIC_SUMMARIES[card.health.get('fabric', 0)]}</summary></health></fabric></gpu>"
        for card in chosen
    )
    return 0, f"<nvidia_smi_log><attached_gpus>{len(chosen)}</attached_gpus>{gpus}</nvidia_smi_log>\n"


def apps(machine: Machine, chosen: list[Card], fields: str, form: str | None) -> tuple[int, str]:
    """--query-compute-apps: the parent GPU's UUID, for MIG devices too."""
    words, wrong = _format(form)
    if wrong:
        return 2, wrong
    names = ["used_gpu_memory" if name == "used_memory" else name for name in fields.split(",")]
    for name in names:
        if name not in APPS:
            return rejection(name)
    rows = []
    for card in chosen:
        if card.dead == "fields":
            rows.append([card.uuid if name == "gpu_uuid" else "[GPU is lost]" for name in names])
            continue
        for process in card.processes:
            told = {
                "gpu_uuid": card.uuid,
                "gpu_bus_id": card.pci,
                "gpu_name": card.kind.name,
                "gpu_serial": "[N/A]",
                "pid": str(process.pid),
                "process_name": process.name,
                "name": process.name,
                "used_gpu_memory": str(process.memory_mib),
            }
            rows.append([told[name] for name in names])
    return 0, _csv(names, rows, words)
