# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every common job on every lived-in host: it gets done, the host still works, and no secret leaks."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.sections import driver, mig, readme, toolkit


def adopt(admin):
    units = admin.module("_gather")["units"]
    assert "nvidia-driver" in units
    return units


def assert_done(host, units):
    """Check the GPUs themselves against the settings."""
    branch = units.get("nvidia-driver", {}).get("branch")
    if branch not in (None, "auto"):
        assert host.machine.loaded.startswith(f"{branch}.")
    for index, card in enumerate(host.machine.cards):
        if watts := units.get("gpu-settings", {}).get("powerLimitWatts"):
            assert card.power == watts
        if "mig-layout" in units and card.kind.mig:
            assert set(host.machine.instances(index)) == {units["mig-layout"]["layout"].removeprefix("all-")}


@pytest.mark.slow
@pytest.mark.parametrize("job", [readme, mig, toolkit, adopt, driver])
def test_the_job_gets_done_and_the_host_still_works(host, admin, job):
    units = job(admin)
    loaded = host.machine.loaded
    admin.plan(units)
    assert host.calls == []

    result = admin.converge(units)
    if not result["reboot_required"]:  # until then, a new driver's libraries do not match the loaded module
        assert host.faults() == []
    admin.inspect()

    units = admin.finish(units, result)
    assert host.faults() == []
    assert_done(host, units)
    if job is readme:
        assert host.machine.loaded == loaded
    if job is adopt:
        assert admin.actions == []

    host.boot()
    assert host.faults() == []
    assert_done(host, units)
    assert admin.converge(units)["section"]["state"] == "CONVERGED"
    assert host.faults() == []
    assert admin.leaks() == set()
