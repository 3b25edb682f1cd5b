# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Only a failure that may end by itself counts as a mirror's outage."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import MirrorOutage
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.mirror import fetch_error

BUSY = "E: Failed to fetch http://mirror.example.org/InRelease  503  Service Unavailable"


@pytest.mark.parametrize(
    ("output", "is_outage"),
    [
        (BUSY, True),
        ("Temporary failure resolving 'mirror.example.org'", True),
        ("E: Failed to fetch http://mirror.example.org/Release  404  Not Found", False),
        ("E: Repository 'http://mirror.example.org ./ Release' changed its 'Label' value from 'a' to 'b'", False),
        ("apt-get -o DPkg::Lock::Timeout=120 exited with 100: E: You don't have enough free space", False),
        (f"{BUSY} W: GPG error: NO_PUBKEY A4B469963BF863CC", False),
    ],
)
def test_an_outage(output, is_outage):
    assert isinstance(fetch_error(output), MirrorOutage) == is_outage
