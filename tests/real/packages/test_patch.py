# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a patch relies on in the real package managers."""

from __future__ import annotations

import time

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.reboot_causes import reboot_causes
from tests.real.packages.hosts import administer
from tests.real.packages.managers import on
from tests.real.packages.repositories import RpmBuilder

pytestmark = pytest.mark.matrix


@on("el9")
def test_a_core_package_asks_for_a_reboot_until_the_next_boot(host, manager):
    host.unix = int(time.time()) + 600
    host.put("/proc/stat", f"btime {host.unix - 1200}\n")
    assert reboot_causes(host) == {}

    RpmBuilder(manager).build("updates", "2.34-1", {"glibc": []})
    administer(host, "rpm -i /out/updates/x86_64/glibc-2.34-1.x86_64.rpm")
    assert "glibc" in reboot_causes(host)["system"]

    host.put("/proc/stat", f"btime {host.unix}\n")
    assert reboot_causes(host) == {}
