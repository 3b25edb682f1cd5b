# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep unit tests off the machine that they run on. A test opts in with the mark `real_machine`, or with a chroot."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import rootfs

is_allowed = True


def install_guard():
    machine.open_machine = _guarded(machine.open_machine)
    rootfs.open_lock = _guarded(rootfs.open_lock)  # the host lock is a real file, whatever the host


def _guarded(function):
    def guarded(*arguments):
        if not is_allowed:  # not an Exception, which bcd would turn into a result
            pytest.fail(f"{function.__name__} reached the real machine. Replace it, or mark the test real_machine.")
        return function(*arguments)

    return guarded
