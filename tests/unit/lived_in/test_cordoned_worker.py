# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An administrator has cordoned a worker for its maintenance."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.kube_worker import NAME, TRAINING
from tests.unit.lived_in.maintenance import assert_done, driver_change, snapshot
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates

pytestmark = [pytest.mark.parametrize("host", ["kubernetes"], indirect=True)]


@pytest.fixture(autouse=True)
def cordoned(host):
    publish_updates(host)
    host.cluster.admin(f"kubectl cordon {NAME}")


@pytest.mark.slow
def test_the_advice_patches_it_and_the_cordon_stays_theirs(host, site):
    assert "bcd_patch_skip_drained=false" in site.run("patch").summary

    run = site.run("patch", skip_drained=False)

    assert_done(run)
    assert "Still drained" in run.summary
    assert host.kernels.running == NEW_KERNEL
    assert "python3" not in host.interrupted  # its pod was evicted first
    site.run("patch")
    assert host.is_cordoned


@pytest.mark.slow
def test_a_rollout_takes_it_too(host, site):
    assert "bcd_rollout_include_drained=true" in driver_change(site)().summary

    assert_done(driver_change(site)(include_drained=True))

    assert host.is_cordoned


def test_reboot_leaves_it_alone_by_default(host, site):
    before = snapshot(host)

    assert site.run("reboot", request="2027-01").stats["reasons"] == {NAME: "TakenOutByOthers"}

    assert snapshot(host) == before


def test_its_job_is_not_ended(host, site):
    host.cluster.pods["default", TRAINING]["metadata"]["ownerReferences"][0]["kind"] = "Job"
    before = snapshot(host)

    assert "still has jobs" in site.run("patch", skip_drained=False).summary

    assert snapshot(host) == before


def test_an_uncordon_during_its_maintenance_prevents_the_reboot(host, site):
    tasks = site.task_file("drain.yml", lambda: host.cluster.admin(f"kubectl uncordon {NAME}"))

    run = site.run("patch", skip_drained=False, drain_tasks=tasks)

    assert run.stats["reasons"] == {NAME: "ReturnedToService"}
    assert host.kernels.running != NEW_KERNEL
