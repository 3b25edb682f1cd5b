# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit test reaches the machine that it runs on only if it opts in."""

from __future__ import annotations

import os

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.lock import host_lock
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from tests.unit.fakes.fake_host import FakeHost


def test_a_module_without_a_fake_host_fails_the_test():
    with pytest.raises(pytest.fail.Exception, match="open_machine reached the real machine"):
        result_of("host_status", {}, True)


def test_the_lock_of_a_fake_host_fails_the_test(tmp_path):
    with pytest.raises(pytest.fail.Exception, match="open_lock"), host_lock(FakeHost(), "test", path=f"{tmp_path}/a"):
        pass


@pytest.mark.real_machine
def test_a_marked_test_gets_the_machine():
    assert machine.open_machine().link("/proc/self") == str(os.getpid())
