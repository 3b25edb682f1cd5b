# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""container-toolkit and k8s-join in one section make a GPU server a worker, sharing one containerd."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from tests.cluster.control_plane import TOKEN, Cluster
from tests.gpu.model import Machine
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, REFERENCE

pytestmark = pytest.mark.slow

OPTIONS = ("units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")

PODS = "/var/lib/kubelet/pod-resources/kubelet.sock"


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster() as made:
        made.token()
        yield made


def machine(cluster: Cluster) -> KubeHost:
    """Two GPUs with their driver, the toolkit's and Kubernetes' packages, swap, and nothing set up."""
    host = KubeHost(cluster, machine=Machine.from_products(["NVIDIA H100 80GB HBM3"] * 2, "550.163.01"))
    host.unpack()
    host.come("nvidia-container-toolkit", "1.18.1-1")
    host.swap_on()
    return host


def units(host: KubeHost) -> dict[str, Any]:
    return {"container-toolkit": {}, "k8s-join": host.settings(labels={"tier": "gpu"})}


def run_pass(host: Host, given: dict[str, Any], token: str = "") -> dict[str, Any]:
    """A pass over the section."""
    secrets = {REFERENCE: token} if token else None
    params = {
        **dict.fromkeys(OPTIONS),
        "units": given,
        "secrets": secrets,
        "max_disruption": "gpu",
        "fail_on": "failed",
    }
    return section.report(
        section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)), "failed"
    )


def lines(result: dict[str, Any]) -> list[str]:
    """The sentences of all steps, without what is known only later."""
    steps = [step["action"] for unit in result["units"] for step in unit["steps"]]
    return [line for line in steps if ": known after " not in line]


def states(result: dict[str, Any]) -> dict[str, str]:
    return {unit["unit"]: unit["state"] for unit in result["units"]}


def test_one_pass_makes_a_worker_as_check_mode_predicts(cluster: Cluster) -> None:
    host = machine(cluster)
    given = units(host)
    planned = run_pass(PredictedHost(host), given)
    assert host.calls == []
    assert planned["secrets_needed"] == [REFERENCE]
    done = run_pass(host, given, TOKEN)
    assert states(done) == {"container-toolkit": "converged", "k8s-join": "converged"}, done
    taken = iter(lines(done))
    assert [line for line in lines(planned) if line not in taken] == []
    assert cluster.labels(NODE) == {
        "bcd.dev/gpu.count": "2",
        "bcd.dev/gpu.driver": "550.163.01",
        "bcd.dev/gpu.product": "NVIDIA-H100-80GB-HBM3",
        "tier": "gpu",
    }
    runtimes = host.cri()["containerd"]["runtimes"]
    assert {name: runtime["options"]["SystemdCgroup"] for name, runtime in runtimes.items()} == {
        "runc": True,
        "nvidia": True,
    }
    assert host.holds(TOKEN.partition(".")[2]) == []
    calls = len(host.calls)
    again = run_pass(host, given)
    assert again["changed"] is False
    assert again["unconverged"] == []
    assert again["secrets_needed"] == []
    assert host.calls[calls:] == []


def test_the_default_runtime_reaches_the_containerd_that_the_same_pass_installs(cluster: Cluster) -> None:
    gpus = Machine.from_products(["NVIDIA H100 80GB HBM3"], "550.163.01")
    host = KubeHost(cluster, machine=gpus, installed=False, containerd="")
    host.unpack()
    host.come("nvidia-container-toolkit", "1.18.1-1")
    done = run_pass(host, {**units(host), "container-toolkit": {"defaultRuntime": True}}, TOKEN)
    assert states(done) == {"container-toolkit": "converged", "k8s-join": "converged"}, done
    assert host.cri()["containerd"]["default_runtime_name"] == "nvidia"


def test_absent_removes_the_worker_and_keeps_the_toolkit(cluster: Cluster) -> None:
    host = machine(cluster)
    given = units(host)
    run_pass(host, given, TOKEN)
    host.put(PODS, "")
    host.servers[PODS] = lambda _method, _message: b""  # no pod has a device
    given["k8s-join"] = "absent"
    done = run_pass(host, given)
    assert states(done) == {"container-toolkit": "converged", "k8s-join": "converged"}, done
    assert "/swap.img" in (host.text("/proc/swaps") or "")
    assert "nvidia" in host.cri()["containerd"]["runtimes"]
    assert [path for path in host.files if "k8s" in path or path.startswith("/etc/kubernetes")] == [
        "/var/lib/bcd-hostconfig/k8s-left.json"
    ]
    assert run_pass(host, given)["changed"] is False
    assert states(run_pass(host, {"container-toolkit": {}})) == {"container-toolkit": "converged"}
