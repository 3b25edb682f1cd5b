# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day brings a kernel and a driver, without Secure Boot."""

from __future__ import annotations

import pytest

from tests.lab.server.administrator import CONVERGE, PATCH_DAY
from tests.lab.server.archive import next_driver_version
from tests.lab.server.checks import assert_built_before_the_outage, assert_cdi_spec_is_usable, assert_runs_the_driver
from tests.lab.server.workshop import kernels

pytestmark = pytest.mark.matrix

SECURE_BOOT = False


def test_the_modules_are_built_in_service_and_the_newer_kernel_boots_with_its_own(server, admin):
    server.run("rmmod nouveau")  # which spares a reboot
    assert admin.run(CONVERGE).rc == 0
    server.offer_newer_kernel()
    server.offer_next_driver()

    run = admin.run(PATCH_DAY)

    assert run.rc == 0
    assert "Patched and verified (1): gpu-01" in run.text
    assert_runs_the_driver(server, kernels()[1], next_driver_version())
    assert_built_before_the_outage(server)
    assert_cdi_spec_is_usable(server)
