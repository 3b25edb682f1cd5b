# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fabric-manager unit on fake boards."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import fabric
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.fabric import fabric_states
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager import plan as planner
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.boot_repair import repair_at_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.nvswitch_host import GPUS, Board, adapter, hold, library, load, nvlink5, nvswitch
from tests.unit.fakes.package_machine import PackageHost, age

HEADER = "# Managed by bettercompute.bcd: local edits are replaced.\n"
LOAD = "/etc/modules-load.d/bcd-fabric-manager.conf"
RELEASING = "/var/lib/bcd-hostconfig/releasing.json"
RESTART = ("restart", planner.SERVICE)
DOWN = ("FabricManagerDown", "true", "NotRunning")
KINDS = {
    "ubuntu": ("nvidia-fabricmanager-580", "580.95.05-0ubuntu0.24.04.1"),
    "debian": ("nvidia-fabricmanager", "580.95.05-1"),
    "rocky9": ("nvidia-fabricmanager", "580.95.05-1"),
    "rocky10": ("nvidia-fabricmanager", "580.95.05-1"),
    "fedora": ("nvidia-fabricmanager", "580.95.05-1"),
    "leap": ("nvidia-fabricmanager", "580.95.05-1"),
}


def converge_fabric_manager(host: FakeHost, **given: Any) -> Outcome:
    return promises.converge_unit(UNIT, host, {}, **given)


def step_actions(outcome: Outcome) -> list[str]:
    return [line.action for line in outcome.steps]


def down(outcome: Outcome) -> bool:
    """Return whether the FabricManagerDown condition is reported."""
    found = [(condition.type, condition.status, condition.reason) for condition in outcome.conditions]
    assert found in ([], [DOWN])
    return bool(found)


def commands(host: FakeHost) -> list[str]:
    """Return the commands that ran, except writes to state files."""
    return [call for call in host.calls if not call.startswith(("write /var/lib/", "remove /var/lib/"))]


def test_a_missing_package_names_the_source_that_is_turned_off() -> None:
    host = nvswitch("rocky9", carried={"bash": ["5.1-1"]})
    path = "/etc/yum.repos.d/gpu-vendor.repo"
    url = "https://developer.download.nvidia.com/compute/cuda/repos/rhel9/x86_64"
    host.put(path, f"[gpu-vendor]\nbaseurl={url}\nenabled=0\n")
    failure = converge_fabric_manager(host).failure
    assert failure is not None
    assert failure.message.endswith(f"turned off in {path}. Turn it on for one run.")


# -- hosts that need none


def test_a_host_without_nvswitches_runs_no_program() -> None:
    """A bridge between two cards is not a switch."""
    host = nvswitch(product="NVIDIA A40", switches=False)
    outcome = converge_fabric_manager(host)
    assert outcome.state == "converged"
    assert outcome.changed is False
    assert outcome.steps == ()
    assert outcome.notes == ()
    assert not down(outcome)
    assert host.asked == []


def test_switches_known_only_to_the_driver_count() -> None:
    """In a virtual machine, the switches may not appear on the PCI bus."""
    host = nvswitch(switches=False)
    host.put("/proc/driver/nvidia-nvswitch/devices/0000:05:00.0/information", "BIOS Version: 96.10.6B.00.01\n")
    assert "Start nvidia-fabricmanager.service" in step_actions(converge_fabric_manager(host))


@pytest.mark.parametrize("name", ["NVIDIA GB200", "NVIDIA GB300"])
def test_a_rack_is_managed_externally_and_its_imex_is_left_alone(name: str) -> None:
    host = nvswitch(product=name)
    outcome = converge_fabric_manager(host)
    assert outcome.state == "converged"
    assert outcome.steps == ()
    assert commands(host) == []
    (note,) = outcome.notes
    assert name.split()[1] in note
    assert "nvidia-imex is left unchanged" in note
    assert not down(outcome)


