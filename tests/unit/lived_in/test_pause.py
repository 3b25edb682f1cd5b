# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which GPU clients a host pauses, and that it gets all of them back after a kill at any step."""

from __future__ import annotations

import itertools
import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.model import Selection
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.pause import (
    find_clients,
    pause_clients,
    restore_clients,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.paused import PATH, read_pause
from tests.unit.fakes.fake_host import Killed
from tests.unit.lived_in.kube_worker import DAEMON_SETS, PLUGIN
from tests.unit.lived_in.maintenance import PATIENCE
from tests.unit.lived_in.sections import HALVES, on

NAMED = Selection(["gdm", "absent"], ["notebook", "llm-serve-1"])
SITE_LABEL = "nvidia.com/gpu.deploy.client"
PLUGIN_LABEL = "nvidia.com/gpu.deploy.device-plugin"


def pausing(host, *names):
    return {client.name for client in find_clients(host, Selection(*names)) if client.pauses}


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("then", ["restore", "boot", "pause"])
@on("docker", "kubernetes", "operator", "workstation")
def test_a_kill_at_any_step_leaves_nothing_paused(host, then):
    before = host.site_state()
    for step in itertools.count(1):
        host.kill_at = len(host.calls) + step
        try:
            pause_clients(host, NAMED, "rollout")
            restore_clients(host, PATIENCE)
            break
        except Killed:
            host.kill_at = 0
        if then == "boot":
            host.boot()
        if then == "pause":
            pause_clients(host, Selection(), "reset")
        restore_clients(host, PATIENCE)
        host.settle()

        assert host.faults() == [], step
        assert host.site_state() == before
        assert [path for path in host.files if "paused" in path] == []
    assert step > 6


@on("docker")
def test_only_monitors_are_paused_unasked(host):
    host.add_daemon("batch.service", lambda _runs: None)
    host.spawn("bash", cgroup="/system.slice/batch.service")
    host.open_gpus("telegraf", cgroup="/system.slice/batch.service")
    assert pausing(host) == {"netdata.service", "gpu-metrics"}
    assert pausing(host, ["batch", "docker"], ["notebook"]) == {*pausing(host), "batch.service", "notebook"}

    host.machine.occupy(0, host.pids["netdata"], "netdata")
    assert pausing(host) == {"gpu-metrics"}
    with pytest.raises(Refused, match="use its exact name"):
        pausing(host, ["*"])


@on("docker")
def test_a_container_that_a_stop_would_delete_is_not_paused(host):
    notebook = host.containers[0]
    path = f"/var/lib/docker/containers/{notebook.id}/hostconfig.json"
    host.put(path, json.dumps({**json.loads(host.text(path)), "AutoRemove": True}))  # docker run --rm

    clients = {client.name: client for client in find_clients(host, NAMED)}
    assert "a pause would delete it" in clients["notebook"].obstacle
    pause_clients(host, NAMED, "rollout")
    assert "jupyter" in host.pids
    assert "vllm" not in host.pids


@on("workstation")
def test_a_service_that_would_take_another_along_is_paused_only_with_it(host):
    host.services.add("billing.service", "[Unit]\nRequires=netdata.service\n", active=True)
    assert pausing(host) == set()
    assert pausing(host, ["billing"]) == {"netdata.service", "billing.service"}


@on("operator")
def test_a_label_that_a_workload_selects_stays(host):
    host._add_pod("inference", "DaemonSet")
    host.cluster.pods["default", "inference"]["spec"]["nodeSelector"] = {PLUGIN_LABEL: "true"}
    host.open_gpus("triton", cgroup=host.cgroup_of("inference"))
    pause_clients(host, Selection(), "rollout")
    assert host.labels[PLUGIN_LABEL] == "true"
    assert "dcgm-exporter" not in host.pids


@on("operator")
def test_a_label_that_the_site_sets_during_the_pause_stays(host):
    pause_clients(host, Selection(), "rollout")
    host.boot()
    assert not {"netdata", *DAEMON_SETS} & host.pids.keys()
    host.labels[PLUGIN_LABEL] = "false"
    restore_clients(host, PATIENCE)
    assert host.labels[PLUGIN_LABEL] == "false"


@pytest.mark.slow
@on("kubernetes")
def test_a_plain_daemon_set_is_restarted_only_for_new_devices(host, admin):
    host.mig_strategy = "mixed"
    host.restart_plugin()
    host.drain()
    pause_clients(host, Selection(), "rollout")
    restore_clients(host, PATIENCE)
    assert host.deletions[PLUGIN] == 0

    pause_clients(host, Selection(), "rollout")
    assert [unit["state"] for unit in admin.converge(HALVES)["units"]] == ["converged"]
    restore_clients(host, PATIENCE)
    assert [host.deletions[name] for name in DAEMON_SETS] == [1, 1, 1]
    assert len(host.offered_devices) == 4


@pytest.mark.slow
@on("docker")
def test_a_client_that_does_not_start_stays_recorded_and_is_shown(host, admin):
    pause_clients(host, NAMED, "reset")
    host.containers[0].device = "7"
    with pytest.raises(StepFailed, match="notebook"):
        restore_clients(host, PATIENCE)
    assert host.faults() == ["notebook has no GPU"]
    assert read_pause(host).names() == ["container notebook"]
    admin.inspect()
    for name in ("host_status", "doctor", "fleet.html"):
        assert "A reset has not restored these GPU clients: container notebook." in dict(admin.outputs)[name]

    host.containers[0].device = "all"
    restore_clients(host, PATIENCE)
    assert host.faults() == []
    assert not host.exists(PATH)


@pytest.mark.slow
@pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])
@on("docker")
def test_a_run_with_nothing_else_to_do_ends_an_earlier_pause(host, site, playbook):
    pause_clients(host, NAMED, "reset")
    site.run(playbook, section={}, dry_run=True)
    assert host.exists(PATH)
    assert not site.run(playbook, section={}).has_failed
    assert host.faults() == []


