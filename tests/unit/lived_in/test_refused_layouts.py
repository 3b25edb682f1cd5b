# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout does not begin a MIG layout that would break the host, or whose effect it cannot see."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.maintenance import snapshot
from tests.unit.lived_in.sections import MPS, apply, on
from tests.unit.lived_in.system_update import system_update

LAYOUT = {"mig-layout": {"layout": "all-2g.20gb"}}

pytestmark = on("operator")


@pytest.fixture
def mps(host, admin):
    host.drain()
    apply(admin, MPS)
    host.resume()


def assert_refused(site, section, reason):
    before = snapshot(site.host)
    run = site.run("rollout", section=section)
    assert snapshot(site.host) == before
    assert reason in run.summary


def test_a_layout_must_leave_a_gpu_for_mps(site, mps):
    assert_refused(site, LAYOUT, "leaves none for the host's MPS daemon")


def test_a_mismatch_does_not_hide_that_mps_would_be_lost(host, site, mps):
    system_update(host)
    assert_refused(site, {"nvidia-driver": {"branch": "570"}, **LAYOUT}, "bcd_reboot_if_needed=true first")


def test_a_layout_that_a_mismatch_hides_is_not_called_finished(host, site):
    system_update(host)

    run = site.run("rollout", section=LAYOUT)

    assert "Not ready (1)" in run.summary
    assert "reboot the node" in run.summary
    assert "nothing is left to do" not in run.summary
