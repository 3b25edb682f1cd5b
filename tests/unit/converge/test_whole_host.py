# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All units on one host converge together, check mode predicts their steps, and a kill loses nothing."""

from __future__ import annotations

import re
from functools import cache
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import K8S_JOIN
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.boot_machines import next_line
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.sweeps import sweep
from tests.unit.fakes.whole_host import CPUS, POOLS, UNITS, VERSION, WholeHost

pytestmark = pytest.mark.slow

MOST_CHANGES = 150  # of one pass
OPTIONS = ("units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")


def run_pass(host: Host, units: dict[str, Any] = UNITS) -> dict[str, Any]:
    """A pass over the section."""
    params = {**dict.fromkeys(OPTIONS), "units": units, "max_disruption": "gpu", "fail_on": "failed"}
    return section.report(
        section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)), "failed"
    )


def states(result: dict[str, Any]) -> dict[str, str]:
    return {unit["unit"]: unit["state"] for unit in result["units"]}


def lines(result: dict[str, Any]) -> dict[str, list[str]]:
    """Return each unit's step descriptions, without the "known after" lines."""
    later = re.compile(": known after ")
    return {
        unit["unit"]: [step["action"] for step in unit["steps"] if not later.search(step["action"])]
        for unit in result["units"]
    }


def shown(host: WholeHost) -> dict[str, Any]:
    """Return the host's final state, read from the host and not from state files."""
    machine, services = host.machine, host.services
    return {
        "tun": host.text("/sys/module/tun/parameters/debug"),
        "swappiness": host.text("/proc/sys/vm/swappiness"),
        "pages": [host.text(f"{pool}/nr_hugepages") for pool in POOLS],
        "governors": {host.text(f"{CPUS}/cpu{cpu}/cpufreq/scaling_governor") for cpu in range(8)},
        "next boot": "iommu=pt" in next_line(host).split(),
        "driver": (machine.loaded, machine.library, machine.disk, machine.flavour, machine.uvm),
        "packages": host.shelf.installed,
        "held": host.shelf.held,
        "active": {unit for unit, state in services.state.items() if state == "active"},
        "enabled": {link.rpartition("/")[2] for link in host.links if ".wants/" in link},
        "stale": [unit for unit in services.loaded if services.stale(unit)],
        "power": [card.power for card in machine.cards],
        "mig": [(card.mig, machine.instances(at)) for at, card in enumerate(machine.cards)],
        "mps": [(daemon["visible"], daemon["percentage"]) for daemon in machine.mps.values()],
        "compute mode": [card.compute_mode for card in machine.cards],
        "described": sorted(device["name"] for device in host.spec()["devices"]) if host.spec() else [],
        "cdi": host.cri().get("enable_cdi"),
        "containerd": (host.running, host.restarts[-1:]),
        "initramfs": "blacklist nouveau" in (host.text("/boot/initrd.img-6.8.0-88-generic") or ""),
        "files": {path: file.text for path, file in host.files.items() if path.startswith("/etc/")},
    }


@cache
def ended() -> tuple[WholeHost, dict[str, Any]]:
    """Return a host after one pass, and the pass's result."""
    host = WholeHost()
    return host, run_pass(host)


def test_one_pass_converges_a_fresh_host() -> None:
    host, result = ended()
    # test_whole_worker adds k8s-join, and vfio would take the GPUs from the other units.
    assert [*UNITS, K8S_JOIN] == [name for name in registry.SHIPPED if name not in ("vfio", "kernel-arguments")]
    assert states(result) == dict.fromkeys(UNITS, "converged"), [unit.get("msg") for unit in result["units"]]
    assert result["section"]["state"] == "CONVERGED"
    assert result["unconverged"] == []
    assert result["reboot_required"] is False
    assert {unit["unit"] for unit in result["units"] if unit["changed"]} == set(UNITS)
    _first, second = host.machine.cards
    build = f"{VERSION}-0ubuntu0.24.04.1"
    seen = shown(host)
    names = seen.pop("described")
    assert [name for name in names if name.startswith("GPU-")] == [second.uuid]
    assert len([name for name in names if name.startswith("MIG-")]) == 3
    del seen["files"]
    assert seen == {
        "tun": "1\n",
        "swappiness": "10\n",
        "pages": ["512\n", "512\n"],
        "governors": {"performance\n"},
        "next boot": True,
        "driver": (VERSION, VERSION, VERSION, "proprietary", True),
        "packages": {
            "nvidia-headless-550-server": build,
            "nvidia-utils-550-server": build,
            "nvidia-compute-utils-550-server": build,
            "nvidia-fabricmanager-550": build,
            "nvidia-container-toolkit": "1.18.1-1",
        },
        "held": {"nvidia-fabricmanager-550"},
        "active": {
            "containerd.service",
            "nvidia-persistenced.service",
            "nvidia-fabricmanager.service",
            "bcd-mps.service",
            "bcd-cdi-watch.path",
        },
        "enabled": {
            "containerd.service",
            "nvidia-persistenced.service",
            "nvidia-fabricmanager.service",
            "bcd-cdi.service",
            "bcd-fabric-manager.service",
            "bcd-cdi-watch.path",
            "bcd-hugepages.service",
            "bcd-mig.service",
            "bcd-mps.service",
            "bcd-power-limits.service",
        },
        "stale": [],
        "power": [500.0, 500.0],
        "mig": [(True, ["2g.20gb", "2g.20gb", "3g.40gb"]), (False, [])],
        "mps": [([second.uuid], "25.0")],
        "compute mode": ["DEFAULT", "EXCLUSIVE_PROCESS"],
        "cdi": True,
        "containerd": ({"containerd"}, ["containerd"]),
        "initramfs": True,
    }


