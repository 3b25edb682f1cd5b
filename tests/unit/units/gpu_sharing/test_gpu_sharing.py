# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The gpu-sharing unit on simulated GPUs, with a systemd that runs the generated unit file."""

from __future__ import annotations

import copy
import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Condition, Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing import (
    settings as gpu_sharing_settings,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing.unit import UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT as MIG_LAYOUT
from tests.gpu.fake import GpuHost, gpu_host
from tests.gpu.model import Fault, Machine, Process
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)

FILE = "/etc/systemd/system/bcd-mps.service"
LINK = "/etc/systemd/system/multi-user.target.wants/bcd-mps.service"
PIPE = "/run/nvidia-mps"
MPS = {"mode": "mps", "replicas": 8}
TIMESLICE = {"mode": "timeslice", "replicas": 4}
APPLIED = "/var/lib/bcd-hostconfig/applied.json"


def host_of(*products: str) -> GpuHost:
    return gpu_host(Machine.from_products(products))


def two() -> GpuHost:
    return host_of("L40S", "L40S")


def shared() -> GpuHost:
    """Return a host whose two GPUs are already shared by MPS, with no pending follow-ups."""
    host = two()
    assert converge_unit(UNIT, host, MPS).state == "converged"
    host.calls.clear()
    return host


def uuids(host: GpuHost) -> list[str]:
    return [card.uuid for card in host.machine.cards]


def modes(host: GpuHost) -> list[str]:
    return [card.compute_mode for card in host.machine.cards]


def daemon(host: GpuHost) -> Any:
    return host.machine.mps.get(PIPE)


def state(host: GpuHost) -> str:
    return host.services.state.get("bcd-mps.service", "inactive")


def unit_lines(host: GpuHost) -> list[str]:
    return (host.text(FILE) or "").splitlines()


def hold(host: GpuHost, allocation: str, device: str) -> None:
    """Write the state file of a live hold."""
    text = json.dumps({"version": 1, "allocation_id": allocation, "devices": [device]})
    host.put(f"/var/lib/bcd-hostconfig/holds/{allocation}.json", text)


def apply_layout(host: GpuHost, settings: dict[str, Any]) -> None:
    """Write the last applied configuration of mig-layout."""
    host.put(APPLIED, json.dumps({"version": 1, "units": {"mig-layout": settings}}))


def reasons(outcome: Outcome) -> list[str]:
    return [wait.reason for wait in outcome.pending]


# -- settings


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, "mode is required. Use mps or timeslice."),
        ({"mode": None}, "mode is required. Use mps or timeslice."),
        ({"mode": "mps", "replicas": None}, "replicas must be an integer, not null"),
        ({"mode": "exclusive"}, "Invalid mode 'exclusive'"),
        ({"mode": "mps", "replicas": 0}, "Invalid replicas 0. Use 1 to 48"),
        ({"mode": "mps", "replicas": 49}, "Invalid replicas 49"),
        ({"mode": "mps", "replicas": "8"}, "replicas must be an integer, not a string"),
        ({"mode": "mps", "slots": 8}, "Unknown key 'slots'"),
    ],
)
def test_settings_are_strict(settings: dict[str, Any], expected: str) -> None:
    with pytest.raises(Refused, match="gpu-sharing: ") as refused:
        gpu_sharing_settings.check(settings)
    assert expected in refused.value.message


def test_replicas_have_the_control_planes_defaults() -> None:
    assert gpu_sharing_settings.check({"mode": "mps"}).replicas == 10
    assert gpu_sharing_settings.check({"mode": "timeslice"}).replicas == 4


# -- MPS from bare


def test_mps_is_a_service_that_answers_with_its_limits() -> None:
    host = two()
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert outcome.failure is None
    assert outcome.conditions == ()
    # 100 // 8 percent of the SMs, and an eighth of 46068 MiB, of each GPU by the number that the daemon gives it
    assert daemon(host)["percentage"] == "12.0"
    assert daemon(host)["limits"] == {"0": "5758M", "1": "5758M"}
    assert daemon(host)["visible"] == uuids(host)
    assert modes(host) == ["EXCLUSIVE_PROCESS", "EXCLUSIVE_PROCESS"]
    assert LINK in host.links
    assert lines(outcome) == [
        f"Write {FILE}",
        "Enable bcd-mps.service",
        "Reload systemd's unit files (daemon-reload)",
        "Start bcd-mps.service",
    ]
    assert [line.disruption for line in outcome.steps] == ["none", "none", "none", "gpu"]
    second_pass_is_quiet(UNIT, host, MPS)


