# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The EXAMPLES of the units' modules and of cdi_holds run in their order, on an in-memory host that suits them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from importlib import import_module

import pytest
import yaml
from jinja2 import Environment, StrictUndefined

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.host_config import config_result
from tests.cluster.control_plane import Cluster
from tests.unit.entry.helper.helped import CONFIG, stand_in
from tests.unit.fakes.hold_host import hold_host
from tests.unit.fakes.huge_host import HugeHost, Node
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.tasks import MODULES, run_task, task_params
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import CPUS, WholeHost
from tests.unit.guide.hosts import NewServer
from tests.unit.lived_in.host import MONITOR, LivedInHost
from tests.unit.operations.signed.test_host_config import ConfigHost

PREFIX = "bettercompute.bcd."
JINJA = Environment(undefined=StrictUndefined)


def examples(module):
    return yaml.safe_load(import_module(f"{MODULES}.{module}").EXAMPLES)


def render(value, variables):
    if isinstance(value, dict):
        return {key: render(item, variables) for key, item in value.items()}
    if isinstance(value, list):
        return [render(item, variables) for item in value]
    if isinstance(value, str) and "{{" in value:
        result = JINJA.compile_expression(value.strip("{ }"))(variables)
        return list(result) if isinstance(result, Iterator) else result
    return value


def run_module(module, args):
    if module == "host_config":
        return config_result(task_params(module, args), False)
    return run_task(module, **args)


def play(tasks, **variables):
    """Run the tasks, and return their errors and waits by name. A wait for a reboot does not count."""
    errors = {}
    for task in tasks:
        [action] = [key for key in task if key.startswith(PREFIX)]
        for item in render(task.get("loop", [None]), variables):
            scope = {**variables, "item": item}
            scope.update(render(task.get("vars", {}), scope))
            result = run_module(action.removeprefix(PREFIX), render(task[action] or {}, scope))
            waits = [wait for wait in result["pending"] if wait["reason"] != "RebootRequired"]
            if "msg" in result or waits:
                errors[task["name"]] = result.get("msg") or waits
        if "register" in task:
            variables[task["register"]] = result
    return errors


def large_server():
    host = WholeHost()
    for name in ("net/ipv4/ip_forward", "net/ipv4/tcp_rmem", "net/ipv4/conf/eth0.100/forwarding", "vm/max_map_count"):
        host.put(f"/proc/sys/{name}", "0\n")
    for path in (f"{CPUS}/possible", f"{CPUS}/present", f"{CPUS}/online"):
        host.put(path, "0-127\n")
    return host


def gpu_server(*products):
    host = LivedInHost({"docker": "28.5.1", "containerd": "1.7.24"}, products)
    host.move_in()
    host.services.stop(MONITOR)  # it has the GPUs open
    return host


def mixed_server():
    host = gpu_server("H100-80GB", "T4")
    host.machine.cards[1].pci = "00000000:C1:00.0"
    host.sync()
    return host


HOSTS = {
    "hugepages": lambda: HugeHost((Node(256 * 1024, 200, 200), Node(256 * 1024, 200, 200))),
    "sysctl": large_server,
    "cpu": large_server,
    "vfio": VfioHost,
    "nvidia-driver": NewServer,
    "container-toolkit": lambda: gpu_server("L40S"),
}
# The first example of these units is for equal GPUs, and the others are for this host.
MIXED_HOSTS = {"gpu-settings": mixed_server, "mig-layout": lambda: gpu_server("H100-80GB", "H100-80GB", "A30-24GB")}


@pytest.mark.parametrize("unit", [unit for unit in ORDER if unit not in ("k8s-join", *MIXED_HOSTS)])
def test_the_examples_of_a_unit_run(monkeypatch, unit):
    stand_in(monkeypatch, HOSTS.get(unit, WholeHost)())
    if unit in ("fabric-manager", "gpu-sharing"):
        assert run_task("nvidia_driver", branch="550")["state"] == "converged"
    assert play(examples(unit.replace("-", "_"))) == {}


@pytest.mark.parametrize("unit", MIXED_HOSTS)
def test_the_examples_for_equal_and_mixed_gpus_run(monkeypatch, unit):
    first, *others = examples(unit.replace("-", "_"))
    stand_in(monkeypatch, gpu_server("H100-80GB", "H100-80GB"))
    assert play([first]) == {}
    stand_in(monkeypatch, MIXED_HOSTS[unit]())
    assert play(others) == {}


@pytest.mark.slow
def test_the_examples_of_k8s_join_allow_their_cluster(monkeypatch):
    tasks = examples("k8s_join")
    join = tasks[1][f"{PREFIX}k8s_join"]
    with Cluster(version="1.34.1") as cluster:
        text = json.dumps(tasks).replace(join["api_server"], cluster.url).replace(join["ca_cert_sha256"], cluster.pin)
        allow, *others = json.loads(text)
        configured = stand_in(monkeypatch, ConfigHost())
        assert play([allow]) == {}
        stand_in(monkeypatch, KubeHost(cluster, version="1.34.1", files={CONFIG: configured.text(CONFIG)}))
        assert play(others, lookup=lambda *_: cluster.token()) == {}
        assert len(cluster.nodes) == 1


def test_the_examples_of_cdi_holds_run_and_fail_on_a_host_that_is_too_small(monkeypatch):
    stand_in(monkeypatch, hold_host(memory_mib=256 * 1024))
    assert play(examples("cdi_holds")) == {}

    stand_in(monkeypatch, hold_host(memory_mib=32 * 1024))
    [error] = play(examples("cdi_holds")).values()
    assert "ResourcesExhausted" in error
