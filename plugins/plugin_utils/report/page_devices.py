# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The devices of a host in the HTML report: GPU diagrams with MIG devices, slots and owners, and huge page pools."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, NamedTuple

from markupsafe import Markup

from ...module_utils.formats.text import join_first
from ...module_utils.operations.diagnostics.owners import (
    SICK,
    health_label,
    label,
    labels,
    mig_part,
    owned_slots,
    owners_of,
    part_owners,
)
from ...module_utils.tenants.model import HOLDS
from .templating import render

# A diagram's dimensions, in SVG units.
WIDTH = 640
HEIGHT = 44
CHARACTER_WIDTH = 6.8
MIN_FREE_LABEL_WIDTH = 70

MAX_NAMES = 6  # named for each GPU
MAX_SLOTS = 48  # if a GPU reports more, only the held slots are drawn
HOLD_KINDS = [kind.value for kind in HOLDS]

Gpu = Mapping[str, Any]
Labels = tuple[tuple[str, str], ...]  # the x position and text of each


class Box(NamedTuple):
    """A part of a GPU, placed between 0 and WIDTH."""

    left: float
    width: float
    name: str
    owners: Sequence[Mapping[str, Any]] = ()


class Background(NamedTuple):
    """The drawing of a GPU's partitioning. Each GPU covers the parts that are not free."""

    parts: str  # SVG path
    gaps: str  # SVG path
    names: Labels
    free_labels: Labels  # none unless the GPU has a free part


class GpuDiagrams:
    """Draws GPUs to scale. GPUs that are partitioned alike share one background, which keeps the page small."""

    def __init__(self) -> None:
        self._backgrounds: dict[Background, str] = {}  # element IDs

    def render(self, gpus: Sequence[Gpu]) -> Markup:
        """Render all GPUs of a host, or nothing if it has none."""
        if not gpus:
            return Markup()
        models = {_describe(gpu) for gpu in gpus}
        shared_model = models.pop() if len(models) == 1 else ""
        diagrams = [self._diagram(gpu) for gpu in gpus]
        return render("gpus", gpus=diagrams, shared_model=shared_model, width=WIDTH, height=HEIGHT)

    def render_backgrounds(self) -> Markup:
        """Render the backgrounds that the diagrams so far refer to."""
        return render("gpu_backgrounds", backgrounds=self._backgrounds) if self._backgrounds else Markup()

    def _diagram(self, gpu: Gpu) -> dict[str, Any]:
        owners = owners_of(gpu)
        boxes = list(_boxes(gpu, owners))
        by_style: dict[str, list[Box]] = {}
        for box in boxes:
            by_style.setdefault(_style(gpu, box), []).append(box)
        free = by_style.pop("free", [])
        covered = list(chain.from_iterable(by_style.values()))
        notes = list(_process_notes(gpu))
        if not _names_every_owner(gpu, owners, boxes, covered):
            notes = [*_owner_notes(owners), *notes]
        return {
            "number": "-" if gpu["index"] is None else gpu["index"],
            "id": gpu["uuid"] or gpu["pci"] or "",
            "model": _describe(gpu),
            "health": (gpu["health"], health_label(gpu)),
            "background": self._backgrounds.setdefault(_background(boxes, bool(free)), f"g{len(self._backgrounds)}"),
            "part_count": len(boxes),
            "free_count": len(free),
            "paths": {style: _path(some) for style, some in by_style.items()},
            "names": _labels((box, box.name) for box in covered),
            "owners": _labels((box, _fitting_label(gpu, box)) for box in covered),
            "notes": notes,
        }


def _style(gpu: Gpu, box: Box) -> str:
    """Return the CSS class of a part."""
    if gpu["health"] == SICK:
        return "sick"
    if any(owner["certain"] for owner in box.owners):
        return "held"
    return "free" if labels(gpu, box.owners) == ["free"] else "unsure"


def _full_label(gpu: Gpu, box: Box) -> str:
    return ", ".join(labels(gpu, box.owners))


def _fitting_label(gpu: Gpu, box: Box) -> str:
    text = _full_label(gpu, box)
    if _fits(box, text):
        return text
    return _short_label(box) or text


def _short_label(box: Box) -> str:
    if box.owners and not any(owner["certain"] for owner in box.owners):
        return "?"
    return ", ".join(owner["name"] for owner in box.owners if owner["certain"] and owner["name"])


def _names_every_owner(gpu: Gpu, owners: Sequence[Mapping[str, Any]], boxes: list[Box], covered: list[Box]) -> bool:
    """Return whether each owner has a box, and each box that is not free has space for its label."""
    drawn = {id(owner) for box in boxes for owner in box.owners}
    return drawn == set(map(id, owners)) and all(_fits(box, _full_label(gpu, box)) for box in covered)


def _describe(gpu: Gpu) -> str:
    """Return a GPU's model and how it is partitioned or shared."""
    sharing = gpu.get("sharing")
    mode = "not listed by nvidia-smi" if gpu["mig_mode"] is None and gpu["mig_devices"] is None else "whole"
    if gpu.get("mig_mode") == "enabled":
        mode = f"MIG {gpu['layout']}" if gpu.get("layout") else "MIG without instances"
    if isinstance(sharing, Mapping) and sharing.get("mode") not in (None, "exclusive"):
        name = {"mps": "MPS", "timeslice": "time slicing"}.get(str(sharing["mode"]), str(sharing["mode"]))
        mode += f", {name}"
        if sharing.get("replicas"):
            mode += f" for {sharing['replicas']}"
    return f"{gpu.get('name') or 'unknown model'}, {mode}"