def test_the_unit_file_configures_the_mps_daemon() -> None:
    host = two()
    converge_unit(UNIT, host, MPS)
    first, second = uuids(host)
    text = unit_lines(host)
    assert text[0] == "# Managed by bettercompute.bcd: local edits are replaced."
    for line in (
        "Environment=CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps",
        "Environment=CUDA_MPS_LOG_DIRECTORY=/var/log/nvidia-mps",
        f"Environment=CUDA_VISIBLE_DEVICES={first},{second}",
        "RuntimeDirectory=nvidia-mps",
        "LogsDirectory=nvidia-mps",
        f"ExecStartPre=-/usr/sbin/nvidia-smi -i {first} -c EXCLUSIVE_PROCESS",
        f"ExecStartPre=-/usr/sbin/nvidia-smi -i {second} -c EXCLUSIVE_PROCESS",
        "ExecStart=/usr/sbin/nvidia-cuda-mps-control -d",
        f"ExecStopPost=-/usr/sbin/nvidia-smi -i {first} -c DEFAULT",
        f"ExecStopPost=-/usr/sbin/nvidia-smi -i {second} -c DEFAULT",
        "Restart=on-failure",
        "RestartSec=5",
        "WantedBy=multi-user.target",
    ):
        assert line in text
    # Nothing of a stop may fail for a missing program.
    assert all(line.partition("=")[2].startswith("-") for line in text if line.startswith("ExecStop"))
    assert not any("$" in line or "%" in line for line in text)  # systemd reads these in its own way


@pytest.mark.parametrize(("replicas", "percent", "memory"), [(1, "100.0", 15360), (3, "33.0", 5120), (48, "2.0", 320)])
def test_limits_follow_the_replicas(replicas: int, percent: str, memory: int) -> None:
    host = host_of("T4")
    assert converge_unit(UNIT, host, {"mode": "mps", "replicas": replicas}).state == "converged"
    assert daemon(host)["percentage"] == percent
    assert daemon(host)["limits"] == {"0": f"{memory}M"}


def test_each_gpu_has_the_limit_of_its_own_memory() -> None:
    host = host_of("T4", "L40S")
    converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})
    assert daemon(host)["limits"] == {"0": "3840M", "1": "11517M"}


def test_the_service_comes_back_with_its_limits_after_a_boot_and_after_a_crash() -> None:
    host = shared()
    host.boot()
    assert state(host) == "active"
    assert daemon(host)["percentage"] == "12.0"
    assert modes(host) == ["EXCLUSIVE_PROCESS"] * 2
    assert converge_unit(UNIT, host, MPS).changed is False
    host.services.crash("bcd-mps.service")
    assert modes(host) == ["DEFAULT", "DEFAULT"]
    down = converge_unit(UNIT, host, MPS, max_disruption="service")
    expected = "bcd-mps.service is failed. Clients of the shared GPUs fail until it is running."
    assert down.conditions == (Condition("MPSDown", "true", "NotRunning", expected),)
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert outcome.conditions == ()
    assert lines(outcome) == ["Start bcd-mps.service"]


# -- what it needs


def test_without_its_program_it_waits_and_names_the_package() -> None:
    host = two()
    program = host.programs.pop("nvidia-cuda-mps-control")
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "progressing"
    assert reasons(outcome) == ["NotReady"]
    assert outcome.steps == ()
    assert "nvidia-cuda-mps-control is not installed yet" in outcome.pending[0].message
    assert "nvidia-compute-utils on Ubuntu" in outcome.pending[0].message
    assert outcome.conditions == ()
    host.programs["nvidia-cuda-mps-control"] = program
    assert converge_unit(UNIT, host, MPS).state == "converged"


@pytest.mark.parametrize(
    ("rc", "text"),
    [
        (9, "NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver. Make sure ...\n\n"),
        (12, "NVIDIA-SMI couldn't find libnvidia-ml.so library in your system.\n"),
        (6, "No devices were found\n"),
    ],
)
def test_without_a_driver_it_waits(rc: int, text: str) -> None:
    host = two()
    host.machine.faults.append(Fault("--query-gpu", rc=rc, text=text))
    outcome = converge_unit(UNIT, host, MPS)
    assert reasons(outcome) == ["NotReady"]
    assert outcome.steps == ()
    assert outcome.conditions == ()


def test_without_systemd_it_waits() -> None:
    host = two()
    del host.files["/run/systemd/system"]
    [wait] = converge_unit(UNIT, host, MPS).pending
    assert wait.reason == "NotReady"
    assert wait.in_spec == "failed"


# -- MIG


def test_mps_is_refused_where_every_gpu_has_mig() -> None:
    host = host_of("H100-80GB", "H100-80GB")
    for card in host.machine.cards:
        card.mig = card.mig_pending = True
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    assert host.calls == []
    assert "MIG is enabled or requested on every GPU" in outcome.failure.message


