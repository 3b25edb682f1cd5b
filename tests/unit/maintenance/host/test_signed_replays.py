# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollback, and the pass after a reboot, fail if the host refuses their input."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply
from tests.pki import ControlPlane
from tests.unit.entry.helper.helped import CONFIG, SECTION, ask, stand_in
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.maintenance.host.test_downloads import set_phase

PLANE = ControlPlane()
UNITS = {"sysctl": {"vm.swappiness": 10}}


@pytest.fixture
def host(monkeypatch):
    host = stand_in(monkeypatch, VfioHost(gpus=1))
    host.put(CONFIG, PLANE.config())
    result = ask(SECTION, units=None, signed_spec=PLANE.desired_state(generation=1, host=UNITS))
    assert result["section"]["state"] == "CONVERGED"
    host.calls.clear()
    return host


@pytest.mark.parametrize("phase", ["draining", "applying"])
def test_no_rollout_begins_with_a_rollback_spec_from_an_untrusted_signer(host, phase):
    with pytest.raises(Refused, match="root CA"):
        set_phase(host, phase, signed_spec=ControlPlane().desired_state(generation=3, host=UNITS))

    assert host.calls == []
    assert set_phase(host, phase, signed_spec=PLANE.desired_state(generation=3, host=UNITS))["changed"]


def test_an_unsigned_rollback_changes_nothing_on_a_pinned_host(host):
    set_phase(host, "applying")
    host.calls.clear()

    with pytest.raises(Refused, match="signed"):
        set_phase(host, "rolling_back")

    assert host.calls == []


def test_a_rollback_to_a_spec_without_a_host_section_is_not_reported_as_done(host):
    set_phase(host, "applying")

    with pytest.raises(Refused, match="no host section"):
        set_phase(host, "rolling_back", signed_spec=PLANE.desired_state(generation=3, devices=[]))


def test_the_pass_after_a_reboot_fails_if_the_signer_is_no_longer_trusted(host):
    host.put(CONFIG, ControlPlane().config())

    with pytest.raises(Refused, match="root CA"):
        reapply(["sysctl"], "gpu", host, StateFiles(host))
