# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""While a run has the host's lease, a pass waits longer for the host's lock."""

from __future__ import annotations

import fcntl
import os

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease, lock
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import render
from tests.unit.fakes.fake_host import FakeHost


@pytest.mark.parametrize(("patience", "age", "waits"), [(900, 0, 900), (30, 0, 600), (900, lease.SECONDS, 600)])
def test_a_pass_waits_for_the_lock_for_the_patience_of_a_live_lease(tmp_path, monkeypatch, patience, age, waits):
    host, path = FakeHost(), tmp_path / "lock"
    host.put(lease.PATH, render(lease.Lease("run", "reboot", host.unix - age, patience)._asdict()))
    monkeypatch.setattr(lock.rootfs, "open_lock", lambda _path: os.open(path, os.O_RDWR))
    with path.open("w") as agent:
        fcntl.flock(agent, fcntl.LOCK_EX)
        with pytest.raises(lock.LockHeld, match=f"after {waits} seconds"), lock.host_lock(host, "restore"):
            pass
    assert host.now == pytest.approx(waits, abs=1)
