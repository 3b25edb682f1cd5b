# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pause succeeds only when its clients have gone, and a restore only when they are back."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.model import Selection
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.pause import (
    find_clients,
    pause_clients,
    restore_clients,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.service_status import (
    having_crashed,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.paused import read_pause
from tests.unit.lived_in.kube_worker import PLUGIN
from tests.unit.lived_in.maintenance import PATIENCE
from tests.unit.lived_in.sections import HALVES, on
from tests.unit.lived_in.test_current_runtimes import DEPLOY, deploy
from tests.unit.lived_in.workloads import BETWEEN_CELLS, add, bench


def hang_kubelet(host):
    """Let no pod end. Each sleep takes a minute, so that a wait times out after a few polls."""

    def sleep(_seconds):
        host.now += 60
        assert host.now < deadline, "the wait does not end"

    deadline = host.now + 3600
    host.sleep = sleep
    host.settle = lambda: None


@on("operator")
def test_a_pod_that_does_not_end_fails_the_pause(host):
    hang_kubelet(host)

    with pytest.raises(StepFailed, match=r"The pod default/\S+ still runs"):
        pause_clients(host, Selection(), "rollout")


@on("operator")
def test_the_dra_driver_stays_while_a_pod_keeps_its_claim(host):
    deploy(host, "dcgm-dra", resourceClaims=[{"name": "gpu"}])
    deploy(host, "dra-driver")
    hang_kubelet(host)

    with pytest.raises(StepFailed, match="dcgm-dra still has its claim"):
        pause_clients(host, Selection(), "rollout")

    assert host.labels[f"{DEPLOY}dra-driver"] == "true"


@on("kubernetes")
@pytest.mark.parametrize("uses_api", [True, False], ids=["eviction", "signal"])
def test_a_plugin_that_keeps_running_with_the_old_devices_fails_the_restore(host, admin, uses_api):
    host.mig_strategy = "mixed"
    host.programs["kill"] = lambda _host, _argv: Answer(0, "")
    host.restart_plugin()
    host.drain()
    pause_clients(host, Selection(pods=uses_api), "rollout")
    admin.converge(HALVES)
    hang_kubelet(host)

    with pytest.raises(StepFailed, match="still runs"):
        restore_clients(host, PATIENCE)

    assert PLUGIN in " ".join(read_pause(host).names())


@on("docker")
def test_a_container_that_exits_after_its_start_fails_the_restore(host):
    [exporter] = [container for container in host.containers if container.name == "gpu-metrics"]
    exporter.restart = "no"
    host.start(exporter)
    pause_clients(host, Selection(), "rollout")
    exporter.lifetime = 1

    with pytest.raises(StepFailed, match="gpu-metrics did not stay up"):
        restore_clients(host, PATIENCE)

    assert read_pause(host).names() == ["container gpu-metrics"]


@on("docker")
def test_a_service_that_fails_after_its_start_fails_the_restore(host):
    pause_clients(host, Selection(), "rollout")
    host.sleep = lambda _seconds: host.services.state.update({"netdata.service": "failed"})

    with pytest.raises(StepFailed, match=r"netdata\.service did not stay up"):
        restore_clients(host, PATIENCE)

    assert read_pause(host).names() == ["service netdata.service"]


@on("docker")
def test_services_whose_state_is_unreadable_do_not_count_as_working(host):
    host.programs["systemctl"] = lambda _host, _argv: Answer(1, "", "Failed to connect to bus")

    with pytest.raises(StepFailed, match="Failed to connect to bus"):
        having_crashed(host, ["netdata.service"])


@on("docker")
def test_a_pause_after_a_boot_lets_compose_finish_its_start(host):
    compose = "docker compose up -d"

    def finish_start(_seconds):
        if compose in host.pids:
            host.start(host.containers[0])
            host.end(compose)

    pause_clients(host, Selection(containers=["notebook"]), "reboot")
    host.boot()
    add(host, "/system.slice/site.service", compose)
    host.sleep = finish_start

    pause_clients(host, Selection(containers=["notebook"]), "reboot")

    assert compose not in host.pids
    assert "jupyter" not in host.pids


@on("docker")
def test_a_pause_after_a_boot_waits_for_a_compose_that_has_started_nothing_yet(host):
    waiting = [
        host.run_container("model", "triton", "", "1", project="/site"),
        host.run_container("proxy", "nginx", "", "", project="/site"),
    ]

    def finish_start(_seconds):
        while waiting:
            host.start(waiting.pop())

    pause_clients(host, Selection(containers=["model"]), "reboot")
    host.boot()
    pid = add(host, "/system.slice/site.service", "docker compose up")
    host.links[f"/proc/{pid}/cwd"] = "/site"
    host.sleep = finish_start

    pause_clients(host, Selection(containers=["model"]), "reboot")

    assert "nginx" in host.pids
    assert "triton" not in host.pids


@on("docker")
@pytest.mark.parametrize(("call", "pauses"), [("running\n", False), (BETWEEN_CELLS, True)], ids=["busy", "idle"])
def test_a_notebook_is_paused_only_between_its_cells(host, call, pauses):
    bench(host, "python3 /bin/jupyter-lab", "python3 -m ipykernel_launcher -f kernel.json", call=call)

    clients = find_clients(host, Selection(workloads=True))

    assert any(client.name == "bench" and client.pauses for client in clients) is pauses
