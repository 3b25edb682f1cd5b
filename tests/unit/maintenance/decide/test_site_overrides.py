# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout does not drain a host whose pass cannot converge until the site edits a file."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.result import render_unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.unit import UNIT
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Effect
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.promises import converge_unit
from tests.unit.maintenance.support.decisions import decide_change
from tests.unit.maintenance.support.probes import probe_result
from tests.unit.maintenance.support.results import DRIVER, INSTALL, options, planned, unit


def test_a_host_with_an_overridden_setting_is_skipped_before_the_drain():
    host = FakeHost({"/proc/sys/vm/swappiness": "10\n", "/etc/sysctl.d/99-site.conf": "vm.swappiness = 30\n"})
    pending = render_unit(converge_unit(UNIT, host, {"vm.swappiness": 10}, check=True))["pending"]
    change = planned({**unit("sysctl"), "pending": pending}, unit(DRIVER, INSTALL))
    blocker = decide_change(probe_result(), change, options()).blocker
    assert blocker.code == "HeldBack"
    assert blocker.effect == Effect.SKIP
    assert "Remove the setting from /etc/sysctl.d/99-site.conf" in blocker.message