@pytest.mark.parametrize(
    ("settings", "refused"),
    [
        ({"layout": "all-1g.10gb"}, True),
        ({"layout": {"3g.40gb": 2}}, True),
        ({"layout": "off"}, False),
        ({"layout": False}, False),
        ({"gpus": [{"select": {"index": 0}, "layout": "all-1g.10gb"}]}, False),
        ({"gpus": [{"select": {"model": "*H100*"}, "layout": "all-1g.10gb"}]}, True),
        ({"layout": "all-1g.10gb", "gpus": [{"select": {"index": 1}, "layout": "off"}]}, False),
    ],
)
@pytest.mark.parametrize("check", [True, False])
def test_mps_is_refused_where_every_gpu_is_to_have_mig(settings: dict[str, Any], refused: bool, check: bool) -> None:
    host = host_of("H100-80GB", "H100-80GB")
    apply_layout(host, settings)
    outcome = converge_unit(UNIT, host, MPS, check=check)
    assert (outcome.failure is not None) is refused


def test_gpus_without_mig_are_covered_and_the_rest_is_noted() -> None:
    host = host_of("L40S", "H100-80GB", "H100-80GB", "T4")
    host.machine.cards[1].mig = host.machine.cards[1].mig_pending = True
    apply_layout(host, {"gpus": [{"select": {"index": 2}, "layout": "all-1g.10gb"}]})
    outcome = converge_unit(UNIT, host, MPS)
    first, _mig, _to_be, last = uuids(host)
    assert outcome.state == "converged"
    assert daemon(host)["visible"] == [first, last]
    assert daemon(host)["limits"] == {"0": "5758M", "1": "1920M"}  # by the numbers that the daemon gives them
    assert modes(host) == ["EXCLUSIVE_PROCESS", "DEFAULT", "DEFAULT", "EXCLUSIVE_PROCESS"]
    assert outcome.notes == (
        *outcome.warnings,
        "MPS skips GPU(s) 1, 2, where MIG is enabled or requested. To share them through MPS, set their layout to off.",
    )


def test_a_gpu_that_gets_mig_later_leaves_the_service_and_its_mode_is_reset() -> None:
    host = host_of("H100-80GB", "H100-80GB")
    converge_unit(UNIT, host, MPS)
    settings = {"gpus": [{"select": {"index": 1}, "layout": "all-1g.10gb"}]}
    record = json.loads(host.text(APPLIED) or "")
    record["units"]["mig-layout"] = settings
    host.put(APPLIED, json.dumps(record))
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert daemon(host)["visible"] == uuids(host)[:1]
    assert modes(host) == ["EXCLUSIVE_PROCESS", "DEFAULT"]
    assert lines(outcome)[-1] == "Restart bcd-mps.service"
    second_pass_is_quiet(UNIT, host, MPS)


def test_an_added_gpu_changes_the_service() -> None:
    host = shared()
    host.machine.cards += Machine.from_products(["L40S"] * 3).cards[2:]
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert daemon(host)["visible"] == uuids(host)
    assert sorted(daemon(host)["limits"]) == ["0", "1", "2"]


# -- under live holds and processes


@pytest.mark.parametrize("settings", [{"mode": "mps", "replicas": 4}, TIMESLICE, None])
def test_a_running_service_is_left_alone_while_a_slot_is_held(settings: dict[str, Any] | None) -> None:
    host = shared()
    hold(host, "alloc_1", f"{uuids(host)[1]}/s3")
    before = host.text(FILE)
    outcome = converge_unit(UNIT, host, settings)
    assert outcome.state == "progressing"
    assert reasons(outcome) == ["Busy"]
    assert outcome.steps == ()
    assert f"allocation alloc_1 holds {uuids(host)[1]}/s3" in outcome.pending[0].message
    assert host.text(FILE) == before
    assert state(host) == "active"
    assert daemon(host)["percentage"] == "12.0"
    del host.files["/var/lib/bcd-hostconfig/holds/alloc_1.json"]
    assert converge_unit(UNIT, host, settings).state == "converged"


def test_a_pending_release_blocks_a_change_like_a_hold() -> None:
    host = shared()
    entry = {"devices": [{"id": f"{uuids(host)[1]}/s3", "device_class": "gpu.slot"}], "generation": 1, "asked": 1}
    host.put("/var/lib/bcd-hostconfig/releasing.json", json.dumps({"version": 1, "releases": {"alloc_1": entry}}))
    outcome = converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})
    assert reasons(outcome) == ["Busy"]
    assert outcome.steps == ()
    assert f"allocation alloc_1 holds {uuids(host)[1]}/s3" in outcome.pending[0].message
    del host.files["/var/lib/bcd-hostconfig/releasing.json"]
    host.put("/var/lib/bcd-hostconfig/releasing.unreadable", "lost\n")
    assert reasons(converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})) == ["Busy"]
    del host.files["/var/lib/bcd-hostconfig/releasing.unreadable"]
    assert converge_unit(UNIT, host, {"mode": "mps", "replicas": 4}).state == "converged"