def test_names_are_compared_by_whole_words() -> None:
    """A GH200 by itself is neither an H200 board nor a rack."""
    assert fabric.Board(products=("NVIDIA GH200 480GB",)).racks == ()
    assert fabric.Board(products=("NVIDIA B200", "NVIDIA H200")).racks == ()
    assert fabric.Board(products=("NVIDIA GB200-NVL",)).racks == ("GB200",)
    alone = nvswitch(product="NVIDIA GH200 480GB", switches=False)
    assert converge_fabric_manager(alone).state == "converged"
    assert converge_fabric_manager(alone).steps == ()


def test_the_unit_takes_no_settings() -> None:
    outcome = promises.converge_unit(UNIT, nvswitch(), {"version": "580.95.05"})
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert "version" in outcome.failure.message


# -- installing


@pytest.mark.parametrize("kind", KINDS)
def test_the_exact_driver_version_is_installed_held_and_started(kind: str) -> None:
    board = Board()
    host = nvswitch(kind, board=board)
    first = converge_fabric_manager(host)
    assert host.services.enabled(planner.SERVICE)
    assert board.active is True
    name, version = KINDS[kind]
    assert first.state == "converged"
    assert first.failure is None
    assert host.shelf.installed[name] == version
    assert not down(first)
    assert "Start nvidia-fabricmanager.service" in step_actions(first)
    promises.second_pass_is_quiet(UNIT, host, {})


@pytest.mark.parametrize("kind", KINDS)
def test_a_newer_version_in_the_repository_changes_nothing(kind: str) -> None:
    """The package manager's hold also stops system upgrades from changing it."""
    host = nvswitch(kind)
    converge_fabric_manager(host)
    name, version = KINDS[kind]
    host.shelf.carried[name].append("600.10.01-1")
    age(host)
    promises.second_pass_is_quiet(UNIT, host, {})
    assert host.shelf.installed[name] == version
    held = {
        "ubuntu": lambda: name in host.shelf.held,
        "debian": lambda: name in host.shelf.held,
        "rocky9": lambda: f"{name}-0:{version}.*\n" in (host.text("/etc/dnf/plugins/versionlock.list") or ""),
        "rocky10": lambda: f"{name}-0:{version}.*\n" in (host.text("/etc/dnf/plugins/versionlock.list") or ""),
        "fedora": lambda: f'name = "{name}"' in (host.text("/etc/dnf/versionlock.toml") or ""),
        "leap": lambda: f"solvable_name: {name}\n" in (host.text("/etc/zypp/locks") or ""),
    }
    assert held[kind]()


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        ("ubuntu", "nvidia-fabricmanager-570"),
        ("debian", "nvidia-fabricmanager-570"),
        ("rocky9", "nvidia-fabric-manager"),
        ("leap", "nvidia-fabric-manager"),
    ],
)
def test_the_older_package_name_is_used_before_580(kind: str, name: str) -> None:
    host = nvswitch(kind, version="570.195.03")
    assert converge_fabric_manager(host).state == "converged"
    assert [one for one in host.shelf.installed if "fabric" in one] == [name]
    assert host.shelf.installed[name].startswith("570.195.03-")


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("fresh", [True, False])
def test_check_mode_predicts_the_steps(kind: str, fresh: bool) -> None:
    def machine() -> FakeHost:
        host = nvswitch(kind)
        if not fresh:
            age(host)
        return host

    assert promises.check_is_truthful(UNIT, machine, {}).state == "converged"


def test_check_mode_knows_the_fabric_only_after_the_start() -> None:
    outcome = converge_fabric_manager(nvswitch(), check=True)
    assert step_actions(outcome)[-2:] == [
        "Start nvidia-fabricmanager.service",
        "nvidia-fabricmanager.service: known after Fabric Manager has started",
    ]


ASKED = ("is-active", "is-enabled")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["ubuntu", "rocky9", "leap"])
def test_a_kill_loses_nothing(kind: str) -> None:
    def shown(host: FakeHost) -> object:
        assert isinstance(host, PackageHost)
        told = [host.programs["systemctl"](host, ("systemctl", ask, planner.SERVICE)).out for ask in ASKED]
        return dict(host.shelf.installed), set(host.shelf.held), told

    assert promises.a_kill_loses_nothing(UNIT, lambda: nvswitch(kind), {}, shown) > 3


