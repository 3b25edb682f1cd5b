# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pytest marks for the features that a test on simulated hosts needs from the real machine."""

from __future__ import annotations

import os

import pytest

from tests.sim import mode

WHY = mode.refusal()
# Ansible's own modules, its reboot and the bcd program run only in a namespace. In CI a skipped test is a failure.
in_namespace = pytest.mark.skipif(bool(WHY), reason=f"needs a namespace, which this machine refuses ({WHY})")
# One account's rights end at another's files and sockets only where the kernel knows two: a namespace that an ordinary
# user makes has one.
with_accounts = pytest.mark.skipif(
    os.geteuid() != 0 or bool(WHY), reason="needs root and a namespace, to log in as an account of a simulated host"
)
