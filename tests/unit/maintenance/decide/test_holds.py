# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What keep_holds does not cover."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.paused import HOLD, Client
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Effect
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options
from tests.unit.maintenance.support.decisions import decide_change, decide_reboot
from tests.unit.maintenance.support.probes import WAITS, probe_result
from tests.unit.maintenance.support.results import DRIVER, INSTALL, options, planned, unit


@pytest.mark.parametrize(
    "other",
    [Tenant(Kind.GUEST, "web", None, "VM web has a GPU"), Tenant(Kind.HOLD, "web", None, "damaged", unreadable=True)],
)
def test_a_guest_or_a_damaged_hold_still_keeps_the_host(other):
    kept = Tenant(Kind.HOLD, "team", ("GPU-1",), "allocation team holds GPU-1")
    clients = [Client(HOLD, "team", pauses=True)._asdict()]
    probe = probe_result(tenants=[kept.facts(), other.facts()], clients=clients, reboot_reasons={"cpu": WAITS})
    change = decide_change(probe, planned(unit(DRIVER, INSTALL)), options(keep_holds=True))
    reboot = decide_reboot(probe, Options("reboot", {"keep_holds": True}))
    for blocker in (change.blocker, reboot.blocker):
        assert blocker.code == "DevicesHeld"
        assert blocker.effect == Effect.SKIP
        assert "web" in blocker.message
        assert "team" not in blocker.message