@pytest.mark.parametrize("kind", ["debian", "rocky9", "fedora", "leap"])
@pytest.mark.parametrize("old", ["570.195.03", "580.82.07"])
def test_the_repair_at_boot_moves_the_package_and_its_lock_and_queues_the_start(kind: str, old: str) -> None:
    board = Board()
    host = nvswitch(kind, old, board=board)
    converge_fabric_manager(host)
    load(host, "580.95.05")
    host.services.stop(planner.SERVICE)
    assert repair_at_boot(host) == 0
    assert commands(host)[-1] == "systemctl start --no-block nvidia-fabricmanager.service"
    assert step_actions(converge_fabric_manager(host)) == []


def test_a_missing_version_is_reported_with_the_available_ones() -> None:
    host = nvswitch(version="580.105.08")
    outcome = converge_fabric_manager(host)
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "provides Fabric Manager 580.105.08" in outcome.failure.message
    assert "580.82.07, 580.95.05, 580.126.20" in outcome.failure.message
    assert down(outcome)
    assert [call for call in commands(host) if "bcd-fabric-manager." not in call] == []


def test_a_transitional_package_does_not_count_as_its_named_version() -> None:
    carried = {"nvidia-fabricmanager-570": ["580.126.20-0ubuntu0.26.04.1"]}
    outcome = converge_fabric_manager(nvswitch(version="570.195.03", carried=carried))
    assert outcome.failure is not None
    assert "570.195.03" in outcome.failure.message
    assert "Available versions: none" in outcome.failure.message


# -- the driver


def test_without_a_loaded_driver_it_waits() -> None:
    outcome = converge_fabric_manager(nvswitch(version=None))
    assert [wait.reason for wait in outcome.pending] == ["NotReady"]
    assert outcome.state == "progressing"
    assert down(outcome)


def test_check_mode_reports_unknown_until_the_driver_is_installed() -> None:
    seen = PredictedHost(nvswitch(version=None))
    after = "the driver is installed and loaded"
    effects = tuple(Effect("appears", path, after) for path in ("/proc/driver/nvidia", "/proc/driver/nvidia-nvswitch"))
    seen.apply(run(("apt-get", "install", "x"), "Install the driver", effects=effects))
    outcome = converge(Goal(UNIT, {}), seen, StateFiles(seen))
    assert step_actions(outcome) == [f"fabric-manager: known after {after}"]


def test_fabric_manager_follows_a_driver_change() -> None:
    host = nvswitch()
    converge_fabric_manager(host)
    load(host, "580.126.20")
    outcome = converge_fabric_manager(host)
    assert outcome.state == "converged"
    assert step_actions(outcome) == [
        "Unlock nvidia-fabricmanager-580",
        "Install nvidia-fabricmanager-580 580.126.20-0ubuntu0.24.04.1",
        "Lock nvidia-fabricmanager-580 at 580.126.20-0ubuntu0.24.04.1",
        "Restart nvidia-fabricmanager.service",
    ]
    assert [line.disruption for line in outcome.steps] == ["gpu", "gpu", "none", "gpu"]


def test_while_another_driver_waits_for_its_reboot_nothing_is_downgraded() -> None:
    """apt upgraded Fabric Manager with the driver, which is installed but not loaded yet."""
    host = nvswitch()
    converge_fabric_manager(host)
    host.come("nvidia-fabricmanager-580", "580.126.20-0ubuntu0.24.04.1")
    library(host, "580.126.20")
    host.calls.clear()
    outcome = converge_fabric_manager(host)
    (wait,) = outcome.pending
    assert wait.reason == "NotReady"
    assert "580.95.05" in wait.message
    assert "580.126.20" in wait.message
    assert commands(host) == []
    load(host, "580.126.20")
    assert converge_fabric_manager(host).state == "converged"


# -- under a running service


def mismatched(board: Board | None = None) -> PackageHost:
    """Fabric Manager runs at another version than the driver."""
    host = nvswitch(board=board or Board())
    converge_fabric_manager(host)
    host.come("nvidia-fabricmanager-580", "580.82.07-0ubuntu0.24.04.1")
    host.calls.clear()
    return host


def busy_by_hold(host: FakeHost, _board: Board) -> str:
    hold(host, "alloc7")
    return "alloc7"


