# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`branch: auto` on hosts in service, whose sources offer a newer branch."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, assert_works, attempt, driver_change, snapshot
from tests.unit.lived_in.test_maintenance import on
from tests.unit.lived_in.test_waiting_changes import run_agent

AUTO = {"nvidia-driver": {"branch": "auto", "hold": True}}


@pytest.mark.safeguard
@on("docker", "kubernetes", "slurm", "workstation")
def test_neither_converge_nor_the_agent_nor_a_rollout_moves_the_host(host, admin, site):
    driver = host.machine.loaded

    result = admin.converge(AUTO)

    assert result["section"]["state"] == "CONVERGED", printed(result)
    assert host.machine.loaded == host.machine.library == driver
    assert host.interrupted == []
    before = snapshot(host)
    assert "CONVERGED" in run_agent()
    run = site.run("rollout", section=AUTO)
    assert not run.has_failed, run.summary
    assert snapshot(host) == before


@pytest.mark.slow
@on("slurm")
@pytest.mark.parametrize("is_bad", [False, True])
def test_a_named_branch_is_rolled_out_and_a_rollback_returns_to_auto(host, admin, site, is_bad):
    admin.converge(AUTO)
    before, earlier = host.site_state(), host.machine.loaded
    if is_bad:
        host.machine.cards[0].cuda = f"46@{host.next_version}"

    run = attempt(host, driver_change(site, rollback=True))

    if is_bad:
        assert run.stats["rolled_back"] == [NAME], run.summary
        assert '"auto"' in host.text("/var/lib/bcd-hostconfig/applied.json")
    else:
        assert_done(run)
    assert admin.converge(AUTO)["section"]["state"] == "CONVERGED"
    assert host.machine.loaded == (earlier if is_bad else host.next_version)
    assert_works(site, before)


@on("docker")
@pytest.mark.parametrize("has_job", [True, False])
def test_a_driver_that_an_update_has_replaced_is_not_rebooted_under_a_job(host, admin, has_job):
    admin.converge({"nvidia-driver": {"branch": "auto"}})
    if has_job:
        host.run_container("train", "python3", "cdi", "1", computes=True)
    host.upgrade_driver()

    result = admin.converge({"nvidia-driver": {"branch": "auto"}})

    assert result["reboot_required"]
    assert result["reboot_now"] is not has_job
    assert ("in container train" if has_job else "bettercompute.bcd.reboot") in printed(result)