def test_an_unreadable_hold_counts_for_every_gpu() -> None:
    host = shared()
    host.put("/var/lib/bcd-hostconfig/holds/alloc_2.json", "{")
    assert reasons(converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})) == ["Busy"]


def test_held_slots_do_not_keep_a_stopped_service_from_starting() -> None:
    host = shared()
    hold(host, "alloc_1", f"{uuids(host)[1]}/s3")
    host.services.crash("bcd-mps.service")
    assert converge_unit(UNIT, host, MPS).state == "converged"
    assert state(host) == "active"


@pytest.mark.parametrize("earlier", [{"mode": "mps", "replicas": 4}, {"mode": "timeslice", "replicas": 4}])
def test_a_held_slot_is_not_resized_or_put_under_mps_while_no_service_runs(earlier) -> None:
    converge_unit(UNIT, host := two(), earlier)
    hold(host, "alloc_1", f"{uuids(host)[1]}/s3")
    host.ask(("systemctl", "stop", "bcd-mps.service"))
    outcome = converge_unit(UNIT, host, {"mode": "mps", "replicas": 8})
    assert reasons(outcome) == ["Busy"]
    assert outcome.steps == ()


def test_a_stopped_service_starts_for_held_slots_although_another_gpu_has_gone() -> None:
    host = shared()
    hold(host, "alloc_1", f"{uuids(host)[0]}/s3")
    host.services.crash("bcd-mps.service")
    host.machine.cards.pop()
    assert converge_unit(UNIT, host, MPS).state == "converged"
    assert state(host) == "active"


def test_an_allocation_of_a_whole_gpu_keeps_the_service_from_starting() -> None:
    host = two()
    hold(host, "alloc_1", uuids(host)[0])
    outcome = converge_unit(UNIT, host, MPS)
    assert reasons(outcome) == ["Busy"]
    assert host.text(FILE) is None
    assert modes(host) == ["DEFAULT", "DEFAULT"]


@pytest.mark.parametrize("running", [True, False])
def test_a_compute_process_is_not_interrupted(running: bool) -> None:
    host = shared() if running else two()
    host.machine.occupy(1, 4242, "python3")
    outcome = converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})
    assert reasons(outcome) == ["Busy"]
    assert outcome.steps == ()
    assert "process 4242 (python3) is running on" in outcome.pending[0].message
    host.machine.free(1)
    assert converge_unit(UNIT, host, {"mode": "mps", "replicas": 4}).state == "converged"


def test_a_process_on_a_formerly_served_gpu_does_not_block_a_start() -> None:
    host = host_of("H100-80GB", "H100-80GB")
    converge_unit(UNIT, host, MPS)
    host.services.crash("bcd-mps.service")
    for card in host.machine.cards:
        card.compute_mode = "EXCLUSIVE_PROCESS"
    record = json.loads(host.text(APPLIED) or "")
    record["units"]["mig-layout"] = {"gpus": [{"select": {"index": 1}, "layout": "all-1g.10gb"}]}
    host.put(APPLIED, json.dumps(record))
    host.machine.occupy(1, 4242, "python3")
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert daemon(host)["visible"] == uuids(host)[:1]
    assert modes(host) == ["EXCLUSIVE_PROCESS", "DEFAULT"]
    second_pass_is_quiet(UNIT, host, MPS)


@pytest.mark.parametrize("node", ["/dev/nvidia1", None])
def test_a_client_that_nvidia_smi_does_not_list_is_not_interrupted(node: str | None) -> None:
    """Under MPS, nvidia-smi lists only the server. Clients are found by their open device nodes."""
    host = shared()
    host.machine.occupy(1, 4243, "nvidia-cuda-mps-server")
    host.links["/proc/4244/exe"] = "/usr/bin/python3"
    for number, path in enumerate(["/dev/nvidia-uvm", *([node] if node else [])], 3):
        host.links[f"/proc/4244/fd/{number}"] = path
    before = host.text(FILE)
    outcome = converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})
    assert reasons(outcome) == ["Busy"]
    assert outcome.steps == ()
    assert host.text(FILE) == before
    assert f"process 4244 (python3) has {node or '/dev/nvidia-uvm'} open" in outcome.pending[0].message
    assert converge_unit(UNIT, host, MPS).state == "converged"  # where nothing is to be done, nobody is waited for
    for path in [path for path in host.links if path.startswith("/proc/4244/")]:
        del host.links[path]
    assert converge_unit(UNIT, host, {"mode": "mps", "replicas": 4}).state == "converged"


