# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pass over eight busy GPUs, half with MIG and half with MPS, runs few programs and still notices drift."""

from __future__ import annotations

import copy
import json
from functools import cache
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost, StateFileHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from tests.gpu.model import Process
from tests.unit.fakes.whole_host import UNITS, WholeHost

pytestmark = pytest.mark.slow

OPTIONS = ("units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")
LAYOUTS = ("3g.40gb,2g.20gb:2", "all-1g.10gb", "3g.40gb:2", "7g.80gb")
MOST = 4  # processes of nvidia-smi in a pass
HALF = {
    **UNITS,
    "mig-layout": {"layout": "off", "gpus": [{"select": {"index": at}, "layout": LAYOUTS[at]} for at in range(4)]},
}


def run_pass(host: Host, units: dict[str, Any], records: StateFiles | None = None) -> dict[str, Any]:
    """A pass over the section."""
    params = {**dict.fromkeys(OPTIONS), "units": units, "max_disruption": "gpu", "fail_on": "failed"}
    params["writer"] = "inventory"
    return section.report(
        section.converge_section(from_params(SectionOptions, params), host, records or StateFiles(host)), "failed"
    )


@cache
def _ended() -> WholeHost:
    host = WholeHost(gpus=8)
    result = run_pass(host, HALF)
    assert result["unconverged"] == [], result["unconverged"]
    return host


def converged() -> WholeHost:
    """A host of its own on which all units have converged."""
    return copy.deepcopy(_ended())


def work(host: WholeHost) -> None:
    """Jobs on both halves, a client of the MPS daemon, a process that has nothing to do with GPUs, and a hold."""
    host.machine.cards[0].processes.append(
        Process(4242, "/usr/bin/python3", 4096, gi=host.machine.cards[0].instances[0].id)
    )
    host.machine.cards[6].processes.append(Process(4243, "nvidia-cuda-mps-server", 29))
    host.put("/proc/4244/comm", "python3\n")
    host.links["/proc/4244/exe"] = "/usr/bin/python3"
    for number, node in enumerate(("/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia6")):
        host.links[f"/proc/4244/fd/{number}"] = node
    host.put("/proc/4245/comm", "bash\n")
    hold(host, "alloc_1", 6)


def hold(host: WholeHost, allocation: str, at: int) -> None:
    """A live hold of a slot of a GPU."""
    device = {"name": "0", "annotations": {"bcd.dev/device-id": f"{host.machine.cards[at].uuid}::7"}}
    spec = {"cdiVersion": "0.6.0", "kind": "bcd.dev/gpu", "devices": [device]}
    host.put(f"/etc/cdi/bcd-{allocation}.json", json.dumps(spec))


def started(host: WholeHost) -> set[tuple[str, ...]]:
    """Return the nvidia-smi queries. A pass runs each once."""
    return {argv for argv in host.asked if argv[0] == "nvidia-smi"}


def test_a_pass_over_eight_gpus_runs_nvidia_smi_at_most_four_times() -> None:
    host = converged()
    work(host)
    for seen in (host, PredictedHost(host)):
        host.asked.clear()
        result = run_pass(seen, HALF)
        assert result["changed"] is False
        assert result["unconverged"] == []
        assert len(started(host)) <= MOST, started(host)
    assert sum("--query-gpu" in argv[1] for argv in started(host)) == 1


@pytest.mark.parametrize(
    ("layout", "most"),
    [
        ("off", 2),  # all of them, and the listing that a CDI specification is held to
        ("1c.3g.40gb:3,2g.20gb", 4),
    ],
)
def test_nvidia_smi_runs_no_more_often_than_the_layouts_need(layout: str, most: int) -> None:
    host = converged()
    units = {**UNITS, "mig-layout": {"layout": layout}, "gpu-sharing": {"mode": "timeslice"}}
    assert run_pass(host, units)["unconverged"] == []
    host.asked.clear()
    assert run_pass(host, units)["changed"] is False
    assert len(started(host)) <= most, started(host)


def limit(host: WholeHost) -> None:
    host.machine.cards[2].power = 450.0


def instance(host: WholeHost) -> None:
    host.machine.cards[1].instances.pop()


def part(host: WholeHost) -> None:
    host.machine.cards[2].instances[0].cis.clear()


def pending(host: WholeHost) -> None:
    host.machine.cards[5].mig_pending = True


def compute_mode(host: WholeHost) -> None:
    host.machine.cards[6].compute_mode = "DEFAULT"


def share(host: WholeHost) -> None:
    host.machine.mps["/run/nvidia-mps"]["percentage"] = "100.0"


def memory(host: WholeHost) -> None:
    host.machine.mps["/run/nvidia-mps"]["limits"]["1"] = "1G"


def unit_file(host: WholeHost) -> None:
    path = "/etc/systemd/system/bcd-mps.service"
    host.put(path, (host.text(path) or "").replace("Restart=on-failure", "Restart=no"))


def test_a_converged_pass_runs_each_query_once():
    host = converged()
    work(host)
    host.asked.clear()
    cached = CachedHost(host)
    assert run_pass(cached, HALF, StateFiles(StateFileHost(host, cached)))["changed"] is False
    queries = [
        argv for argv in host.asked if argv[-1] != "nvidia-cuda-mps-control"
    ]  # its queries differ in their input
    assert len(queries) == len(set(queries))
    assert sum(argv[:2] == ("systemctl", "show") for argv in host.asked) == 1


@pytest.mark.parametrize(
    ("unit", "drift"),
    [
        ("gpu-settings", limit),
        *(("mig-layout", drift) for drift in (instance, part, pending)),
        *(("gpu-sharing", drift) for drift in (compute_mode, share, memory, unit_file)),
    ],
)
def test_drift_is_noticed(unit, drift):
    host = converged()
    drift(host)
    assert unit in run_pass(PredictedHost(CachedHost(host)), HALF)["unconverged"]
