# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's example beside NVIDIA's GPU Operator, and each job that both could do.

The Operator is a stand-in: the files and processes that its DaemonSets leave on a host, taken from their manifests and
from the source of the toolkit's installer, k8s-driver-manager and the MIG manager.
"""

from __future__ import annotations

from types import SimpleNamespace

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.gpu_checks import (
    gpu_operator,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import (
    probe_operator,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.state import Snapshot
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kubernetes
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import Action, kinds_for
from tests.kubelet.pods import Container, Pod
from tests.manual import FILES
from tests.unit.converge.test_whole_host import run_pass, states
from tests.unit.fakes import containerd_sites as sites
from tests.unit.fakes import hold_host
from tests.unit.fakes.container_host import DROP_IN
from tests.unit.fakes.whole_host import WholeHost

UNITS = {
    **yaml.safe_load(FILES["cluster.yml"])["all"]["vars"]["bcd_converge_units"],
    "nvidia-driver": {"branch": "550"},  # which the fake host's own sources offer
}
VALUES = yaml.safe_load(FILES["operator-values.yaml"])
TRACES = {
    "driver": ("/run/nvidia/nvidia-driver.pid", None),
    "toolkit": ("/run/nvidia/toolkit/toolkit.pid", None),
    "devicePlugin": ("/var/lib/kubelet/device-plugins/nvidia-gpu.sock", "nvidia-device-plugin"),
    "migManager": ("/usr/local/nvidia/mig-manager/config.yaml", "nvidia-mig-manager"),
}


def deploy(host, *pods, **values):
    """Run the Operator with the manual's values and these. The chart enables every part by default."""
    enabled = {**dict.fromkeys(TRACES, True), **{key: value["enabled"] for key, value in VALUES.items()}, **values}
    hold_host.add_kubelet(host, *pods)
    host.put("/run/nvidia/validations/driver-ready", "")
    programs = ["gpu-feature-discovery", "dcgm-exporter", "nvidia-validator"]
    for key, (path, program) in TRACES.items():
        if enabled[key]:
            host.put(path, "")
            programs += [program] if program else []
    host.machine.clients += [program for program in programs if program not in host.machine.clients]
    host.sync()


@pytest.fixture
def host():
    """A host that runs the example."""
    host = WholeHost(fresh=True, switched=False)
    assert set(states(run_pass(host, UNITS)).values()) == {"converged"}
    deploy(host)
    return host


def unit(result, name):
    return next(entry for entry in result["units"] if entry["unit"] == name)


def doctor(host):
    return list(gpu_operator(Snapshot(operator=probe_operator(host))))


def test_the_example_stays_converged_and_the_operators_pods_are_no_workload(host):
    result = run_pass(host, {**UNITS, "gpu-settings": {"powerLimitWatts": 400}})
    assert set(states(result).values()) == {"converged"}
    assert [level for level, _message in doctor(host)] == ["ok"]
    kinds = {tenant.kind for tenant in read_tenants(host)}
    assert kinds
    assert all(kinds.isdisjoint(kinds_for(action)) for action in (Action.ROLLOUT, Action.TEST))


@pytest.mark.parametrize(
    ("is_cordoned", "has_pod", "reason", "cause"),
    [
        (False, False, "Busy", "until the Node is cordoned"),
        (True, True, "Busy", "team-a/train"),
        (True, False, "RebootRequired", "nvidia-device-plugin"),
    ],
)
def test_a_driver_change_needs_a_drained_node_and_a_reboot(host, monkeypatch, is_cordoned, has_pod, reason, cause):
    """The change is to the open modules, which this host's packages offer."""
    monkeypatch.setattr(kubernetes, "read_cluster", lambda *_: "a cluster")
    monkeypatch.setattr(kubernetes, "own_node", lambda *_: SimpleNamespace(unschedulable=is_cordoned))
    monkeypatch.setattr(kubernetes, "pods", lambda *_: ())
    container = Container("main", (host.machine.cards[0].uuid,), resource="nvidia.com/gpu")
    deploy(host, *[Pod("uid", "train", (container,))] * has_pod)
    driver = unit(run_pass(host, {**UNITS, "nvidia-driver": {"branch": "550", "open": True}}), "nvidia-driver")
    [wait] = driver["pending"]
    assert wait["reason"] == reason
    assert cause in wait["message"]
    assert host.machine.flavour == "proprietary"
    assert host.machine.disk_flavour == ("proprietary" if reason == "Busy" else "open")


@pytest.mark.parametrize(
    ("name", "settings", "key"),
    [
        ("nvidia-driver", {"branch": "550"}, "driver"),
        ("fabric-manager", {}, "driver"),
        ("container-toolkit", {"runtimes": ["containerd"]}, "toolkit"),
        ("mig-layout", {"layout": "3g.40gb"}, "migManager"),
    ],
)
def test_a_unit_that_would_undo_the_operators_work_is_refused(name, settings, key):
    host = WholeHost(fresh=True)
    run_pass(host, {"nvidia-driver": UNITS["nvidia-driver"]})
    deploy(host, **{key: True})
    refused = unit(run_pass(host, {"nvidia-driver": UNITS["nvidia-driver"], name: settings}), name)
    assert refused["reason"] == "Refused"
    assert refused["changed"] is False
    assert f"{key}.enabled=false" in refused["msg"]


def test_the_toolkit_leaves_containerd_to_the_operator(host):
    before = {path: file for path, file in host.files.items() if path.startswith("/etc/containerd/")}
    toolkit = unit(run_pass(host, {**UNITS, "container-toolkit": {}}), "container-toolkit")
    assert toolkit["state"] == "converged"
    assert "toolkit.enabled=false" in " ".join(toolkit["notes"])
    assert {path: file for path, file in host.files.items() if path.startswith("/etc/containerd/")} == before
    [(level, message)] = doctor(host)
    assert level == "warning"
    assert "toolkit.enabled=false" in message


@pytest.mark.slow
def test_an_earlier_drop_in_stops_hiding_the_operators_runtime(host):
    for path, text in sites.SITES["operator"].items():
        host.put(path, text)
    host.put(DROP_IN, f"# For container-toolkit.\n{sites.VERSION}{sites.RUNC}{sites.nvidia()}")
    assert "runtimes" in [finding["check"] for finding in diagnose(PredictedHost(host))["findings"]]
    run_pass(host, {**UNITS, "container-toolkit": {}})
    assert host.cri()["containerd"]["runtimes"]["nvidia"]["options"]["BinaryName"] == sites.OPERATOR_BINARY


def test_the_files_of_a_mig_manager_that_has_gone_refuse_nothing(host):
    host.machine.clients.clear()
    host.sync()
    assert states(run_pass(host, {**UNITS, "mig-layout": {"layout": "3g.40gb"}}))["mig-layout"] == "converged"


def test_the_doctor_fails_a_hold_that_nvidias_plugin_offers_to_pods():
    host = hold_host.hold_host()
    hold_host.converge_holds(host, hold_host.assign("team_a", hold_host.uuids(host)[0]))
    deploy(host)
    [(level, message)] = doctor(host)
    assert level == "failure"
    assert "team_a" in message
    assert "devicePlugin.enabled=false" in message
