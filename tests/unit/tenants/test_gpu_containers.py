# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Containers that have a GPU without having it open. tests/real/systemd finds those of a real runtime."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.result import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.redact import redact
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.tape import TapeHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_record import (
    Record,
    save_record,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.decision import decide
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.situation import Moment
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.reset import find_reset
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Effect
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options, Section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.parse_facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import describe_for_task
from tests.gpu.model import Process
from tests.gpu.nodes import address
from tests.unit.fakes import hold_host
from tests.unit.fakes.tenants import POD_CGROUP, UID, Tenants, end_process, start_container, start_process
from tests.unit.maintenance.support.decisions import blocker_after_drain, decide_change
from tests.unit.maintenance.support.results import DRIVER, INSTALL, options, planned, unit
from tests.unit.tenants import actions
from tests.unit.units.container_toolkit.docker_hosts import create_container, docker_host

NAME = "5a1e5a1e5a1e (jupyter)"
LIBRARY = "/usr/lib/x86_64-linux-gnu/libcuda.so.580.95.05"
HOST_MOUNTS = "25 1 0:5 / /dev rw - devtmpfs udev rw\n"


@pytest.fixture
def tenants(tmp_path):
    host = hold_host.hold_host()
    host.put("/proc/1/mountinfo", HOST_MOUNTS)
    return Tenants(host, host.machine.cards[0], tmp_path)


def found(host):
    return [(it.name, it.devices) for it in read_tenants(host) if it.kind is Kind.GPU_CONTAINER]


def rollout_blocker(host, **given):
    return decide_change(actions.host_info(host), planned(unit(DRIVER, INSTALL)), options(**given)).blocker


@pytest.mark.parametrize(
    ("nodes", "mounts", "dev", "has"),
    [
        pytest.param(["GPU"], [LIBRARY], "0:60", "one", id="CDI"),
        pytest.param(["GPU"], ["GPU", LIBRARY], "0:60", "one", id="the hook"),
        pytest.param(["GPU"], [], "0:60", "one", id="--device"),
        pytest.param(["/dev/nvidiactl"], [LIBRARY], "0:60", "none", id="no visible devices"),
        pytest.param(["GPU", "/dev/kmsg"], [], "0:60", "none", id="privileged"),
        pytest.param(["GPU", "/dev/kmsg"], [LIBRARY], "0:60", "one", id="privileged with GPUs"),
        pytest.param(["GPU"], [], "0:5", "none", id="a sandboxed service"),
        pytest.param(["GPU"], [LIBRARY], "0:5", "any", id="apptainer --nv"),
    ],
)
def test_a_container_counts_if_it_was_given_a_gpu(tenants, nodes, mounts, dev, has):
    nodes, mounts = ([tenants.node if it == "GPU" else it for it in paths] for paths in (nodes, mounts))
    start_container(tenants.host, 70, *nodes, mounts=mounts, dev=dev)
    assert found(tenants.host) == {"one": [(NAME, (tenants.gpu,))], "any": [(NAME, None)], "none": []}[has]


def test_the_mounts_of_a_host_that_is_itself_a_container_make_no_service_a_tenant(tenants):
    own = (tenants.node, LIBRARY)
    tenants.host.put("/proc/1/mountinfo", HOST_MOUNTS + "".join(f"26 25 0:5 / {it} rw\n" for it in own))
    start_container(tenants.host, 70, mounts=own, dev="0:5")
    assert found(tenants.host) == []


def test_a_rootless_container_is_found_although_its_files_are_closed_to_root(tenants):
    start_container(tenants.host, 70, mounts=[tenants.node], cgroup="/user.slice")
    tenants.host.unreadable.add("/proc/70/root/dev")
    assert found(tenants.host) == [("of process 70 (jupyter)", (tenants.gpu,))]


def test_a_monitor_counts_only_beside_another_program(tenants):
    start_container(host := tenants.host, 70, tenants.node, program="nvidia-smi")
    assert found(host) == []
    start_process(host, 71, "bash")
    host.links["/proc/71/ns/mnt"] = host.links["/proc/70/ns/mnt"]
    assert len(found(host)) == 1


@pytest.mark.parametrize(
    ("metadata", "status", "counts"),
    [
        ({"uid": UID}, 200, True),
        ({"uid": UID, "ownerReferences": [{"kind": "DaemonSet", "controller": True}]}, 200, False),
        ({"uid": "mirror", "annotations": {"kubernetes.io/config.mirror": UID}}, 200, False),
        ({"uid": UID, "ownerReferences": [{"kind": "DaemonSet", "controller": True}]}, 503, True),
    ],
)
def test_a_pod_that_requested_no_gpu_counts_unless_a_drain_would_leave_it(tenants, metadata, status, counts):
    tenants.cordon()
    host, get = tenants.host, tenants.host.get
    pods = json.dumps({"items": [{"metadata": {"name": "nb", "namespace": "a", **metadata}, "spec": {}, "status": {}}]})
    host.get = lambda url, *given, **named: Answer(status, pods) if "/pods" in url else get(url, *given, **named)
    start_container(host, 70, tenants.node, cgroup=POD_CGROUP)
    assert bool(blocker_after_drain(actions.host_info(host), options())) == counts
    assert rollout_blocker(host) is None  # an eviction may move it


def test_a_pod_with_a_gpu_from_the_kubelet_is_named_once(tenants):
    tenants.pod()
    start_container(tenants.host, 70, tenants.node, cgroup=POD_CGROUP)
    assert [it.kind for it in read_tenants(tenants.host)] == [Kind.POD]


def test_a_pods_container_keeps_the_gpus_that_the_kubelet_did_not_give_it(tmp_path):
    host = hold_host.hold_host()
    given, other = (Tenants(host, card, tmp_path) for card in host.machine.cards[:2])
    given.pod()
    start_container(host, 70, given.node, other.node, cgroup=POD_CGROUP)
    assert [devices for _name, devices in found(host)] == [(other.gpu,)]


@pytest.mark.parametrize(("program", "names"), [("dcgm-exporter", []), ("jupyter", [NAME])])
def test_a_container_is_judged_by_what_its_init_runs(tenants, program, names):
    start_container(host := tenants.host, 70, tenants.node, program="docker-init")
    start_process(host, 71, program)
    host.links["/proc/71/ns/mnt"] = host.links["/proc/70/ns/mnt"]
    assert [name for name, _devices in found(host)] == names


def test_a_stopped_mps_service_starts_for_the_container_of_a_slot(request):
    tenants = next(steps := actions.restore_mps(request))
    tenants.held = f"{tenants.gpu}/s0"
    tenants.hold()
    tenants.gpu_container()
    assert next(steps)[0]


def test_a_rollout_skips_the_host_of_an_idle_container_before_its_drain(tenants):
    tenants.gpu_container()
    assert all(word in rollout_blocker(tenants.host).message for word in (NAME, "bcd_rollout_ignore_processes"))
    assert rollout_blocker(tenants.host, ignore_processes=True) is None
    assert blocker_after_drain(actions.host_info(tenants.host), options(ignore_processes=True)) is None


@pytest.mark.parametrize("why", ["computes", "job", "drain tasks"])
def test_a_rollout_drains_and_then_waits_for_a_container_that_may_end(tenants, why):
    tenants.gpu_container()
    given = {"drain_tasks": "stop.yml"} if why == "drain tasks" else {}
    tenants.card.processes += [Process(68, "python3")] * (why == "computes")
    if why == "job":
        tenants.slurm_job()
    assert rollout_blocker(tenants.host, **given) is None
    tenants.card.processes.clear()
    assert NAME in blocker_after_drain(actions.host_info(tenants.host), options(slurm=False, **given)).message
    end_process(tenants.host, 67)
    assert blocker_after_drain(actions.host_info(tenants.host), options(slurm=False, **given)) is None


@pytest.mark.parametrize(
    "action", ["change_mps", "repartition", "move_to_vfio", "restart_fabric_manager", "unload_driver", "start_vm"]
)
def test_a_rollout_that_ignores_containers_can_finish_its_change(request, action):
    (tenants := next(steps := getattr(actions, action)(request))).gpu_container()
    accepted = {"units": {}, "host": {}, "limits": {}, "newest": {}}
    save_record(tenants.host, Record("applying", True, "", None, accepted, ignore_processes=True))
    assert next(steps)[0] == (action not in ("unload_driver", "start_vm"))  # a driver changes by a reboot


@pytest.mark.parametrize("phase", ["applying", "rolling_back"])
@pytest.mark.parametrize("ignores", [False, True])
def test_the_host_itself_keeps_a_rollouts_driver_from_a_container(request, phase, ignores):
    (tenants := next(steps := actions.install_driver(request))).gpu_container()
    accepted = {"units": {}, "host": {}, "limits": {}, "newest": {}}
    save_record(tenants.host, Record(phase, True, "", None, accepted, ignore_processes=ignores))
    assert next(steps)[0] == ignores


@pytest.mark.parametrize("action", [actions.reset, actions.reset_with_mig])
@pytest.mark.parametrize("ignores", [False, True])
def test_a_reset_names_its_override_for_an_idle_container(request, action, ignores):
    steps = action(request, ignore_containers=ignores)
    tenants = next(steps)
    tenants.gpu_container()
    instances = len(tenants.card.instances)
    happened, text = next(steps)
    assert happened == ignores
    assert ("ignore_containers: true" in text) != ignores
    assert len(tenants.card.instances) == instances


def test_that_override_does_not_cover_a_container_that_computes(request):
    steps = actions.reset(request, ignore_containers=True)
    tenants = next(steps)
    tenants.gpu_container()
    tenants.process()
    assert not next(steps)[0]


def test_the_reset_playbook_names_its_override_for_an_idle_container(tenants):
    tenants.gpu_container()
    sick = {"pci": address(tenants.card), "uuid": tenants.gpu, "verdict": "reset"}
    facts = parse_facts(actions.host_info(tenants.host, findings=[sick]))

    def blocker(**given):
        chosen = Options("reset", given)
        return decide(facts, chosen, find_reset(facts, chosen), Moment.PREVIEW, now=0).blocker

    assert "bcd_reset_ignore_containers=true" in blocker().message
    assert blocker(ignore_containers=True) is None


def test_a_rollout_does_not_drain_for_a_toolkit_that_waits_for_a_stopped_container():
    create_container(host := docker_host())
    toolkit = {**render(actions.converge(host, "container-toolkit", {"cdiOnly": True})), "removal": None}
    given = options(Section(settings={"container-toolkit": {"cdiOnly": True}}))
    blocker = decide_change(actions.host_info(host), planned(toolkit), given).blocker
    assert blocker.effect is Effect.SKIP
    assert "Docker container llm" in blocker.message


def test_a_waiting_restart_of_docker_is_left_to_the_operator(tmp_path):
    host = docker_host("26.1.5")
    Tenants(host, host.machine.cards[0], tmp_path).container()
    toolkit = {**render(actions.converge(host, "container-toolkit", {})), "removal": None}
    printed = describe_for_task({"units": [toolkit]}, "a")[-1]
    assert "systemctl restart docker" in printed
    assert "rollout" not in printed
    given = options(Section(settings={"container-toolkit": {}}), ignore_processes=True)
    blocker = decide_change(actions.host_info(host), planned(toolkit), given).blocker
    assert blocker.effect is Effect.SKIP
    assert "systemctl restart docker" in blocker.message


def test_a_capture_has_the_container_but_not_its_volumes(tenants):
    start_container(tenants.host, 70, mounts=[tenants.node, "/home/acquisition"])
    recorder = TapeHost({}, tenants.host)
    assert found(recorder) == [(NAME, (tenants.gpu,))]
    tape, _spec = redact(json.loads(json.dumps(recorder.tape)), {}, ())
    assert found(TapeHost(tape)) == [(NAME, (tenants.gpu,))]
    assert "acquisition" not in str(tape)