def test_the_mps_server_is_not_a_client() -> None:
    host = shared()
    host.machine.occupy(1, 4243, "nvidia-cuda-mps-server")
    assert converge_unit(UNIT, host, {"mode": "mps", "replicas": 4}).state == "converged"


def test_changes_are_held_back_if_gpu_disruption_is_not_allowed() -> None:
    host = two()
    outcome = converge_unit(UNIT, host, MPS, max_disruption="service")
    assert outcome.state == "progressing"
    assert reasons(outcome) == ["HeldBack"]
    assert state(host) == "inactive"
    assert outcome.conditions == ()


# -- drift


def test_other_replicas_restart_the_service() -> None:
    host = shared()
    outcome = converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})
    assert outcome.state == "converged"
    assert daemon(host)["percentage"] == "25.0"
    assert daemon(host)["limits"]["1"] == "11517M"
    assert [line.action for line in outcome.steps if line.disruption == "gpu"] == ["Restart bcd-mps.service"]


def test_changed_limits_are_restored_without_a_restart() -> None:
    host = shared()
    daemon(host).update(percentage="50.0", limits={"0": "5758M", "1": "40000M"})
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert daemon(host)["percentage"] == "12.0"
    assert daemon(host)["limits"]["1"] == "5758M"
    assert lines(outcome) == [
        "Send set_default_active_thread_percentage 12 to the MPS daemon",
        "Send set_default_device_pinned_mem_limit 1 5758M to the MPS daemon",
    ]
    assert {line.disruption for line in outcome.steps} == {"none"}


def test_a_limit_is_compared_as_a_size() -> None:
    host = host_of("T4")
    converge_unit(UNIT, host, {"mode": "mps", "replicas": 5})
    daemon(host)["limits"]["0"] = "3G"
    assert converge_unit(UNIT, host, {"mode": "mps", "replicas": 5}).changed is False


def test_a_changed_compute_mode_is_restored() -> None:
    host = shared()
    host.machine.cards[1].compute_mode = "DEFAULT"
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert modes(host) == ["EXCLUSIVE_PROCESS"] * 2
    assert lines(outcome) == ["Set the compute mode of GPU 1 to EXCLUSIVE_PROCESS"]
    assert host.calls == [f"nvidia-smi -i {uuids(host)[1]} -c EXCLUSIVE_PROCESS"]


def test_an_edited_file_is_restored() -> None:
    host = shared()
    text = host.text(FILE) or ""
    host.put(FILE, text + "# mine\n")
    assert converge_unit(UNIT, host, MPS).state == "converged"
    assert host.text(FILE) == text
    assert state(host) == "active"


def test_disabled_persistence_mode_is_reported() -> None:
    host = two()
    host.machine.cards[1].persistence = False
    assert [note for note in converge_unit(UNIT, host, MPS).notes if "Persistence mode is off on GPU(s) 1" in note]


def test_gpus_without_client_limits_are_reported() -> None:
    notes = converge_unit(UNIT, host_of("P100", "V100"), MPS).notes
    assert notes[1:] == (
        "GPU(s) 0 are older than Volta, so MPS serves at most 16 clients on each and enforces no limits.",
    )


# -- readiness


NO_DAEMON = Fault("get_default_active", rc=1, text="Cannot find MPS control daemon process\n", after=1)


def test_a_slow_daemon_is_waited_for() -> None:
    host = two()
    host.machine.faults.append(copy.copy(NO_DAEMON))
    host.machine.faults[0].times = 5
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert outcome.conditions == ()
    assert lines(outcome)[-1] == "Start bcd-mps.service"
    assert 0 < host.now <= 30


@pytest.mark.slow
def test_an_unresponsive_daemon_is_down_even_if_its_service_runs() -> None:
    host = two()
    host.machine.faults.append(copy.copy(NO_DAEMON))
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "progressing"
    assert reasons(outcome) == ["NotReady"]
    assert state(host) == "active"
    assert [(one.type, one.status, one.reason) for one in outcome.conditions] == [("MPSDown", "true", "NotRunning")]
    assert "does not respond (Cannot find MPS control daemon process)" in outcome.pending[0].message
    assert host.now <= 40  # bounded
    host.machine.faults.clear()
    assert second_pass_is_quiet(UNIT, host, MPS).state == "converged"


def test_a_service_that_systemd_is_starting_is_waited_for() -> None:
    host = shared()
    host.services.state["bcd-mps.service"] = "activating"
    outcome = converge_unit(UNIT, host, MPS)
    assert reasons(outcome) == ["NotReady"]
    assert outcome.steps == ()
    assert [one.message.partition(". ")[0] for one in outcome.conditions] == ["bcd-mps.service is activating"]


