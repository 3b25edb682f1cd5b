# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintenance of a host under Secure Boot whose DKMS key was replaced after its last boot."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.test_gpu_units import on
from tests.unit.units.nvidia_driver.test_secure_boot import CERTIFICATE, OWN, secure


@pytest.mark.slow
@pytest.mark.parametrize("playbook", ["reboot", "rollout"])
@on("slurm")
def test_a_playbook_stops_before_the_drain_and_finishes_after_the_enrollment(host, site, playbook):
    given = {"request": "a"} if playbook == "reboot" else {"section": {"nvidia-driver": {"branch": host.next_branch}}}
    secure(host)
    before = snapshot(host)
    assert f"mokutil --import {CERTIFICATE}" in site.run(playbook, **given).summary
    assert snapshot(host) == before

    OWN.enroll(host)
    assert_done(site.run(playbook, **given))
    assert host.faults() == []