def busy_by_release(host: FakeHost, _board: Board) -> str:
    """A Kubernetes hold is released, but its pods may still use the GPUs."""
    entry = {"devices": [{"id": "GPU-1", "device_class": "gpu"}], "generation": 1, "since": 1, "asked": 1}
    host.put(RELEASING, json.dumps({"version": 1, "releases": {"alloc8": entry}}))
    return "alloc8"


def busy_by_process(_host: FakeHost, board: Board) -> str:
    board.apps.append("4711")
    return "4711"


def busy_by_open_node(host: FakeHost, _board: Board) -> str:
    """The process has no CUDA context, so nvidia-smi does not list it."""
    return opens(host, 77, "/usr/lib/xorg/Xorg", "/dev/nvidia0")


def busy_by_mps_client(host: FakeHost, _board: Board) -> str:
    """nvidia-smi lists only the MPS server."""
    return opens(host, 4712, "/usr/bin/python3", "/dev/nvidia-uvm")


def opens(host: FakeHost, pid: int, program: str, *nodes: str) -> str:
    """Make a process open the nodes, and return its expected description."""
    host.links[f"/proc/{pid}/exe"] = program
    host.links.update({f"/proc/{pid}/fd/{at}": node for at, node in enumerate(nodes)})
    return f"process {pid} ({program.rpartition('/')[2]}) has {nodes[0]} open"


def ended(host: FakeHost) -> None:
    for path in [path for path in host.links if path.startswith("/proc/")]:
        del host.links[path]


def test_monitors_and_holds_without_gpus_do_not_block() -> None:
    host = mismatched()
    opens(host, 70, "/usr/bin/nvidia-persistenced", "/dev/nvidia0", "/dev/nvidiactl")
    opens(host, 71, "/usr/bin/nv-fabricmanager", "/dev/nvidiactl", "/dev/nvidia-nvswitch0")
    opens(host, 72, "/usr/bin/nv-hostengine", "/dev/nvidia0", "/dev/nvidia-uvm")
    opens(host, 73, "/usr/bin/nvtop", "/dev/nvidiactl")
    assert converge_fabric_manager(host).state == "converged"


def test_nothing_changes_if_compute_processes_cannot_be_listed() -> None:
    board = Board()
    host = mismatched(board)
    answers = host.programs["nvidia-smi"]
    lost = Answer(15, "Unable to determine the device handle for GPU 0000:17:00.0: GPU is lost.\n")
    host.programs["nvidia-smi"] = lambda host, argv: lost if "compute-apps" in argv[1] else answers(host, argv)
    (wait,) = converge_fabric_manager(host).pending
    assert wait.reason == "Busy"
    assert "compute processes cannot be determined" in wait.message
    assert "GPU is lost" in wait.message
    assert commands(host) == []
    host.programs["nvidia-smi"] = answers
    assert converge_fabric_manager(host).state == "converged"
    assert host.services.jobs.count(RESTART) == 1


def test_a_converged_board_is_not_queried_for_processes() -> None:
    host = nvswitch()
    converge_fabric_manager(host)
    host.asked.clear()
    assert converge_fabric_manager(host).steps == ()
    assert [argv for argv in host.asked if "compute-apps" in argv[1]] == []


@pytest.mark.parametrize(
    "busy", [busy_by_hold, busy_by_release, busy_by_process, busy_by_open_node, busy_by_mps_client]
)
def test_a_running_service_is_not_changed_while_gpus_are_in_use(busy: Callable[[FakeHost, Board], str]) -> None:
    board = Board()
    host = mismatched(board)
    who = busy(host, board)
    outcome = converge_fabric_manager(host)
    (wait,) = outcome.pending
    assert wait.reason == "Busy"
    assert outcome.state == "progressing"
    assert outcome.changed is False
    assert who in wait.message
    assert commands(host) == []
    board.apps.clear()
    ended(host)
    for path in ("/etc/cdi/bcd-alloc7.json", RELEASING):
        host.files.pop(path, None)
    assert converge_fabric_manager(host).state == "converged"
    assert host.services.jobs.count(RESTART) == 1