# -- behind mig-layout, in one pass


def both(host: GpuHost, layout: dict[str, Any], check: bool) -> tuple[Outcome, Outcome]:
    """Run both units in one pass, with one host and one state file."""
    seen = PredictedHost(host) if check else host
    records = StateFiles(seen)
    first = converge(Goal(MIG_LAYOUT, layout), seen, records)
    return first, converge(Goal(UNIT, MPS), seen, records)


def test_gpus_without_mig_are_shared_in_the_same_pass_and_in_check_mode() -> None:
    layout = {"gpus": [{"select": {"model": "*H100*"}, "layout": "all-1g.10gb"}]}
    planned = both(host_of("H100-80GB", "L40S"), layout, check=True)[1]
    host = host_of("H100-80GB", "L40S")
    mig, real = both(host, layout, check=False)
    assert mig.state == "converged"
    assert real.state == "converged"
    assert daemon(host)["visible"] == uuids(host)[1:]
    assert lines(planned) == lines(real)
    assert planned.notes == real.notes


def test_a_layout_on_every_gpu_refuses_mps_in_the_same_pass_and_in_check_mode() -> None:
    layout = {"layout": "all-1g.10gb"}
    for check in (True, False):
        host = host_of("H100-80GB", "H100-80GB")
        outcome = both(host, layout, check)[1]
        assert outcome.failure is not None
        assert outcome.failure.reason == "Refused"
        assert state(host) == "inactive"


def test_a_layout_on_every_gpu_waits_until_the_daemon_is_removed() -> None:
    layout = {"layout": "7g.80gb"}
    host = host_of("H100-80GB", "H100-80GB")
    assert converge_unit(UNIT, host, MPS).state == "converged"
    for card in host.machine.cards:
        card.processes.append(Process(4242, "nvidia-cuda-mps-server"))
    for _each in range(2):
        mig, refused = both(host, layout, check=False)
        assert reasons(mig) == ["Busy"]
        assert "process 4242 (nvidia-cuda-mps-server)" in mig.pending[0].message
        assert refused.failure is not None
        assert refused.failure.reason == "Refused"
        assert state(host) == "active"
        assert len(host.machine.mps) == 1
    assert converge_unit(UNIT, host, {"mode": "timeslice"}).state == "converged"
    assert host.machine.mps == {}
    for card in host.machine.cards:
        card.processes.clear()  # its server ends with it
    assert both(host, layout, check=False)[0].state == "converged"
    assert [host.machine.instances(gpu) for gpu in (0, 1)] == [["7g.80gb"]] * 2


def test_check_mode_reports_unknown_after_mig_is_disabled() -> None:
    def with_mig() -> GpuHost:
        host = host_of("H100-80GB", "H100-80GB")
        for card in host.machine.cards:
            card.mig = card.mig_pending = True
        return host

    planned = both(with_mig(), {"layout": "off"}, check=True)[1]
    assert planned.failure is None
    assert [line.action.partition(" after ")[0] for line in planned.steps] == ["bcd-mps.service: known"]
    host = with_mig()
    real = both(host, {"layout": "off"}, check=False)[1]
    assert real.state == "converged"
    assert daemon(host)["visible"] == uuids(host)


def test_a_gpu_moves_from_mps_to_mig_in_one_pass_as_check_mode_predicts() -> None:
    def both_shared() -> GpuHost:
        host = host_of("H100-80GB", "L40S")
        assert converge_unit(UNIT, host, MPS).state == "converged"
        return host

    layout = {"gpus": [{"select": {"index": 0}, "layout": "all-1g.10gb"}]}
    planned = both(both_shared(), layout, check=True)[1]
    assert [line.action.partition(" after ")[0] for line in planned.steps] == ["bcd-mps.service: known"]
    host = both_shared()
    real = both(host, layout, check=False)[1]
    assert real.state == "converged"
    assert daemon(host)["visible"] == uuids(host)[1:]
    assert modes(host) == ["DEFAULT", "EXCLUSIVE_PROCESS"]
    assert not [line for line in lines(real) if "compute mode" in line]  # MIG took it back


# -- one dead GPU


def test_a_dead_gpu_fails_alone_and_the_others_are_shared() -> None:
    host = two()
    host.machine.cards[0].dead = "fields"
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.failure is not None
    assert outcome.state == "progressing"
    assert outcome.failure.retryable is True
    assert "GPU is lost" in outcome.failure.message
    assert daemon(host)["visible"] == uuids(host)[1:]


