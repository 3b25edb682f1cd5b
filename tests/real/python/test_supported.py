# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The main job on every supported Python: converge, change nothing the second time, and report damaged state."""

from __future__ import annotations

import subprocess
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.cluster.control_plane import Cluster
from tests.kubelet.grpc_server import Server
from tests.real.python.hosts import interpreter, play, variables
from tests.sim import fleet
from tests.sim.controller import CHECKOUT
from tests.sim.host import SimulatedHost
from tests.sim.kube_profiles import KUBERNETES
from tests.sim.tree import PROFILES

VERSIONS = ["3.9", *(pytest.param(f"3.{minor}", marks=pytest.mark.matrix) for minor in range(10, 15))]
HOST = "worker-01"
WORKER = PROFILES["worker"]._replace(packages=("containerd", *(f"{name}=1.32.3-1.1" for name in KUBERNETES)))
STATE_FILE = "/var/lib/bcd-hostconfig/applied.json"
IMPORT_EVERYTHING = """
import glob, importlib, pkgutil, sys
sys.path[:0] = glob.glob("/usr/lib/bcd/*/")
import bcd
for module in pkgutil.walk_packages(bcd.__path__, "bcd."):
    try:
        importlib.import_module(module.name)
    except ModuleNotFoundError as error:
        assert error.name == "bcd.entry.ansible_module", error  # the Ansible adapter is not part of the program
    print(module.name)
"""


@dataclass
class Worker:
    """A host with one version of Python, after the tasks of the `worker` fixture."""

    host: SimulatedHost
    cluster: Cluster
    results: dict  # by task name


def route_tasks(route, swappiness, join):
    """Return tasks that change the host, run again, and run once more with a damaged state file."""
    units = {"kernel-modules": {"load": ["tun"]}, "sysctl": {"vm.swappiness": swappiness}, "k8s-join": join}
    section = {
        "bettercompute.bcd.host_section": {"units": units, "secrets": {"token": "{{ token }}"}},
        "vars": {"bcd_program_pass": route != "module"},
        "ignore_errors": True,
    }
    return [
        {"name": f"{route} converge", **section},
        {"name": f"{route} again", **section},
        {"raw": f"""cp {STATE_FILE} /tmp/intact && echo '{{"version" 1}}' > {STATE_FILE}"""},
        {"name": f"{route} damaged", **section},
        {"raw": f"cp /tmp/intact {STATE_FILE}"},
    ]


@pytest.fixture(scope="module", params=VERSIONS)
def worker(request, tmp_path_factory):
    folder, python = tmp_path_factory.mktemp("py"), interpreter(request.param)
    # The stand-ins run on this interpreter too, and cannot write bytecode from inside the host.
    stand_ins = ["-x", "/test_", "tests/sim", "tests/gpu", "tests/cluster"]
    subprocess.run([python, "-m", "compileall", "-q", *stand_ins], cwd=CHECKOUT, check=True)
    with Cluster(version="1.32.3") as cluster:
        hostvars = {HOST: variables(request.param, token=cluster.token())}
        inventory = fleet.make(str(folder), [fleet.Hosts("worker", WORKER)], hostvars=hostvars)
        host = SimulatedHost(str(folder / "trees" / HOST), python)
        host.write("/etc/bcd/config.toml", f'[kubernetes]\nallowed_clusters = "{cluster.url}#sha256:{cluster.pin}"\n')
        join = {"apiServer": cluster.url, "caCertSha256": cluster.pin, "joinTokenRef": "token"}
        tasks = [
            *route_tasks("cached", 10, join),
            {"name": "list the cache", "raw": "ls /var/cache/bcd-hostconfig"},
            *route_tasks("module", 20, join),
            {"import_role": {"name": "bettercompute.bcd.bcd_program"}},
            *route_tasks("installed", 30, join),
        ]
        cri = Path(host.tree, "run/containerd/containerd.sock")
        cri.parent.mkdir(exist_ok=True)
        with closing(Server(cri, lambda _method, _request: b"")):
            ran = play(folder, inventory, tasks)[HOST]
            assert [task["result"]["msg"] for task in ran if task["status"] == "failed"] == []
            yield Worker(host, cluster, {task["task"]: task["result"] for task in ran})


@pytest.mark.parametrize("route", ["cached", "module", "installed"])
def test_a_route_converges_then_is_quiet_then_reports_damaged_state(worker, route):
    first, again, damaged = (worker.results[f"{route} {step}"] for step in ("converge", "again", "damaged"))
    assert first.get("msg") is None
    assert first["changed"] is True
    assert again.get("msg") is None
    assert again["changed"] is False
    assert [unit["state"] for unit in again["units"]] == ["converged"] * 3
    assert STATE_FILE in damaged["msg"]
    assert {(unit["reason"], unit["retryable"]) for unit in damaged["units"]} == {("StepFailed", False)}


def test_the_cached_program_ran_and_did_not_fall_back_to_the_module(worker):
    assert len(worker.results["list the cache"]["stdout_lines"]) == 1


def test_the_agent_repairs_drift_and_reads_the_node_over_tls(worker):
    worker.host.write("/proc/sys/vm/swappiness", "60\n")
    worker.cluster.requests.clear()
    agent = worker.host.run("/usr/local/sbin/bcd", "agent")
    assert agent.returncode == 0
    assert agent.stderr == ""
    assert worker.host.read("/proc/sys/vm/swappiness").strip() == "30"
    assert f"GET /api/v1/nodes/{HOST}" in worker.cluster.requests


def test_every_file_of_the_program_imports_without_a_warning(worker):
    done = worker.host.run(worker.host.python, "-I", "-W", "error", "-c", IMPORT_EVERYTHING)
    assert done.returncode == 0
    assert done.stderr == ""
    assert "bcd.entry.cli.main" in done.stdout.split()
