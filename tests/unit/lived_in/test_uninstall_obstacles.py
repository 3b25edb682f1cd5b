# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Uninstall leaves a host alone while it has work that only bcd can finish. `uninstall` checks that nothing changes."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import reset_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres import record as gres_record
from tests.unit.fakes.gres_host import CONF
from tests.unit.fakes.tenants import Tenants
from tests.unit.lived_in.uninstallation import uninstall

pytestmark = pytest.mark.usefixtures("admin")


@pytest.mark.parametrize("host", ["kubernetes"], indirect=True)
def test_a_release_that_waits_for_pods_has_to_finish(host, tmp_path):
    allocation = Tenants(host, host.machine.cards[0], tmp_path).release()

    assert f"Pods may still use {allocation}" in uninstall(host)["msg"]


@pytest.mark.parametrize("host", ["docker"], indirect=True)
def test_a_gpu_has_to_get_its_settings_back_after_a_reset(host):
    saved = {host.machine.cards[0].uuid: reset_record.Saved(watts=350)}
    reset_record.FILE.save(host, reset_record.Record(host.boot_id(), saved))

    assert "Run the module gpu_reset again" in uninstall(host)["msg"]


@pytest.mark.parametrize("host", ["slurm"], indirect=True)
def test_slurmd_is_not_left_stopped(host):
    gres_record.FILE.save(host, gres_record.Record(CONF, stopped=host.unix))

    assert "slurmd is stopped" in uninstall(host)["msg"]