@pytest.mark.parametrize("dead", ["fields", "handle"])
@pytest.mark.parametrize("held", [True, False])
def test_a_gpu_that_dies_under_the_daemon_does_not_disturb_the_others(dead: str, held: bool) -> None:
    host = shared()
    if held:
        hold(host, "alloc_1", f"{uuids(host)[1]}/s3")
    lost, text = uuids(host)[0], host.text(FILE)
    host.machine.cards[0].dead = dead
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.failure is not None
    assert outcome.state == "progressing"
    assert outcome.changed is False
    assert outcome.failure.retryable is True
    assert "GPU is lost" in outcome.failure.message
    assert reasons(outcome) == ["NotReady"]
    assert host.calls == []
    assert host.text(FILE) == text
    assert outcome.pending[0].message == (
        f"gpu-sharing: No response from {lost}. bcd-mps.service was not restarted and keeps serving the other GPUs. "
        "Reset or replace each failed GPU, or reboot the node."
    )
    planned = converge_unit(UNIT, host, MPS, check=True)
    assert planned.changed is False
    assert planned.pending == outcome.pending
    host.machine.cards[0].dead = ""
    assert converge_unit(UNIT, host, MPS).state == "converged"
    assert host.calls == []


@pytest.mark.parametrize("dead", ["fields", "handle"])
def test_other_drift_beside_a_dead_gpu_is_corrected_on_the_live_gpus(dead: str) -> None:
    host = shared()
    host.machine.cards[0].dead = dead
    outcome = converge_unit(UNIT, host, {"mode": "mps", "replicas": 4})
    assert reasons(outcome) == []
    assert daemon(host)["visible"] == uuids(host)[1:]
    assert daemon(host)["percentage"] == "25.0"
    host = shared()
    host.machine.cards[0].dead = dead
    host.services.crash("bcd-mps.service")
    assert reasons(converge_unit(UNIT, host, MPS)) == []
    assert daemon(host)["visible"] == uuids(host)[1:]


def test_limits_and_modes_are_maintained_beside_a_dead_gpu() -> None:
    host = shared()
    host.machine.cards[0].dead = "fields"
    host.machine.cards[1].compute_mode = "DEFAULT"
    daemon(host)["limits"]["1"] = "1M"
    outcome = converge_unit(UNIT, host, MPS)
    assert lines(outcome) == [
        f"Probe {uuids(host)[0]}",
        "Set the compute mode of GPU 1 to EXCLUSIVE_PROCESS",
        "Send set_default_device_pinned_mem_limit 1 5758M to the MPS daemon",
    ]
    assert daemon(host)["limits"] == {"0": "5758M", "1": "5758M"}
    assert host.machine.cards[1].compute_mode == "EXCLUSIVE_PROCESS"


def test_a_removed_gpu_is_no_longer_served() -> None:
    host = shared()
    gone = host.machine.cards.pop(0).uuid
    outcome = converge_unit(UNIT, host, MPS)
    assert outcome.state == "converged"
    assert gone not in daemon(host)["visible"]
    assert reasons(outcome) == []


def test_replacing_an_unmanaged_service_is_reported() -> None:
    host = two()
    host.put(FILE, "[Service]\nExecStart=/usr/bin/nvidia-cuda-mps-control -f\n")
    assert lines(converge_unit(UNIT, host, MPS))[0] == f"Update {FILE} (replaces a service that is not managed by bcd)"
    host.put(FILE, f"{host.text(FILE)}# mine\n")
    assert lines(converge_unit(UNIT, host, MPS))[0] == f"Update {FILE} (content, mode or owner differs)"


# -- rivals


def test_another_mps_daemon_is_reported() -> None:
    host = shared()
    for pid, unit, pipe in ((812, "nvidia-mps.service", ""), (900, "bcd-mps.service", PIPE), (901, "", "/tmp/mine")):
        host.put(f"/proc/{pid}/comm", "nvidia-cuda-mps\n")
        host.put(f"/proc/{pid}/cmdline", "/usr/bin/nvidia-cuda-mps-control\0-d\0")
        host.put(f"/proc/{pid}/cgroup", f"0::/system.slice/{unit}\n" if unit else "0::/user.slice/session-2.scope\n")
        host.put(f"/proc/{pid}/environ", f"HOME=/root\0{f'CUDA_MPS_PIPE_DIRECTORY={pipe}' if pipe else ''}\0")
    host.put("/proc/902/comm", "nvidia-cuda-mps\n")
    host.put("/proc/902/cmdline", "nvidia-cuda-mps-server\0")
    notes = converge_unit(UNIT, host, MPS).notes
    assert [note.partition(",")[0] for note in notes] == [
        "nvidia-mps.service runs another MPS daemon (PID 812",
        "Process 901 runs another MPS daemon (PID 901",
    ]
    assert ["/tmp/nvidia-mps)" in notes[0], "/tmp/mine)" in notes[1]] == [True, True]


