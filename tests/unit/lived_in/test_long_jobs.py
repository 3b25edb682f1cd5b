# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A drain that outlasts the run."""

from __future__ import annotations

from functools import partial
from itertools import product

import pytest

from tests.unit.fakes import sick_host
from tests.unit.lived_in.host import NAME, LivedInHost
from tests.unit.lived_in.kube_worker import TRAINING
from tests.unit.lived_in.long_jobs import JOBS, end_job
from tests.unit.lived_in.maintenance import assert_done, assert_works, driver_change
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.slurm_node import JOB, SlurmNode

pytestmark = [pytest.mark.slow, pytest.mark.sampled]


@pytest.fixture(autouse=True)
def long_job(host):
    if isinstance(host, SlurmNode):
        host.sleep = partial(LivedInHost.sleep, host)
    else:
        host.cluster.pods["default", TRAINING]["metadata"]["ownerReferences"][0]["kind"] = "Job"


def is_drained(host):
    return host.node["drain"] if isinstance(host, SlurmNode) else host.is_cordoned


def status(site):
    return site.admin.module("host_status")["rollout"]


@pytest.mark.parametrize("host", ["slurm", "kubernetes"], indirect=True)
@pytest.mark.parametrize("job", JOBS)
def test_a_host_waits_through_other_runs_and_is_then_finished(host, site, job):
    before = host.site_state()
    run = partial(JOBS[job](site), keep_draining=True, fail_on_skipped=True)
    assert "Next: when the jobs have ended" in run().summary
    first = status(site)
    assert first["state"] == "progressing"
    assert not first["interrupted"]
    assert (JOB if isinstance(host, SlurmNode) else TRAINING) in first["message"]

    site.clock.sleep(86400)
    without_work = [partial(site.run, "reboot"), partial(site.run, "reset")]
    skipping = [JOBS[name](site) for name in JOBS if name != job]
    for other in (*without_work, *skipping, run):
        assert other().has_failed == (other in skipping)
        assert is_drained(host)
        assert host.working
        assert status(site)["message"] == first["message"]

    end_job(host)
    assert_done(run())
    assert (status(site) or {}).get("phase") == (None if job == "rollout" else "planned")
    assert_works(site, before)


@pytest.mark.parametrize(
    ("host", "job"), [("slurm", "rollout"), *product(["slurm", "kubernetes"], ["patch", "reset"])], indirect=["host"]
)
def test_a_run_without_the_setting_returns_the_host_at_once(host, site, job):
    """test_safeguards.py has the rollout on Kubernetes."""
    run = JOBS[job](site)
    run(keep_draining=True)
    started = site.clock.now
    assert run(slurm_timeout=3600, job_timeout=3600).summary.endswith("_keep_draining=true")
    assert site.clock.now - started < 60
    assert host.working
    assert host.faults() == []
    assert (status(site) or {}).get("phase") == ("planned" if job == "rollout" else None)


@on("slurm")
@pytest.mark.parametrize("harmless", [{}, {"sysctl": {"vm.swappiness": 10}}])
def test_the_earlier_section_gives_the_rollout_up(host, site, harmless):
    driver_change(site)(keep_draining=True)
    run = site.run(
        "rollout", section={"nvidia-driver": {"branch": host.machine.branch}, **harmless}, keep_draining=True
    )
    assert "nothing is left to do" in run.summary
    assert host.working
    assert host.faults() == []
    assert not status(site)


@on("slurm")
@pytest.mark.parametrize("job", ["rollout", "patch"])
def test_a_reset_cures_a_waiting_host_and_leaves_it_drained(host, site, job):
    run = partial(JOBS[job](site), keep_draining=True)
    run()
    end_job(host)
    sick_host.xid(host, 0, 119)
    assert_done(site.run("reset"))
    assert is_drained(host)
    assert status(site)["phase"] == "waiting"
    assert_done(run())
    assert host.faults() == []


@on("slurm")
def test_a_sick_gpu_waits_for_the_jobs_on_the_others(host, site):
    sick_host.xid(host, 1, 119)
    for _run in range(2):
        assert "Waiting (1)" in site.run("reset", keep_draining=True).summary
    assert "reset --limit HOST -e bcd_reset_keep_draining=true" in status(site)["message"]
    end_job(host)
    assert_done(site.run("reset", keep_draining=True))
    assert host.faults() == []


@on("slurm")
def test_a_node_that_an_administrator_drained_is_changed_on_request(host, site):
    host.drain()
    skipped = driver_change(site)()
    assert NAME in skipped.stats["left_out"]
    assert "If it was drained for this change, set bcd_rollout_include_drained=true" in skipped.summary
    assert skipped.advice == []  # a printed command would reboot a node that is being repaired
    run = driver_change(site)(include_drained=True)
    assert_done(run)
    assert "Out of service" in run.summary
    assert str(host.machine.branch) == host.next_branch
    assert is_drained(host)
    assert host.node["reason"] == "maintenance"
    assert not status(site)
