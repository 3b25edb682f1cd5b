# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent repairs drift in every unit and finishes a pending join."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import repairs
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.join_token import FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from tests.cluster.control_plane import Cluster
from tests.unit.converge.test_whole_host import run_pass, shown
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import REFERENCE
from tests.unit.fakes.params import SECTION_OPTIONS
from tests.unit.fakes.whole_host import CPUS, POOLS, UNITS, WholeHost

pytestmark = pytest.mark.slow

Drift = Callable[[WholeHost], object]


def kept(host: FakeHost) -> tuple[int, list[str]]:
    """Run the agent once and return its exit status and log."""
    said: list[str] = []
    return agent.reapply(host, StateFiles(host), said.append), said


def fewer_pages(host: WholeHost) -> None:
    for pool in POOLS:
        host.put(f"{pool}/nr_hugepages", "3\n")


def less_power(host: WholeHost) -> None:
    for card in host.machine.cards:
        card.power = 350.0


def no_instances(host: WholeHost) -> None:
    for what in ("-dci", "-dgi"):
        rc, said = host.machine.smi(("nvidia-smi", "mig", what, "-i", "0"))
        assert rc == 0, said
    host.sync()


def stopped(unit: str) -> Drift:
    def stop(host: WholeHost) -> None:
        assert host.play(("systemctl", "stop", unit)).rc == 0

    return stop


DRIFTS: dict[str, Drift] = {
    "kernel-modules": lambda host: host.files.pop("/etc/modules-load.d/bcd.conf"),
    "sysctl": lambda host: host.put("/proc/sys/vm/swappiness", "60\n"),
    "hugepages": fewer_pages,
    "cpu": lambda host: host.put(f"{CPUS}/cpu3/cpufreq/scaling_governor", "powersave\n"),
    "iommu": lambda host: host.files.pop("/etc/default/grub.d/90-bcd-iommu.cfg"),
    "nvidia-driver": stopped("nvidia-persistenced.service"),
    "fabric-manager": stopped("nvidia-fabricmanager.service"),
    "gpu-settings": less_power,
    "mig-layout": no_instances,
    "gpu-sharing": stopped("bcd-mps.service"),
    "container-toolkit": lambda host: host.files.pop("/etc/cdi/nvidia.json"),
}


def test_every_unit_has_a_drift_case() -> None:
    assert list(DRIFTS) == list(UNITS)


@pytest.mark.sampled
@pytest.mark.parametrize("unit", DRIFTS)
def test_drift_in_each_unit_is_repaired(unit: str) -> None:
    host = WholeHost()
    assert run_pass(host)["unconverged"] == []
    want = shown(host)
    DRIFTS[unit](host)
    assert shown(host) != want
    rc, said = kept(host)
    assert rc == 0, said
    assert said[-1] == "host CONVERGED", said
    assert shown(host) == want
    assert unit in {repair["unit"] for repair in repairs.read_record(host)["repairs"]}
    host.calls.clear()
    assert kept(host) == (0, ["host CONVERGED"])
    assert host.calls == []


def test_the_agent_leaves_a_required_reboot_to_the_operator() -> None:
    host = WholeHost()
    assert run_pass(host, {"cpu": {"isolate": "2-3"}})["unconverged"] == ["cpu"]
    host.calls.clear()
    status, log = kept(host)
    assert status == 0
    assert host.calls == ["write /var/lib/bcd-hostconfig/agent.json"]
    assert "reboot the node" in log[-1]


def test_the_agent_finishes_the_work_after_a_reboot() -> None:
    """The settings of a unit that waits are accepted too, so the agent finishes it without a controller."""
    host = WholeHost(fresh=True)
    wanted = {"gpu-settings": UNITS["gpu-settings"]}
    waiting = run_pass(host, wanted)
    assert waiting["unconverged"] == ["gpu-settings"]
    run_pass(host, {**wanted, "nvidia-driver": UNITS["nvidia-driver"]})
    assert kept(host)[0] == 0
    assert [card.power for card in host.machine.cards] == [500.0, 500.0]


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster() as made:
        yield made


def ask(host: KubeHost) -> dict[str, Any]:
    """A run of Ansible that has no token yet: all is ready, and the join waits."""
    params = {
        **dict.fromkeys(("units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site")),
        **dict.fromkeys(("only", "label")),
        "units": {"k8s-join": host.settings()},
        "max_disruption": "gpu",
        "fail_on": "failed",
    }
    return section.report(
        section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)), "failed"
    )


def test_a_staged_token_completes_the_join_and_is_then_removed(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    token = cluster.token()
    assert ask(host)["secrets_needed"] == [REFERENCE]
    rc, said = kept(host)
    assert rc == 0, "without its secret no pass that follows soon comes further"
    assert host.text(FILE) is None, "without its secret no pass that follows soon comes further"
    assert said[-1].startswith("host PROGRESSING: ")
    host.put(FILE, f"{token}\n")
    rc, said = kept(host)
    assert rc == 0, said
    assert said[-1] == "host CONVERGED", said
    assert host.text(FILE) is None
    told = [*said, *(file.text for path, file in host.files.items() if path.startswith("/var/lib/bcd-hostconfig/"))]
    assert [text for text in told if token.rpartition(".")[2] in text] == []
    assert kept(host) == (0, ["host CONVERGED"])


def test_worker_stays_joined_after_a_mistyped_unit_name(cluster):
    host = KubeHost(cluster)

    def run(units):
        params = {**SECTION_OPTIONS, "units": units, "secrets": {REFERENCE: token}}
        return section.report(
            section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)), "failed"
        )

    token, settings = cluster.token(), host.settings()
    run({"k8s-join": settings})
    assert "Unknown unit 'k8s-jion'" in run({"k8s-jion": settings})["msg"]
    assert "kernel.core_pattern" in run({"sysctl": {"kernel.core_pattern": "|/bin/sh"}})["msg"]
    assert kept(host) == (0, ["host CONVERGED"])
    assert host.text("/etc/kubernetes/kubelet.conf")
    assert run({"sysctl": {}, "k8s-join": "absent"})["removed"] == ["k8s-join"]
    assert host.text("/etc/kubernetes/kubelet.conf") is None
