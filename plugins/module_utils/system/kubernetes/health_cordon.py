# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cordon this machine's Node while it is sick.

A health check and a reboot each have their own state file (see cordon.py). They may share one cordon, and the last of
them to need it lifts it. Where kubelets may list all Nodes, a label lets them count each other's health cordons.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.step import remove
from ...errors import StepFailed
from . import api, cordon
from .changes import cordon_step, label_step
from .cordon import HEALTH, HEALTH_FILE, HEALTH_RECORD, OTHERS, US, State
from .model import Joined
from .node import parse_node, require_object

# Step groups.
CORDON_GROUP = "cordon"
LABEL_GROUP = "label"

LABEL = "bcd.bettercompute/health-cordon"


class Settings(NamedTuple):
    """Whether the Node must be cordoned, and whether it then gets the label."""

    sick: bool
    label: bool = False


def check(options: Mapping[str, Any]) -> Settings:
    """Convert the caller's options."""
    return Settings(**options)


def is_cordoned(observed: State) -> bool:
    """Return whether a health check has set the Node's cordon, or shares it."""
    return cordon.cordoned_by(observed.node, None, observed.health_record) == HEALTH


def list_members(host: Host, joined: Joined) -> dict[str, bool]:
    """Return whether a health check has cordoned each Node with GPUs, or each of all if this one advertises none.

    Raises StepFailed if the kubelet may not list Nodes, which is the default from Kubernetes 1.32 on.
    """
    cordoned = {}
    with_gpus = set()
    for item in api.list_items(host, f"{joined.server.rstrip('/')}/api/v1/nodes", joined.kubeconfig):
        try:
            node = parse_node(json.dumps(item))
            capacity = require_object((item.get("status") or {}).get("capacity") or {}, "its capacity is not an object")
        except ValueError as error:
            raise StepFailed(f"{joined.server} listed an invalid Node: {error}.") from None
        cordoned[node["name"]] = node["unschedulable"] and LABEL in node["labels"]
        if any(name.startswith("nvidia.com/") for name in capacity):
            with_gpus.add(node["name"])
    return {name: sick for name, sick in cordoned.items() if sick or name in with_gpus or joined.node not in with_gpus}


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Read the Node and both records. Raises like `cordon.probe`, unless there is no cordon to set or lift."""
    return cordon.probe(host, None) if (settings and settings.sick) or host.exists(HEALTH_RECORD) else State()


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the cordon or its end. The record of a machine that left its cluster stays, because the Node may too."""
    builder = PlanBuilder()
    joined = observed.joined
    node = observed.node
    if joined is None or node is None:
        return builder.plan()
    owner = cordon.cordoned_by(node, observed.record, observed.health_record)
    if owner == OTHERS:
        builder.note(f"Node {node.name} was cordoned by someone else, so bcd leaves it unchanged.")
    # A record without its cordon would claim the next cordon that an administrator sets.
    if settings.sick and owner != OTHERS and not (owner is None and CORDON_GROUP in history.failed):
        cordon.plan_record(builder, node, observed.health_record, f"Record that node {node.name} is sick", HEALTH_FILE)
        if owner is None:
            step = cordon_step(joined, node, True, f"Cordon the sick node {node.name}")
            builder.add(step._replace(group=CORDON_GROUP, barrier=True))
        elif settings.label and LABEL not in node.labels:
            step = label_step(joined, node, {LABEL: "true"}, f"Label the sick node {node.name}")
            builder.add(step._replace(group=LABEL_GROUP))
    elif observed.health_record is not None:
        if LABEL in node.labels:
            builder.add(label_step(joined, node, {LABEL: None}, f"Remove the label of node {node.name}"))
            node = node._replace(labels={key: value for key, value in node.labels.items() if key != LABEL})
        if owner == HEALTH:
            builder.add(cordon_step(joined, node, False, f"Uncordon node {node.name}"))
        elif owner == US:
            builder.note(f"Node {node.name} stays cordoned for a reboot.")
        builder.add(remove(HEALTH_RECORD, f"Remove the record that node {node.name} is sick"))
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Plan as for a healthy machine."""
    return plan(Settings(False), observed, history)


UNIT = Unit("health-cordon", (), check, probe, plan, absent, recorded=False)
