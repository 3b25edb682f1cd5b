# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which containers keep a hold from its release, which slots exist, and which waits pass."""

from __future__ import annotations

import pytest

from tests.unit.fakes.hold_host import assign
from tests.unit.fakes.tenants import start_container
from tests.unit.lived_in.docker_server import Container
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.test_holds import MPS, TOOLKIT, serve_on_hold

pytestmark = pytest.mark.slow


def holds(site, *assignments, **options):
    return site.run_module("cdi_holds", False, {"assignments": list(assignments), **options})


def release(site, name):
    return holds(site, {"allocation_id": name}, state="absent")


@on("docker")
@pytest.mark.parametrize("kind", [pytest.param("gpu", marks=pytest.mark.quick), "mig", "slot"])
def test_a_hold_stays_while_its_container_runs(host, site, kind):
    device = serve_on_hold(site, kind)
    message = release(site, "team")["msg"]
    assert "team: It cannot be released while container serve is running" in message
    assert "not present" not in message
    assert "It cannot be edited while container serve" in holds(site, assign("team", device, env=["A=b"]))["msg"]
    host.play(("docker", "stop", "serve"))
    assert release(site, "team")["released"] == ["team"]


@on("docker")
def test_the_containers_of_another_slot_or_of_every_gpu_do_not_keep_a_hold(host, site):
    serve_on_hold(site, "slot")
    assert holds(site, assign("job", f"{host.machine.cards[0].uuid}/s0"))["bound"] == ["job"]
    host.containers.append(Container("exporter", "dcgm-exporter", "cdi", "all"))
    host.start(host.containers[-1])
    assert release(site, "job")["released"] == ["job"]


@on("docker")
def test_a_container_of_another_runtime_keeps_the_hold_that_its_variable_names(host, site):
    serve_on_hold(site)
    other = host.machine.cards[1]
    holds(site, assign("job", other.uuid))
    start_container(host, 7001, f"/dev/nvidia{other.minor}")
    host.put("/proc/7001/environ", "PATH=/bin\0BCD_ALLOCATION_ID=job\0")
    assert "job: It cannot be released while container" in release(site, "job")["msg"]


@on("docker")
def test_a_gpu_has_as_many_slots_as_gpu_sharing_has_replicas(host, site):
    serve_on_hold(site, "slot")
    gpu = host.machine.cards[0].uuid
    replicas = MPS["gpu-sharing"]["replicas"]
    beyond = assign("job", f"{gpu}/s{replicas}")
    assert holds(site, assign("last", f"{gpu}/s{replicas - 1}"))["bound"] == ["last"]
    assert f"gpu-sharing has {replicas} replicas" in holds(site, beyond)["msg"]
    assert holds(site, beyond, node_spec="given")["bound"] == ["job"]  # the specification has 48


@on("docker")
def test_only_the_role_passes_with_a_hold_that_waits_behind_a_reboot(host, site, admin):
    serve_on_hold(site)
    host.play(("docker", "stop", "serve"))
    release(site, "team")
    host.open_gpus("Xorg")
    result = admin.converge({**TOOLKIT, "nvidia-driver": {"branch": host.next_branch}})
    assert result["reboot_required"], result["section"]
    job = assign("job", host.machine.cards[1].uuid)
    assert "msg" in holds(site, job)
    waiting = holds(site, job, writer="inventory")
    assert waiting["state"] == "progressing"
    assert "msg" not in waiting


@on("docker")
def test_a_reboot_for_another_unit_excuses_no_wait(host, site, admin):
    assert admin.converge({"cpu": {"isolate": "1"}})["reboot_required"]
    for path in [path for path in host.files if "/cdi/nvidia" in path]:
        del host.files[path]
    assert "would get no GPU" in holds(site, assign("job", host.machine.cards[1].uuid), writer="inventory")["msg"]
