# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Docker 29.2, Docker's snap, and the GPU Operator's DRA pods and MIG manager."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.model import Selection
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.pause import (
    pause_clients,
    restore_clients,
)
from tests.unit.fakes.container_host import silent
from tests.unit.lived_in.maintenance import PATIENCE
from tests.unit.lived_in.sections import on

from . import toolkit
from .maintenance import assert_done, attempt, driver_change, patch

DEPLOY = "nvidia.com/gpu.deploy."
SNAP_TOOLKIT = "snap.docker.nvidia-container-toolkit.service"


@pytest.mark.slow
@on("docker")
@pytest.mark.parametrize(
    ("version", "device", "closes"), [("29.2.0", "0", True), ("29.1.5", "0", False), ("29.2.0", "GPU-00000000", False)]
)
def test_gpus_requests_that_docker_serves_by_cdi_do_not_keep_the_variable(host, admin, version, device, closes):
    host.versions["docker"] = version
    host.programs["nvidia-cdi-hook"] = silent
    host.put("/etc/systemd/system/llm.service", "[Service]\nExecStart=/usr/bin/docker run --rm --gpus all llm\n")
    host.containers[0].device = device
    host.boot()
    before = host.faults()
    admin.converge({"container-toolkit": {"cdiOnly": True}})
    admin.inspect()
    assert toolkit.accepts_variable(host) != closes
    assert host.faults() == before


@on("docker")
def test_the_snaps_containers_are_paused_and_get_a_new_spec(host):
    host.move_to_snap()
    host.add_daemon(SNAP_TOOLKIT, lambda runs: runs and toolkit.refresh_spec(host))
    pause_clients(host, Selection(containers=["transcoder"]), "rollout")
    assert "ffmpeg" not in host.pids
    assert "/snap/bin/docker" in str(host.calls)
    host.remove("/run/cdi/nvidia.yaml")
    restore_clients(host, PATIENCE)
    assert host.faults() == []


def deploy(host, operand, **spec):
    host.labels[DEPLOY + operand] = "true"
    host._add_pod(operand, "DaemonSet")
    host.cluster.pods["default", operand]["spec"].update(nodeSelector={DEPLOY + operand: "true"}, **spec)


@on("operator")
def test_the_dra_driver_outlasts_the_pods_whose_claims_it_releases(host):
    holders = ["dra-validator", "dcgm-dra", "dcgm-exporter-dra"]
    for name in holders:
        deploy(host, name, resourceClaims=[{"name": "gpu"}])
    deploy(host, "dra-driver")
    host.open_gpus("compute-domain-kubelet-plugin", cgroup=host.cgroup_of("dra-driver"))
    before, settle = dict(host.labels), host.settle

    def run_kubelet():
        settle()
        if host.labels[f"{DEPLOY}dra-driver"] != "true":
            host.end("compute-domain-kubelet-plugin")
        elif holders and host.labels[DEPLOY + holders[-1]] != "true":
            host._remove_pod(holders.pop())

    host.settle = run_kubelet
    pause_clients(host, Selection(), "rollout")
    assert holders == []
    assert "compute-domain-kubelet-plugin" not in host.pids
    restore_clients(host, PATIENCE)
    assert host.labels == before


@on("operator")
@pytest.mark.slow
@pytest.mark.parametrize("job", [pytest.param(driver_change, marks=pytest.mark.quick), patch])
def test_the_mig_manager_is_paused_and_restores_its_layout_before_the_gpu_test(host, site, job):
    deploy(host, "mig-manager")
    host.put("/usr/local/nvidia/mig-manager/nvidia-mig-parted", "")
    settle = host.settle
    starts_at = 0

    def run_manager():
        nonlocal starts_at
        if host.labels[f"{DEPLOY}mig-manager"] != "true":
            host.end("nvidia-mig-manager")
            starts_at = site.clock.now + 8
        elif "nvidia-mig-manager" not in host.pids and site.clock.now >= starts_at:
            for card in host.machine.cards:
                card.mig = card.mig_pending = True
            host.machine.smi(("nvidia-smi", "mig", "-cgi", "3g.40gb,3g.40gb", "-C"))
            host.open_gpus("nvidia-mig-manager", cgroup=host.cgroup_of("mig-manager"))
            host.restart_plugin()  # as the manager does after each change
        settle()

    host.settle = run_manager
    host.boot()
    host.interrupted.clear()
    assert_done(attempt(host, job(site)))
    assert f"label {DEPLOY}mig-manager" in str(site.admin.outputs)
    assert len(host.offered_devices) == 4
    assert "MIG-" in [text for name, text in site.admin.outputs if name == "gpu_verify"][-1]
