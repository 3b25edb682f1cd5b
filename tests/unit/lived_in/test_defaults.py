# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every maintenance playbook against every kind of workload, with no option but shorter timeouts."""

from __future__ import annotations

from functools import partial

import pytest

from tests.unit.fakes.sick_host import xid
from tests.unit.fakes.tenants import address, start_guest
from tests.unit.lived_in.host import NAME, LivedInHost
from tests.unit.lived_in.kube_worker import TRAINING
from tests.unit.lived_in.maintenance import assert_works, ended_work, snapshot
from tests.unit.lived_in.test_holds import serve_on_hold
from tests.unit.lived_in.test_mounts_and_ports import serve_share
from tests.unit.lived_in.test_next_boot import ARGUMENT
from tests.unit.lived_in.test_reboot_spares_work import KERNEL, LAB, in_login
from tests.unit.lived_in.workloads import bench, set_command, start_on_gpu

pytestmark = pytest.mark.slow
GUEST = 90000
DONE = {"rollout": "changed", "patch": "proved", "reboot": "proved", "reset": "reset"}


@pytest.fixture(params=DONE)
def playbook(request):
    return request.param


@pytest.fixture
def run(host, admin, site, playbook):
    """Give the playbook some work. A reset takes the first GPU, and the other playbooks a reboot."""
    if playbook == "rollout":
        return partial(site.run, playbook, section=ARGUMENT)
    if playbook == "patch":
        host.put("/run/reboot-required", "")
    elif playbook == "reboot":
        admin.converge(ARGUMENT)
    else:
        xid(host, 0, 119)
    return partial(site.run, playbook)


def training_pod(host):
    return host.cluster.pods["default", TRAINING]["metadata"]


def serve_beside_an_editor_and_a_share(host):
    set_command(host, host.pids["vllm"], "vllm", "serve", "llama")
    in_login(host, "vim train.py")
    serve_share(host)
    host.mount("/mnt", "fuse.rclone")
    host.add_daemon("rclone.service", lambda runs: runs and host.mount("/mnt", "fuse.rclone"))
    host.run_container("database", "postgres", "", "", binds=("/mnt/database",))


def train_on_first_gpu(host):
    host.run_container("train", "python3", "", "0", computes=True)
    set_command(host, host.pids["python3"], "python3", "train.py")


def outlast_the_drain(host):
    host.sleep = partial(LivedInHost.sleep, host)


HEALTHY = {
    "vLLM, an editor and an rclone mount": ("docker", serve_beside_an_editor_and_a_share),
    "Deployments": ("operator", lambda host: host.run_pod("web", owner="ReplicaSet")),
    "a Slurm job that ends in time": ("slurm", lambda _host: None),
}
JOBS = {
    "a training run": ("docker", train_on_first_gpu),
    "a guest with a GPU": ("docker", lambda host: start_guest(host, GUEST, "build", address(host.machine.cards[0]))),
    "a Job": ("operator", lambda host: training_pod(host)["ownerReferences"][0].update(kind="Job")),
    "a pod without a controller": ("operator", lambda host: training_pod(host).update(ownerReferences=[])),
    "a pod that is labelled a job": (
        "operator",
        lambda host: training_pod(host).update(labels={"bcd.dev/workload": "job"}),
    ),
    "a pod under a disruption budget": ("operator", lambda host: host.cluster.budget("training", TRAINING)),
    "a Slurm job": ("slurm", outlast_the_drain),
}
BESIDE_THE_GPU = {
    "a training run on another GPU": ("docker", lambda host: start_on_gpu(host, "train.py")),
    "a training run in a login": ("docker", lambda host: in_login(host, "python3 train.py")),
    "a training run in a container": ("docker", lambda host: bench(host, "python3 train.py", gpu="")),
    "a running notebook cell": ("docker", lambda host: bench(host, LAB, KERNEL, gpu="", call="running\n")),
    "a guest": ("docker", lambda host: start_guest(host, GUEST, "build", "")),
}


def each(table):
    return pytest.mark.parametrize(("host", "start"), table.values(), ids=table, indirect=["host"])


def assert_finished(result, playbook):
    assert not result.has_failed, result.summary
    assert result.stats[DONE[playbook]] == [NAME], result.summary


def assert_skipped(host, run):
    before, state = snapshot(host), host.site_state()
    result = run()
    assert list(result.stats["left_out"]) == [NAME], result.summary
    assert result.has_failed
    assert host.interrupted == []
    assert host.pids == before[0]
    assert host.site_state() == state
    assert host.faults() == before[-1]


@each(HEALTHY)
def test_a_healthy_host_finishes_and_its_servers_return(host, site, playbook, run, start):
    start(host)
    before = host.site_state()
    assert_finished(run(), playbook)
    assert ended_work(host) == []
    assert all(container.program in host.pids for container in getattr(host, "containers", ()))
    assert_works(site, before)


@pytest.mark.sampled
@each(JOBS)
def test_a_job_goes_on_and_the_run_fails(host, run, start):
    start(host)
    assert_skipped(host, run)


@each(BESIDE_THE_GPU)
def test_other_work_prevents_a_reboot_but_no_reset(host, playbook, run, start):
    start(host)
    if playbook != "reset":
        assert_skipped(host, run)
        return
    boots = host.boots
    assert_finished(run(), playbook)
    assert host.boots == boots
    assert ended_work(host) == []


@pytest.mark.parametrize("host", ["docker"], indirect=True)
def test_a_hold_keeps_its_gpu_and_its_host_is_maintained(host, site, playbook, request):
    serve_on_hold(site)
    result = request.getfixturevalue("run")()
    assert result.stats[DONE[playbook]] == [NAME], result.summary
    assert host.exists("/etc/cdi/bcd-team.json")
    assert host.faults() == []


@pytest.mark.parametrize("host", ["operator", "slurm"], indirect=True)
def test_a_node_that_an_administrator_has_drained_is_left_alone_and_the_run_passes(host, run):
    host.drain()
    host.settle()
    before = snapshot(host)
    result = run()
    assert result.stats["reasons"] == {NAME: "TakenOutByOthers"}
    assert not result.has_failed
    assert snapshot(host) == before