def test_a_second_pass_changes_nothing() -> None:
    host, _result = ended()
    calls = len(host.calls)
    again = run_pass(host)
    assert again["changed"] is False
    assert [unit["steps"] for unit in again["units"] if unit["steps"]] == []
    assert host.calls[calls:] == []
    assert states(again) == dict.fromkeys(UNITS, "converged")


@pytest.mark.parametrize("fresh", [False, True], ids=["index to refresh", "index there"])
def test_check_mode_predicts_the_pass(fresh: bool) -> None:
    host = WholeHost(fresh)
    files_before = dict(host.files)
    links_before = dict(host.links)
    gpus_before = host.machine.dump()
    planned = run_pass(PredictedHost(host))
    assert dict(host.files) == files_before
    assert dict(host.links) == links_before
    assert host.machine.dump() == gpus_before
    assert host.calls == []
    assert planned["changed"] is True
    real = run_pass(host)
    done = lines(real)
    for unit, actions in lines(planned).items():
        taken = iter(done[unit])
        assert [action for action in actions if action not in taken] == [], unit
    whole = [unit for unit, result in zip(UNITS, planned["units"]) if not says_later(result) and not result["pending"]]
    assert {unit: lines(planned)[unit] for unit in whole} == {unit: done[unit] for unit in whole}
    # Units that do not wait are predicted completely; the driver as far as the package index allows.
    assert {"kernel-modules", "sysctl", "hugepages", "cpu", "iommu"} <= {*whole}
    named = " ".join(lines(planned)["nvidia-driver"])
    assert ("Install nvidia-headless-550-server" if fresh else "Refresh the package index") in named


def says_later(result: dict[str, Any]) -> bool:
    return any(": known after " in step["action"] for step in result["steps"])


@cache
def changes() -> int:
    """How many changes the undisturbed pass makes."""
    return len(ended()[0].calls)


@sweep(5)
def test_the_next_pass_converges_after_a_kill_at_any_change(stride: int) -> None:
    host, _result = ended()
    want = shown(host)
    assert 20 < changes() < MOST_CHANGES
    for at in range(1, changes() + 1, stride):
        host = WholeHost()
        host.kill_at = at
        with pytest.raises(Killed):
            run_pass(host)
        host.kill_at = 0
        told = f"killed before change {at}: {host.calls[at - 1]}"
        after = run_pass(host)
        assert states(after) == dict.fromkeys(UNITS, "converged"), (told, [unit.get("msg") for unit in after["units"]])
        assert shown(host) == want, told
        assert run_pass(host)["changed"] is False, told


def test_no_unit_is_reported_as_unknown_because_of_its_own_steps() -> None:
    """Where the driver runs and the GPUs are not as they should be, each unit is looked at twice."""
    host = WholeHost()
    gpus = {"gpu-settings", "mig-layout", "gpu-sharing", "container-toolkit"}
    run_pass(host, {name: settings for name, settings in UNITS.items() if name not in gpus})
    planned = {unit["unit"]: unit["steps"] for unit in run_pass(PredictedHost(host), UNITS)["units"]}
    told = [step["action"] for name in ("gpu-settings", "mig-layout") for step in planned[name]]
    assert any(line.startswith("Set the power limit of GPU 1") for line in told)
    assert any(line.startswith("Create ") for line in told)
    assert [line for line in told if "known after" in line] == []


def test_a_pass_leaves_a_required_reboot_to_the_operator() -> None:
    host = WholeHost()
    for _pass in range(2):
        assert run_pass(host, {**UNITS, "cpu": {"isolate": "2-3"}})["reboot_required"]
    assert not {"reboot", "shutdown", "kexec", "reboot.target"} & {word for call in host.calls for word in call.split()}
