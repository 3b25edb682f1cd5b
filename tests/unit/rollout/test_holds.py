# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What keep_holds does not cover."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.paused import HOLD, Client
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.facts import Facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.guards import lasting_use
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.host_state import reboot_owners
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.needs import Needs
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.options import Options


@pytest.mark.parametrize(
    "other",
    [Tenant(Kind.GUEST, "web", None, "VM web has a GPU"), Tenant(Kind.HOLD, "web", None, "damaged", unreadable=True)],
)
def test_a_guest_or_a_damaged_hold_still_keeps_the_host(other):
    kept = Tenant(Kind.HOLD, "team", ("GPU-1",), "allocation team holds GPU-1")
    facts = Facts(tenants=(kept, other), clients=(Client(HOLD, "team", pauses=True),))
    options = Options(keep_holds=True)
    for reason in (lasting_use(facts, options, Needs()), reboot_owners(facts, options.for_reboot())):
        assert "web" in reason
        assert "team" not in reason
