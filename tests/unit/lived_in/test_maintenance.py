# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every maintenance job on every lived-in host: it finishes, ends no work unasked, and the host still works."""

from __future__ import annotations

from functools import partial

import pytest

from tests.gpu.model import Machine
from tests.unit.fakes.sick_host import xid
from tests.unit.lived_in import test_jobs
from tests.unit.lived_in.host import DRIVER_UPDATES, NAME, NEW_KERNEL
from tests.unit.lived_in.kube_worker import KubeWorker
from tests.unit.lived_in.maintenance import assert_done, assert_works, attempt, driver_change, patch, snapshot
from tests.unit.lived_in.sections import HALVES, SEVENTHS, on
from tests.unit.lived_in.workstation import Workstation
from tests.unit.maintenance.support.clock import Killed

pytestmark = pytest.mark.slow


def reset_settings_for(host):
    """Only a reboot frees a GPU from a DaemonSet that no label pauses."""
    return {KubeWorker: ["allow_reboot"], Workstation: ["pause_services"]}.get(type(host), [])


def test_driver_change(host, site):
    before = host.site_state()
    assert_done(attempt(host, driver_change(site)))
    assert host.machine.loaded.startswith(host.next_branch)
    assert_works(site, before)

    untouched = snapshot(host)
    assert "nothing is left to do" in driver_change(site)().text
    assert snapshot(host) == untouched


@pytest.mark.parametrize("is_automatic", [True, pytest.param(False, marks=pytest.mark.matrix)])
def test_rollback(host, site, is_automatic):
    before, earlier = host.site_state(), host.machine.loaded
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = attempt(host, driver_change(site, rollback=is_automatic))
    assert run.has_failed
    if not is_automatic:
        assert host.machine.loaded == host.next_version
        run = driver_change(site, **run.given)(**run.advice[-1])
    assert run.stats["rolled_back"] == [NAME], run.summary
    assert host.machine.loaded == earlier
    assert_works(site, before)


@on("operator")
def test_mig_change_under_the_operator(host, site):
    before = host.site_state()
    for section, count in ((SEVENTHS, 14), (HALVES, 4), ({"mig-layout": {"layout": "off"}}, 2)):
        assert_done(attempt(host, partial(site.run, "rollout", section=section)))
        assert len(host.offered_devices) == count
        assert_works(site, before)


@on("kubernetes")
def test_mig_change_under_a_plain_device_plugin(host, site):
    before, untouched = host.site_state(), snapshot(host)
    run = site.run("rollout", section=SEVENTHS)
    assert snapshot(host) == untouched
    assert list(host.follow(run.printed)) == ["set migStrategy"]
    for section, count in ((SEVENTHS, 14), (HALVES, 4)):
        assert_done(attempt(host, partial(site.run, "rollout", section=section)))
        assert len(host.offered_devices) == count
        assert_works(site, before)


@on("kubernetes", "operator")
def test_mig_mode_of_an_a100_which_needs_a_reset(host, site):
    host.machine.cards = Machine.from_products(["A100-80GB"] * 2).cards
    host.mig_strategy = "single"
    host.drain_pods()
    host.boot()
    before = host.site_state()
    assert_done(attempt(host, partial(site.run, "rollout", section=HALVES)))
    assert len(host.offered_devices) == 4
    assert_works(site, before)


@on("docker")
def test_mig_change_under_containers(host, site):
    before = host.site_state()
    section = {"mig-layout": {"gpus": [{"select": {"index": 1}, "layout": "all-3g.40gb"}]}}
    assert_done(attempt(host, partial(site.run, "rollout", section=section)))
    assert_works(site, before)
    assert host.machine.instances(1) == ["3g.40gb"] * 2


@on("docker")
@pytest.mark.quick
def test_mig_change_of_a_gpu_that_containers_name_is_skipped(host, site):
    untouched = snapshot(host)
    run = site.run("rollout", section=HALVES, pause_containers=["notebook", "llm-serve-1", "transcoder"])
    assert snapshot(host) == untouched
    assert "such as 0:0" in run.stats["left_out"][NAME]


@on("slurm")
def test_mig_change_under_the_sites_gres_conf_is_left_to_converge(host, site, admin):
    """slurm.conf on the controller must change with the layout."""
    assert list(host.follow(site.run("rollout", section=HALVES).printed)) == ["disable nvidia-mig-manager.service"]
    untouched = snapshot(host)
    assert "run converge" in site.run("rollout", section=HALVES).stats["left_out"][NAME]
    assert snapshot(host) == untouched
    admin.finish(HALVES, admin.converge(HALVES))
    assert len(host.gres) == 4
    assert host.faults() == []


def test_reset(host, site):
    before = host.site_state()
    xid(host, 0, 119)
    assert_done(attempt(host, partial(site.run, "reset"), *reset_settings_for(host)))
    again = site.run("reset")
    assert "No reset is needed on the host." in again.printed
    assert "nothing is left to do" in again.text
    assert_works(site, before)


def test_patch(host, site):
    before, boots = host.site_state(), host.boots
    assert_done(attempt(host, patch(site)))
    assert host.text("/proc/sys/kernel/osrelease").strip() == NEW_KERNEL
    assert host.machine.loaded in DRIVER_UPDATES.values()
    assert "nothing is left to do" in patch(site)().text
    assert host.boots == boots + 1
    assert_works(site, before)


@pytest.mark.matrix
@pytest.mark.parametrize("job", ["driver", "reset", "patch"])
def test_a_host_that_bcd_manages_keeps_its_settings(host, site, admin, job):
    units = test_jobs.mig(admin)
    units["nvidia-driver"]["branch"] = "580"  # the archive has an update for it, and a newer branch
    units = admin.finish(units, admin.converge(units))
    host.boot()
    host.interrupted.clear()
    before = host.site_state()
    if job == "driver":
        units["nvidia-driver"] = {**units["nvidia-driver"], "branch": "595"}
        run = attempt(host, partial(site.run, "rollout", section=units))
    elif job == "reset":
        run = attempt(host, partial(site.run, "reset", gpus=["0"]), *reset_settings_for(host))
    else:
        run = attempt(host, patch(site, bcd_converge_units=units))
    assert_done(run)
    test_jobs.assert_done(host, units)
    assert_works(site, before)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("job", "last"),
    [
        ("driver", "pass"),
        ("driver", "gpu_verify"),
        ("patch", "patch.yml"),
        ("patch", "reboot"),
        ("reset", "gpu_verify"),
    ],
)
def test_the_next_run_finishes_a_killed_one(host, site, job, last):
    def kill(operation, perform):
        result = perform()
        if operation == last and snapshot(host) != untouched:
            raise Killed
        return result

    before, untouched = host.site_state(), snapshot(host)
    reset = partial(site.run, "reset", gpus=["0"], allow_reboot=True)
    jobs = {"driver": driver_change(site), "patch": patch(site), "reset": reset}
    start = partial(jobs[job], pause_containers=["notebook", "llm-serve-1", "transcoder"])
    assert not start(hook=kill).end
    site.clock.sleep(3600)  # the lease expires
    assert_done(attempt(host, start))
    assert_works(site, before)
