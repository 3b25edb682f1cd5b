# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lease on a host, as the module _maintenance takes, renews and releases it."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import request
from tests.unit.maintenance.support.machine import Machine, host_side


@pytest.fixture
def host():
    """A host whose lease the run "first" has just taken."""
    machine = Machine("a0")
    with host_side(lambda: machine):
        machine.maintenance(False, lease="hold", run="first", holder="Ann")
        yield machine


@pytest.mark.parametrize("wanted", ["read", "hold", "release"])
def test_the_lease_of_another_live_run_is_reported_and_left_alone(host, wanted):
    before = lease.read_lease(host.disk)
    host.disk.unix += lease.SECONDS - 1
    assert host.maintenance(False, lease=wanted, run="second")["other_run"]["holder"] == "Ann"
    assert lease.read_lease(host.disk) == before


def test_an_expired_lease_is_taken_over(host):
    host.disk.unix += lease.SECONDS
    assert host.maintenance(False, lease="hold", run="second")["other_run"] is None
    assert lease.read_lease(host.disk).run == "second"


def test_a_run_renews_its_own_lease(host):
    host.disk.unix += 10
    assert host.maintenance(False, lease="hold", run="first")["other_run"] is None
    assert lease.read_lease(host.disk).renewed == host.disk.unix


def test_a_lease_that_is_taken_during_the_wait_for_the_lock_is_left_alone(host, monkeypatch):
    taken = host.disk.files.pop(lease.PATH)

    def lose_race(*_args, **_options):
        host.disk.files[lease.PATH] = taken
        return nullcontext()

    with monkeypatch.context() as patch:
        patch.setattr(request, "host_lock", lose_race)
        assert host.maintenance(False, lease="hold", run="second")["other_run"]["run"] == "first"
    assert lease.read_lease(host.disk).run == "first"


def test_only_root_changes_a_lease(host):
    host.disk.user = 1000
    assert "become: true" in host.maintenance(False, lease="release", run="first")["msg"]
    assert lease.read_lease(host.disk).run == "first"
