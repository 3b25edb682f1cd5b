# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which kernel module an AlmaLinux host gets. tests/real/packages installs them with dnf."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.lineage import continuing_sets
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.distribution import parse_os_release

SIGNED, DKMS = "kmod-nvidia-open", "kmod-nvidia-open-dkms"


@pytest.mark.parametrize(
    ("name", "installed", "secure_boot", "modules"),
    [
        ("almalinux", [], False, [DKMS, SIGNED]),
        ("almalinux", [], True, [SIGNED, DKMS]),
        ("almalinux", [SIGNED], False, [SIGNED, DKMS]),
        ("almalinux", [SIGNED, DKMS], False, [DKMS, SIGNED]),
        ("rocky", [], True, [DKMS]),
    ],
)
def test_the_signed_module_comes_first_where_it_is_in_use_or_needed(name, installed, secure_boot, modules):
    distribution = parse_os_release(f"ID={name}\nVERSION_ID=9.7\n")
    versions = dict.fromkeys(installed, "580.95.05-1.el9")
    sets = continuing_sets(distribution, versions, "595", is_open=True, kernel="", signed=secure_boot)
    assert [package_set.driver[-1] for package_set in sets] == modules