# -- time slices, and removal


@pytest.mark.parametrize("settings", [TIMESLICE, None])
def test_the_service_is_stopped_and_the_compute_modes_are_reset(settings: dict[str, Any] | None) -> None:
    host = shared()
    outcome = converge_unit(UNIT, host, settings)
    assert outcome.state == "converged"
    assert outcome.conditions == ()
    assert state(host) == "inactive"
    assert host.text(FILE) is None
    assert LINK not in host.links
    assert modes(host) == ["DEFAULT", "DEFAULT"]
    assert lines(outcome) == [
        "Stop bcd-mps.service",
        "Disable bcd-mps.service",
        f"Remove {FILE}",
        "Reload systemd's unit files (daemon-reload)",
    ]
    second_pass_is_quiet(UNIT, host, settings)


@pytest.mark.parametrize(("settings", "state"), [(TIMESLICE, "progressing"), (None, "converged")])
def test_without_a_managed_service_nothing_is_changed(settings: dict[str, Any] | None, state: str) -> None:
    host = two()
    host.machine.cards[0].compute_mode = "EXCLUSIVE_PROCESS"  # an operator's own
    outcome = converge_unit(UNIT, host, settings)
    assert outcome.state == state
    assert outcome.steps == ()
    assert len(host.asked) == (1 if settings else 0)  # the compute modes
    assert modes(host)[0] == "EXCLUSIVE_PROCESS"


@pytest.mark.parametrize("settings", [TIMESLICE, None])
def test_an_unmanaged_service_stays(settings: dict[str, Any] | None) -> None:
    host = two()
    host.put(FILE, "[Service]\nExecStart=/usr/bin/nvidia-cuda-mps-control -f\n")
    outcome = converge_unit(UNIT, host, settings)
    assert outcome.state == "converged"
    assert outcome.steps == ()
    assert "is not managed by bcd and was left in place" in outcome.notes[0]


def test_modes_left_by_an_incomplete_stop_are_reset() -> None:
    host = shared()
    host.machine.faults.append(Fault("-c DEFAULT", rc=127, text="", times=2))
    outcome = converge_unit(UNIT, host, TIMESLICE)
    assert outcome.state == "converged"
    assert modes(host) == ["DEFAULT", "DEFAULT"]
    assert host.text(FILE) is None
    assert lines(outcome)[:3] == [
        "Stop bcd-mps.service",
        "Set the compute mode of GPU 0 to DEFAULT",
        "Set the compute mode of GPU 1 to DEFAULT",
    ]


def test_the_service_can_be_removed_when_its_programs_are_gone() -> None:
    host = shared()
    for name in ("nvidia-cuda-mps-control", "nvidia-smi"):
        del host.programs[name]
    outcome = converge_unit(UNIT, host, None)
    assert outcome.state == "converged"
    assert outcome.failure is None
    assert state(host) == "inactive"
    assert host.text(FILE) is None


# -- what every unit promises


def crashed() -> GpuHost:
    """A service that died without setting the modes back."""
    host = shared()
    host.services.crash("bcd-mps.service")
    for card in host.machine.cards:
        card.compute_mode = "EXCLUSIVE_PROCESS"
    return host


def drifted() -> GpuHost:
    host = shared()
    daemon(host).update(percentage="50.0", limits={})
    host.machine.cards[0].compute_mode = "DEFAULT"
    host.put(LINK, "")
    del host.files[LINK]
    return host


CHANGES: list[tuple[Any, dict[str, Any] | None]] = [
    (two, MPS),
    (shared, {"mode": "mps", "replicas": 4}),
    (shared, TIMESLICE),
    (shared, None),
    (crashed, MPS),
    (crashed, TIMESLICE),
    (crashed, None),
    (drifted, MPS),
]


@pytest.mark.parametrize(("machine", "settings"), CHANGES)
def test_check_mode_predicts_the_steps(machine: Any, settings: dict[str, Any] | None) -> None:
    real = check_is_truthful(UNIT, machine, settings)
    assert real.state == "converged"
    assert not [line for line in converge_unit(UNIT, machine(), settings, check=True).steps if line.later]


@pytest.mark.slow
@pytest.mark.parametrize(("machine", "settings"), CHANGES)
def test_a_pass_killed_anywhere_is_finished_by_the_next(machine: Any, settings: dict[str, Any] | None) -> None:
    def shown(host: Any) -> object:
        loaded = host.services.loaded.get("bcd-mps.service")
        return host.text(FILE), LINK in host.links, state(host), modes(host), daemon(host), loaded

    assert a_kill_loses_nothing(UNIT, machine, settings, shown) >= 1
