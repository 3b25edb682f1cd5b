# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""After a boot that no run follows, the host itself starts what maintenance has paused. The next run verifies it."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after, kill
from tests.unit.lived_in.workloads import line

pytestmark = pytest.mark.slow
SERVERS = {"vllm", "ollama", "jupyter"}
MEMORY_STATE = "/var/lib/kubelet/memory_manager_state"
STATIC = '{"policyName":"Static","machineState":{},"checksum":1}'


@pytest.fixture(autouse=True)
def outdated(host):
    host.put("/run/reboot-required", "")


@pytest.fixture
def server(host):
    host.add_model_server()
    host.run_container("database", "postgres", "", "", restart="no")


def own_files(host):
    return [path for path in (*host.files, *host.links) if "resume" in path or "paused" in path]


@on("docker")
@pytest.mark.quick
@pytest.mark.usefixtures("server", "local_connection")
def test_the_servers_run_after_the_reboot_by_hand_of_a_host_that_patches_itself(host, site):
    before = host.site_state()
    assert "It starts its paused workloads after that boot." in " ".join(site.run("patch", check=True).printed.split())
    assert own_files(host) == []
    site.run("patch")
    assert SERVERS.isdisjoint(host.pids)

    host.boot()
    host.idle(1)

    assert {*SERVERS, "postgres"} <= host.pids.keys()
    assert host.faults() == []
    assert host.site_state() == before
    assert own_files(host) == []
    assert "has not been verified" in site.admin.module("host_status")["rollout"]["message"]
    assert "Verified without another reboot (1)" in site.run("patch").summary
    assert host.faults() == []


@on("docker", "operator")
@pytest.mark.parametrize("last", ["pause_clients", "reboot"])
def test_the_clients_return_after_a_killed_run_and_a_boot(host, site, last):
    before = host.site_state()
    site.run("patch", hook=after(last, kill))
    if last != "reboot":
        host.boot()

    host.idle()

    assert "netdata" in host.pids
    assert own_files(host) == []
    if hasattr(host, "cluster"):
        assert "paused-for-bcd" not in host.labels.values()
        assert host.cluster.nodes[NAME]["spec"]["unschedulable"]
    assert not site.run("patch").has_failed
    assert host.faults() == []
    assert host.site_state() == before


@on("docker")
@pytest.mark.usefixtures("server")
def test_a_live_run_tests_the_gpus_before_the_servers_start(host, site):
    running = []

    def be_slow(name, perform):
        result = perform()
        if host.boots > boots:
            host.idle(45)
            if name == "gpu_verify":
                running.append(SERVERS & host.pids.keys())
        return result

    boots = host.boots
    assert "Patched and verified (1)" in site.run("patch", hook=be_slow).summary
    assert running == [set()]
    assert own_files(host) == []


@on("docker")
@pytest.mark.usefixtures("server", "local_connection")
def test_a_server_waits_for_its_mount_however_late_that_comes(host, site):
    host.connect()
    host.containers[1].binds = ("/data/llm",)
    host.start(host.containers[1])
    site.run("patch")
    host.boot()
    host.unmount("/data")

    host.idle(3600)
    assert SERVERS & host.pids.keys() == {"jupyter"}

    host.mount("/data", "cifs")
    host.idle()
    assert host.pids.keys() >= SERVERS
    assert own_files(host) == []


@on("docker")
@pytest.mark.usefixtures("local_connection")
@pytest.mark.parametrize("fault", ["crash", "removal"])
def test_the_next_run_reports_a_server_that_the_host_could_not_start(host, site, fault):
    notebook = host.containers[0]
    site.run("patch")
    if fault == "crash":
        notebook.lifetime = 1
    else:
        host.containers.remove(notebook)
        host.play(("rm", "-rf", f"/var/lib/docker/containers/{notebook.id}"))
    host.boot()
    host.idle()
    assert "vllm" in host.pids

    assert "notebook" in site.run("patch").stats["failed"][NAME]


@on("docker")
@pytest.mark.usefixtures("server")
def test_the_servers_return_at_the_boot_after_a_failed_patch(host, site):
    def lose_mount():
        host.unmount("/data")

    host.connect()
    assert site.run("patch", hook=after("reboot", lose_mount), ready_timeout=10).has_failed
    assert "ollama" not in host.pids

    host.boot()
    host.idle()

    assert host.pids.keys() >= SERVERS
    assert site.admin.module("host_status")["rollout"]["state"] == "failed"


@on("kubernetes")
@pytest.mark.parametrize("playbook", ["patch", "reboot"])
def test_the_kubelet_boots_without_the_state_of_its_static_memory_manager(host, site, playbook):
    def rewrite():
        assert not host.exists(MEMORY_STATE)
        assert host.cluster.nodes[NAME]["spec"]["unschedulable"]
        host.put(MEMORY_STATE, STATIC)

    given = {"request": "firmware"} if playbook == "reboot" else {}
    host.put(MEMORY_STATE, STATIC)
    assert MEMORY_STATE in line(site.run(playbook, check=True, **given), "Delete for a reboot")
    assert host.exists(MEMORY_STATE)

    assert not site.run(playbook, hook=after("delete_memory_state", rewrite), **given).has_failed

    assert not host.exists(MEMORY_STATE)
    assert not host.names("/etc/tmpfiles.d")


@on("kubernetes")
def test_the_state_of_the_default_memory_manager_stays(host, site):
    host.put(MEMORY_STATE, STATIC.replace("Static", "None"))
    run = site.run("patch")
    assert MEMORY_STATE not in run.printed
    assert host.exists(MEMORY_STATE)


@on("docker")
@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("boots", [True, False])
def test_a_service_that_was_disabled_after_a_killed_run_stays_stopped(host, site, boots):
    site.run("patch", hook=after("pause_clients", kill), servers="ollama")
    host.play(("systemctl", "disable", "ollama.service"))
    if boots:
        host.boot()
        host.idle()
        assert "vllm" in host.pids
        assert "ollama" not in host.pids

    assert not site.run("patch").has_failed
    assert "ollama" not in host.pids
    assert own_files(host) == []
    host.play(("systemctl", "start", "ollama.service"))
    assert "ollama" in host.pids
