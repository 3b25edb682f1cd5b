# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A fixture for the tests in which 595 only stands for a newer branch. Importing it is enough."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import support


@pytest.fixture(autouse=True)
def lasting_595(monkeypatch):
    """Keep `auto` from passing over it for its date."""
    monkeypatch.setitem(support.SUPPORTED_UNTIL, 595, "2099-01")
