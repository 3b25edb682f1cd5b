# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The advice of plan and converge on a new driver for a busy host works when it is followed."""

from __future__ import annotations

import re

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import HALVES, TOOLKIT, apply, new_driver, on
from tests.unit.lived_in.test_holds import serve_on_hold

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
OTHERS = {"fabric-manager": {}, **TOOLKIT}


def roll_out_as_advised(site, advice, section):
    assert "bettercompute.bcd.rollout" in advice
    assert "bettercompute.bcd.reboot" not in advice
    return site.run("rollout", section=section, **dict(re.findall(r"-e (\w+)=(\w+)", advice)))


def rollback_settings(advice):
    settings = re.search(r"go back to the loaded driver, set (.*?) and run again", advice)[1]
    return yaml.safe_load(f"{{{settings}}}")


@pytest.fixture
def training(host, admin):
    """A training run among containers that all use CDI, so that nothing holds the new packages back."""
    for container in host.containers:
        container.driver = "cdi"
        host.start(container)
    apply(admin, {"nvidia-driver": {"branch": "570"}, **OTHERS})
    host.run_container("train", "python3", "cdi", "1", computes=True)
    host.interrupted.clear()


def test_the_rollout_that_a_plan_names_changes_the_driver(host, admin, site):
    report = PassReport()
    report.add(NAME, admin.plan(new_driver(host)), planned=True)
    advice = "\n".join(report.remedies())
    assert_done(roll_out_as_advised(site, advice, new_driver(host)))


def test_the_rollout_that_converge_names_changes_the_driver(host, admin, site):
    advice = printed(admin.converge(new_driver(host)))
    assert "hold" not in advice
    assert "Step" not in advice
    assert_done(roll_out_as_advised(site, advice, new_driver(host)))
    assert host.faults() == []


@on("docker")
def test_the_rollout_finishes_a_half_changed_host_after_its_job(host, admin, site, training):
    section = {**new_driver(host), **OTHERS}
    advice = printed(admin.converge(section, spare_driver=False))
    assert host.machine.library != host.machine.loaded
    host.play(("docker", "stop", "train"))
    host.containers.pop()
    assert_done(roll_out_as_advised(site, advice, section))
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize(
    "driver",
    [
        {"branch": "580"},
        {"branch": "580", "hold": False},
        {"branch": "570", "open": False},
        {"branch": "580", "version": "580.105.08"},
    ],
)
def test_the_rollback_repairs_the_host_under_its_job(host, admin, training, driver):
    advice = printed(admin.converge({"nvidia-driver": driver, **OTHERS}, spare_driver=False))
    apply(admin, {"nvidia-driver": {**driver, **rollback_settings(advice)}, **OTHERS})
    assert "python3" in host.pids
    assert host.faults() == []


@on("docker")
def test_the_rollback_is_open_after_a_rollout_that_came_too_early(host, admin, site, training):
    section = {**new_driver(host), **OTHERS}
    advice = printed(admin.converge(section, spare_driver=False))
    assert roll_out_as_advised(site, advice, section).stats["reasons"] == {NAME: "GpuInUse"}
    earlier = {"nvidia-driver": rollback_settings(advice), **OTHERS}
    held_back = printed(admin.converge(earlier))
    assert "bettercompute.bcd.reboot" not in held_back
    assert "bcd_converge_ignore_rollout=true" in held_back
    result = admin.converge(earlier, ignore_rollout=True)
    assert "python3" in host.pids
    assert host.faults() == [], printed(result)


@on("docker")
def test_a_rollout_is_offered_only_for_a_change_that_keeps_the_hold(host, admin, site):
    serve_on_hold(site)
    layout = printed(admin.converge({**TOOLKIT, **HALVES}))
    assert "Release the hold" in layout
    assert "rollout" not in layout

    section = {**TOOLKIT, **new_driver(host)}
    assert_done(roll_out_as_advised(site, printed(admin.converge(section)), section))