def _owner_notes(owners: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a line with the owners, if there are any besides the holds, which have a table."""
    clauses = []
    for owner in owners:
        if not owner["kind"] or (owner["kind"] in HOLD_KINDS and owner["certain"]):
            continue
        clause = label(owner)
        if owner["parts"]:
            clause += f" on {', '.join(owner['parts'])}"
        clauses.append(clause)
    if clauses:
        yield "; ".join(clauses)


def _process_notes(gpu: Gpu) -> Iterator[str]:
    """Yield the processes that are not shown as owners."""
    computing = {each["pid"]: each.get("name") for each in gpu.get("processes") or ()}
    opening = {each["pid"]: each.get("program") for each in gpu.get("holders") or () if each["pid"] not in computing}
    if computing and gpu["owners"] is None:
        yield f"compute processes: {_name_processes(computing)}"
    if opening:
        yield f"opened by: {_name_processes(opening)}"


def _name_processes(names: Mapping[int, str]) -> str:
    return join_first((f"{name} ({pid})" for pid, name in sorted(names.items())), MAX_NAMES)


def _boxes(gpu: Gpu, owners: Sequence[Mapping[str, Any]]) -> Iterator[Box]:
    if gpu["mig_mode"] == "enabled" and gpu["mig_devices"] is not None:
        return _mig_boxes(gpu, owners)
    return _slot_boxes(gpu, owners)


def _slot_boxes(gpu: Gpu, owners: Sequence[Mapping[str, Any]]) -> Iterator[Box]:
    """Yield the slots of a shared GPU, or one box for a GPU that is used whole."""
    owned = owned_slots(owners)
    count = max((gpu.get("sharing") or {}).get("replicas") or 0, max(owned, default=-1) + 1)
    if not owned and (count < 2 or any(owner["kind"] for owner in owners)):
        yield Box(0, WIDTH, "whole GPU", owners)
        return
    slots: Sequence[int] = range(count) if count <= MAX_SLOTS else owned[:MAX_SLOTS]
    for position, slot in enumerate(slots):
        width = WIDTH / len(slots)
        yield Box(position * width, width, f"s{slot}", part_owners(owners, f"s{slot}"))


def _mig_boxes(gpu: Gpu, owners: Sequence[Mapping[str, Any]]) -> Iterator[Box]:
    """Yield the MIG devices at their placements. Compute instances share the space of their GPU instance."""
    devices = gpu.get("mig_devices") or ()
    total = max(1, gpu.get("slices") or max((device["start"] + device["size"] for device in devices), default=1))
    instances: dict[tuple[int, int, Any], list[Mapping[str, Any]]] = {}
    for device in devices:
        if 0 <= device["start"] < device["start"] + device["size"] <= total:
            instances.setdefault((device["start"], device["size"], device["gi"]), []).append(device)
    for (start, size, _gi), members in sorted(instances.items(), key=lambda item: item[0][:2]):
        width = WIDTH * size / total / len(members)
        for number, device in enumerate(members):
            own = part_owners(owners, mig_part(device))
            yield Box(WIDTH * start / total + number * width, width, device["profile"], own)


def _background(boxes: Sequence[Box], has_free: bool) -> Background:
    ends = [0.0, *(box.left + box.width for box in boxes)]
    starts = [*(box.left for box in boxes), WIDTH]
    gaps = [Box(end, start - end, "") for end, start in zip(ends, starts) if start - end > 1]
    return Background(
        _path(boxes),
        _path(gaps),
        _labels((box, box.name) for box in boxes),
        _labels((box, "free") for box in boxes if has_free and box.width >= MIN_FREE_LABEL_WIDTH),
    )


def _path(boxes: Iterable[Box]) -> str:
    return "".join(f"M{box.left + 1:g} 1h{box.width - 2:g}v42h-{box.width - 2:g}z" for box in boxes)


def _capacity(box: Box) -> int:
    return int((box.width - 8) / CHARACTER_WIDTH)


def _fits(box: Box, text: str) -> bool:
    return len(text) <= _capacity(box)


def _labels(texts: Iterable[tuple[Box, str]]) -> Labels:
    """Fit each text into its box. A long text keeps its end, which is the part that differs between IDs."""
    fitted = []
    for box, text in texts:
        capacity = _capacity(box)
        if capacity >= min(len(text), 3):
            fitted.append((f"{box.left + 5:g}", text if len(text) <= capacity else f"…{text[1 - capacity :]}"))
    return tuple(fitted)


def render_hugepages(nodes: Sequence[Mapping[str, Any]]) -> Markup:
    """Render the huge page pools of each NUMA node, or nothing if all are empty."""
    pools = [pool for node in nodes for pool in _page_pools(node)]
    return render("hugepages", pools=pools) if pools else Markup()


def _page_pools(node: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    cpus = node.get("cpus") or "-"
    memory = f"{node['memory'] / (1 << 30):,.0f} GiB" if node.get("memory") else "-"
    for size, pool in (node.get("hugepages") or {}).items():
        total, free, surplus = (int(pool.get(key) or 0) for key in ("total", "free", "surplus"))
        if total:
            usage = {"total": total, "used": max(0, total - free), "surplus": surplus}
            yield {"node": node.get("id"), "cpus": cpus, "memory": memory, "size": size, **usage}
            cpus = memory = ""  # only in the node's first row