def test_a_change_is_held_back_if_gpu_disruption_is_not_allowed() -> None:
    host = mismatched()
    outcome = converge_fabric_manager(host, max_disruption="service")
    assert [wait.reason for wait in outcome.pending] == ["HeldBack"]
    assert host.shelf.installed["nvidia-fabricmanager-580"].startswith("580.82.07")
    assert "nvidia-fabricmanager-580" in host.shelf.held or converge_fabric_manager(host).state == "converged"


@pytest.mark.slow
def test_a_pending_restart_waits_for_new_users() -> None:
    board = Board()
    host = mismatched(board)
    host.kill_at = next(at for at in range(1, 30) if _killed_before(at))
    with pytest.raises(BaseException, match="systemctl restart"):
        converge_fabric_manager(host)
    host.kill_at = 0
    hold(host, "alloc9")
    outcome = converge_fabric_manager(host)
    assert [wait.reason for wait in outcome.pending] == ["Busy"]
    assert host.services.jobs.count(RESTART) == 0
    del host.files["/etc/cdi/bcd-alloc9.json"]
    assert converge_fabric_manager(host).state == "converged"
    assert host.services.jobs.count(RESTART) == 1


def _killed_before(at: int) -> bool:
    """Whether the n-th change of such a pass is the restart."""
    host = mismatched()
    converge_fabric_manager(host)
    return len(host.calls) >= at and host.calls[at - 1].startswith("systemctl restart")


# -- the service and the fabric


def test_a_stopped_service_is_started_even_if_gpus_are_held() -> None:
    board = Board()
    host = nvswitch(board=board)
    converge_fabric_manager(host)
    host.services.stop(planner.SERVICE)
    hold(host, "alloc7")
    outcome = converge_fabric_manager(host)
    assert outcome.state == "converged"
    assert step_actions(outcome) == ["Start nvidia-fabricmanager.service"]
    assert [line.disruption for line in outcome.steps] == ["none"]


@pytest.mark.slow
def test_a_service_that_exits_is_down_whatever_systemctl_returns() -> None:
    board = Board()
    board.starts = False
    outcome = converge_fabric_manager(nvswitch(board=board))
    assert outcome.state == "progressing"
    assert outcome.failure is not None
    assert "had no effect" in outcome.failure.message
    assert down(outcome)


def test_a_masked_service_is_not_unmasked() -> None:
    board = Board()
    host = nvswitch(board=board)
    converge_fabric_manager(host)
    host.services.stop(planner.SERVICE)
    host.services.mask(planner.SERVICE)
    outcome = converge_fabric_manager(host)
    assert outcome.failure is not None
    assert "systemctl unmask nvidia-fabricmanager.service" in outcome.failure.message
    assert down(outcome)


def test_gpus_are_waited_for_until_they_have_joined() -> None:
    board = Board()
    board.joins_after = 5
    host = nvswitch(board=board)
    outcome = converge_fabric_manager(host)
    assert outcome.state == "converged"
    assert down(outcome) is False
    assert host.now > 0


@pytest.mark.slow
def test_a_fabric_that_is_not_up_is_a_condition_although_the_service_runs() -> None:
    board = Board("In Progress, [N/A]")
    host = nvswitch(board=board)
    outcome = converge_fabric_manager(host)
    (wait,) = outcome.pending
    assert wait.reason == "NotReady"
    assert outcome.state == "progressing"
    assert GPUS[0] in wait.message
    assert "In Progress" in wait.message
    assert down(outcome)
    board.state = "Completed, Success"
    later = converge_fabric_manager(host)
    assert later.state == "converged"
    assert down(later) is False
    assert later.changed is False


@pytest.mark.slow
def test_a_failed_fabric_is_reported_with_its_status() -> None:
    outcome = converge_fabric_manager(nvswitch(board=Board("Completed, Insufficient Resources")))
    assert down(outcome)
    assert "Insufficient Resources" in outcome.pending[0].message


def test_before_hopper_only_the_service_counts() -> None:
    outcome = converge_fabric_manager(nvswitch(product="NVIDIA A100-SXM4-80GB", board=Board("[N/A], [N/A]")))
    assert outcome.state == "converged"
    assert down(outcome) is False


