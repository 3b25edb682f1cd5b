# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The package index is fresh only in the pass that refreshed it, with the real lock and the real find."""

from __future__ import annotations

import os
import subprocess
import time

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lock
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.index import AGE_QUERY, STAMP
from tests.unit.fakes.fake_host import FakeHost


def test_a_retry_and_a_plan_find_the_index_stale(tmp_path, monkeypatch):
    paths = {STAMP: tmp_path / "stamp", lock.PATH: tmp_path / "lock"}
    monkeypatch.setattr(lock.rootfs, "open_lock", lambda path: os.open(paths[path], os.O_RDWR | os.O_CREAT))

    def is_fresh():
        argv = [paths.get(word, word) for word in AGE_QUERY]
        return bool(subprocess.run(argv, capture_output=True, check=False).stdout)

    with lock.host_lock(FakeHost(), "host_section"):
        assert not is_fresh()
        time.sleep(0.02)  # the refresh
        paths[STAMP].touch()
        assert is_fresh()
    assert not is_fresh()
    with lock.host_lock(FakeHost(), "host_section"):
        assert not is_fresh()
