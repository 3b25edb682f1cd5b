# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A MIG rollout of a node whose gres.conf is bcd's."""

from __future__ import annotations

import re
from functools import partial

import pytest

from tests.unit.fakes.gres_host import PROLOG, gres
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.slurm_node import MIG_MANAGER, SLURM_CONF

pytestmark = [pytest.mark.slow, on("slurm"), pytest.mark.sampled]
HALVES = {"mig-layout": {"layout": "all-3g.40gb"}}


@pytest.fixture(autouse=True)
def managed(host):
    host.play(("systemctl", "disable", "--now", MIG_MANAGER))
    host.node.change(jobs={})
    host.finish("python3")
    set_gres(host, "gpu:h100:2")
    assert gres(host, take_over=True).state == "converged"


def set_gres(host, value):
    host.put("/etc/slurm/slurm.conf", SLURM_CONF.replace("gpu:2", value) + f"TaskProlog={PROLOG}\n")
    host.node.change(gres=value)


@pytest.mark.parametrize(
    ("settings", "value"),
    [
        ({"layout": "all-3g.40gb"}, "gpu:3g.40gb:4"),
        ({"gpus": [{"select": 1, "layout": "1c.3g.40gb,1g.10gb+me"}]}, "gpu:h100:1,gpu:1c.3g.40gb:1,gpu:1g.10gb:1"),
    ],
)
def test_the_preview_names_the_gres_that_the_second_run_needs(host, site, admin, settings, value):
    for layout, expected in ((settings, value), ({"layout": "off"}, "gpu:h100:2")):
        rollout = partial(site.run, "rollout", section={"mig-layout": layout}, rollback=True)
        assert f"will need Gres={expected} " in rollout(check=True).printed
        assert not host.node["drain"]
        first = rollout()
        assert not first.has_failed
        assert first.stats["changed"] == []
        assert re.findall(r"Set Gres=(\S+)", first.summary) == [expected]
        site.run("reboot")
        assert host.node["drain"]
        assert admin.module("host_status")["rollout"]["phase"] == "waiting"

        set_gres(host, expected)
        assert_done(rollout())
        assert not host.node["drain"]
        assert not admin.module("host_status")["rollout"]


def test_a_reboot_before_the_edit_does_not_start_slurmd(host, site):
    section = {**HALVES, "kernel-arguments": {"arguments": ["pci=realloc"]}}
    boots = host.boots
    assert not site.run("rollout", section=section).has_failed
    assert host.boots == boots + 1
    assert host.services.state.get("slurmd.service") != "active"
    set_gres(host, "gpu:3g.40gb:4")
    assert_done(site.run("rollout", section=section))
    host.boot()
    assert host.services.state["slurmd.service"] == "active"


def test_a_new_driver_does_not_hide_the_gres(host, site):
    section = {**HALVES, "nvidia-driver": {"branch": host.next_branch}}
    run = site.run("rollout", section=section)
    assert "will need Gres=gpu:3g.40gb:4 " in run.printed
    set_gres(host, "gpu:3g.40gb:4")
    assert_done(site.run("rollout", section=section))


@pytest.mark.parametrize("is_in_section", [True, False])
def test_the_units_after_the_layout_do_not_wait_for_the_edit(host, site, is_in_section):
    others = {"container-toolkit": {"cdiOnly": False}, "gpu-settings": {"powerLimitWatts": 500}}
    assert_done(site.run("rollout", section=others))
    section = {**HALVES, **others} if is_in_section else HALVES
    first = site.run("rollout", section=section)
    assert not first.has_failed, first.summary
    set_gres(host, "gpu:3g.40gb:4")
    assert_done(site.run("rollout", section=section))


def test_the_earlier_layout_returns_the_node_without_an_edit(host, site):
    site.run("rollout", section=HALVES)
    assert_done(site.run("rollout", section={"mig-layout": {"layout": "off"}}))
    assert not host.node["drain"]


def test_a_patient_run_waits_for_the_edit(host, site):
    def edit_late(_name, perform):
        if site.clock.now > site.runs[-1].started + 60:
            set_gres(host, "gpu:3g.40gb:4")
        return perform()

    run = site.run("rollout", section=HALVES, ready_timeout="1h", hook=edit_late)
    assert "Set Gres=gpu:3g.40gb:4 " in run.printed
    assert_done(run)


@pytest.mark.quick
def test_a_layout_that_fails_the_gpu_test_stops_the_pool(site):
    def fail_test(name, perform):
        return {"failed": True, "msg": "CUDA failed."} if name == "gpu_verify" else perform()

    assert site.run("rollout", section=HALVES, hook=fail_test).has_failed


@pytest.mark.quick
def test_a_unit_that_needs_one_of_slurms_gpus_drains_nothing(host, site):
    run = site.run("rollout", section={"gpu-sharing": {"mode": "mps", "replicas": 2}})
    assert run.has_failed
    assert "take it back with slurm_gres" in run.summary
    assert not host.node["drain"]