@on("docker")
def test_a_container_that_is_pruned_during_its_pause_is_reported_once(host):
    pause_clients(host, NAMED, "rollout")
    pruned = host.containers.pop(0)
    for path in [path for path in host.files if pruned.id in path]:
        del host.files[path]
    with pytest.raises(StepFailed, match="notebook was removed") as raised:
        restore_clients(host, PATIENCE)
    assert not raised.value.retryable
    restore_clients(host, PATIENCE)
    assert not host.exists(PATH)


@on("docker")
def test_a_container_that_a_supervisor_starts_again_fails_the_pause(host):
    host.sleep = lambda _seconds: host.start(host.containers[0])
    with pytest.raises(StepFailed, match="started the container notebook again"):
        pause_clients(host, NAMED, "rollout")


@on("kubernetes")
def test_the_plugin_is_restarted_also_without_the_api_server(host, admin):
    def kill(_host, argv):
        assert argv[-1] == str(host.pids[PLUGIN])
        host.restart_plugin()
        return Answer(0, "")

    host.mig_strategy, host.programs["kill"] = "mixed", kill
    host.restart_plugin()
    host.drain()
    pause_clients(host, Selection(pods=False), "rollout")
    assert [unit["state"] for unit in admin.converge(HALVES)["units"]] == ["converged"]
    restore_clients(host, PATIENCE)
    assert host.deletions[PLUGIN] == 0
    assert len(host.offered_devices) == 4


@pytest.mark.slow
@pytest.mark.parametrize("others", [{}, {"nvidia-driver": {"branch": "580"}}])
@on("kubernetes")
def test_a_paused_plugin_keeps_its_route_to_the_gpus(host, site, others):
    host.labels[SITE_LABEL] = "true"
    host.node_selector = lambda _name: {SITE_LABEL: "true"}
    for name in DAEMON_SETS:
        del host.cluster.pods["default", name]
    host.settle()
    assert f"default/{PLUGIN}" in pausing(host)
    site.run("rollout", section={**others, "container-toolkit": {}})
    assert host.faults() == []


@pytest.mark.parametrize("crashes", [True, False])
@on("docker")
def test_a_server_that_does_not_compute_again_must_stay_up(host, crashes):
    def sleep(_seconds):
        host.now += 20
        if crashes:
            host.start(server)  # by its restart policy

    pause_clients(host, NAMED, "rollout")
    server = host.containers[1]
    server.computes, host.sleep = False, sleep
    if crashes:
        with pytest.raises(StepFailed, match="llm-serve-1 exits before it uses a GPU"):
            restore_clients(host, PATIENCE)
    else:
        restore_clients(host, PATIENCE)
    assert host.exists(PATH) is crashes