@pytest.mark.slow
@pytest.mark.parametrize("text", ["[Unknown Error], [Unknown Error]", "[GPU is lost], [GPU is lost]", "[N/A], Success"])
def test_a_gpu_with_a_fabric_error_has_not_joined(text: str) -> None:
    outcome = converge_fabric_manager(nvswitch(board=Board(text)))
    assert outcome.state == "progressing"
    assert down(outcome) is True
    assert text.partition(",")[0].strip("[]") in outcome.pending[0].message.replace("None", "N/A")


@pytest.mark.slow
def test_a_gpu_in_mig_mode_has_no_links_and_is_not_waited_for() -> None:
    board = Board("Not Started, [N/A]")
    board.mig = set(GPUS)
    assert converge_fabric_manager(nvswitch(board=board)).state == "converged"
    board.mig = {GPUS[0]}
    outcome = converge_fabric_manager(nvswitch(board=board))
    assert GPUS[0] not in outcome.pending[0].message
    assert GPUS[1] in outcome.pending[0].message


def test_a_start_invalidates_the_fabric_query() -> None:
    seen = PredictedHost(nvswitch())
    converge(Goal(UNIT, {}), seen, StateFiles(seen))
    with pytest.raises(NotKnownYet, match="Fabric Manager has started"):
        fabric_states(seen)


# -- NVLink 5


def board_of_b200(kind: str = "ubuntu") -> PackageHost:
    host = nvswitch(kind, product="NVIDIA B200")
    nvlink5(host)
    return host


@pytest.mark.parametrize("kind", KINDS)
def test_nvlink_5_gets_its_subnet_manager_and_module(kind: str) -> None:
    host = board_of_b200(kind)
    outcome = converge_fabric_manager(host)
    assert outcome.state == "converged"
    assert {"nvlsm", "infiniband-diags", KINDS[kind][0]} <= host.shelf.installed.keys()
    assert host.text(LOAD) == f"{HEADER}ib_umad\n"
    assert host.text("/sys/module/ib_umad/refcnt") is not None
    promises.second_pass_is_quiet(UNIT, host, {})
    assert "nvlsm" not in host.shelf.held


def test_the_module_comes_before_the_service() -> None:
    actions = step_actions(converge_fabric_manager(board_of_b200()))
    assert actions.index("Load kernel module ib_umad to manage the NVLink switches") < actions.index(
        "Start nvidia-fabricmanager.service"
    )


def test_check_mode_predicts_the_steps_on_nvlink_5() -> None:
    assert promises.check_is_truthful(UNIT, board_of_b200, {}).state == "converged"


def test_a_missing_subnet_manager_is_named() -> None:
    host = board_of_b200()
    del host.shelf.index["nvlsm"]
    outcome = converge_fabric_manager(host)
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "nvlsm" in outcome.failure.message


def test_other_adapters_are_not_a_switched_board() -> None:
    host = nvswitch(product="NVIDIA H100 PCIe", switches=False)
    adapter(host, "0000:18:00.0", "\x82\x1aConnectX-7\udcff")
    assert converge_fabric_manager(host).steps == ()


def test_a_predicted_module_load_leaves_the_board_known() -> None:
    """In check mode, kernel-modules is reconciled first, and the effects of its module are unknown."""
    host = nvswitch()
    predicted = PredictedHost(host)
    appears = tuple(Effect("appears", path, "the module tun is loaded") for path in ("/sys/class", "/dev"))
    predicted.apply(run(("modprobe", "tun"), "load the module tun", effects=appears))
    outcome = converge(Goal(UNIT, {}), predicted, StateFiles(predicted))
    assert [line.action for line in outcome.steps if "the module tun is loaded" in line.action] == []
    assert promises.lines(outcome) == step_actions(converge_fabric_manager(host))


# -- removal


def test_removal_keeps_the_service_running_and_reports_it() -> None:
    host = nvswitch()
    converge_fabric_manager(host)
    host.calls.clear()
    outcome = promises.converge_unit(UNIT, host, None)
    assert outcome.state == "converged"
    assert commands(host) == []
    assert "keeps running" in outcome.notes[0]
