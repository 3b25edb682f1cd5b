# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The ways in which holds reach a host, and what they leave there."""

from __future__ import annotations

import json

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.desired import accepted_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import run_holds
from tests.unit.entry.helper.helped import DEVICES, ask
from tests.unit.fakes.tasks import run_task
from tests.unit.fakes.tenants import start_container


def task(*assignments, **options):
    return run_task("cdi_holds", assignments=list(assignments), **options)


def inventory(*assignments, **options):
    return task(*assignments, writer="inventory", **options)


def node_spec(*assignments, **options):
    return task(*assignments, node_spec="given", **options)


def helper(*assignments, **options):
    return ask(DEVICES, assignments=list(assignments), **options)


def agent(host):
    return run_holds(accepted_config(host).devices, False)


def wanting(name, *devices, **more):
    return {"allocation_id": name, "devices": list(devices) or [{"count": 1}], **more}


def release(name):
    return task({"allocation_id": name}, state="absent")


def devices(host):
    """Return the devices of each hold, with the number of a GPU in place of its UUID."""
    numbers = {card.uuid: str(number) for number, card in enumerate(host.machine.cards)}
    folder = "/var/lib/bcd-hostconfig/holds"
    records = [json.loads(host.text(f"{folder}/{name}")) for name in host.names(folder)]
    return {
        record["allocation_id"]: [numbers.get(it["id"][:40], "gone") + it["id"][40:] for it in record["devices"]]
        for record in records
    }


def start_workload(host, pid, allocation, gpu):
    """Start a container as a runtime does from the hold's CDI spec."""
    start_container(host, pid, f"/dev/nvidia{host.machine.cards[gpu].minor}")
    host.put(f"/proc/{pid}/environ", f"BCD_ALLOCATION_ID={allocation}\0")
