# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The gpu-settings unit on fake GPUs, with recorded nvidia-smi output."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet, Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings import (
    settings as gpu_settings_settings,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.unit import UNIT
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.gpu_cards import HANG, LIE, Cards, card, uuid
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)

T4 = {"name": "Tesla T4", "power_limit": "70.00", "power_min_limit": "60.00", "power_max_limit": "70.00"}
NO_DRIVER = (
    "NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver. Make sure that the latest NVIDIA "
    "driver is installed and running.\n\n"
)


def host_of(*cards: dict[str, str]) -> tuple[FakeHost, Cards]:
    gpus = Cards(*cards)
    files = {
        f"/proc/driver/nvidia/gpus/{values['pci.bus_id'][4:].lower()}/information": (
            f"Model: \t\t {values['name']}\nIRQ:   \t\t 42\nGPU UUID: \t {values['uuid']}\nBus Type: \t PCIe\n"
            f"Bus Location: \t {values['pci.bus_id'][4:].lower()}\nGPU Excluded:\t No\n"
        )
        for values in cards
    }
    return FakeHost(files, {"nvidia-smi": gpus}), gpus


def two() -> FakeHost:
    return host_of(card(0), card(1))[0]


def values(gpus: Cards, field: str) -> list[str]:
    return [one[field] for one in gpus.cards]


# -- settings


def test_no_setting_runs_no_program() -> None:
    host, _gpus = host_of(card(0))
    nothing: tuple[dict[str, Any] | None, ...] = ({}, None, {"gpus": []})
    for settings in nothing:
        outcome = converge_unit(UNIT, host, settings)
        assert outcome.state == "converged"
        assert outcome.steps == ()
        assert host.asked == []


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"powerLimitWatts": True}, "powerLimitWatts must be an integer, not true or false"),
        ({"powerLimitWatts": 300.5}, "must be an integer"),
        ({"powerLimitWatts": 0}, "powerLimitWatts is 0"),
        ({"powerLimitWatts": 10**400}, "powerLimitWatts is more than 100000"),
        ({"ecc": "on"}, "ecc must be true or false, not a string"),
        ({"power": 3}, "Unknown key 'power'"),
        ({"gpus": {}}, "gpus must be a list, not a mapping"),
        ({"gpus": [{"ecc": True}]}, "gpus[0] has no select"),
        ({"gpus": [{"select": {"index": 0}}]}, "gpus[0] sets neither"),
        ({"gpus": [{"select": {"index": 0, "model": "*"}, "ecc": True}]}, "exactly one of"),
        (
            {"gpus": [{"select": {"index": 0}, "ecc": True}, {"select": {"index": 1}, "powerLimitWatts": -5}]},
            "gpus[1].",
        ),
        ({"gpus": [{"select": {"index": 0}, "watts": 5}]}, "gpus[0].watts"),
    ],
)
def test_settings_are_strict(settings: dict[str, Any], said: str) -> None:
    with pytest.raises(Refused, match="gpu-settings: ") as refused:
        gpu_settings_settings.check(settings)
    assert said in refused.value.message


# -- power


def test_every_gpu_gets_the_limit_and_a_second_pass_changes_nothing() -> None:
    host, gpus = host_of(card(0), card(1))
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500})
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert values(gpus, "power.limit") == ["500.00", "500.00"]
    assert host.calls[1:] == [f"nvidia-smi -i {uuid(0)} -pl 500", f"nvidia-smi -i {uuid(1)} -pl 500"]
    assert {line.disruption for line in outcome.steps} == {"none"}
    second_pass_is_quiet(UNIT, host, {"powerLimitWatts": 500})


@pytest.mark.parametrize(("shown", "sets"), [("400.00", 0), ("400.99", 0), ("399.01", 0), ("401.00", 1), ("399.00", 1)])
def test_a_limit_that_differs_by_a_watt_or_more_is_set(shown: str, sets: int) -> None:
    host, _gpus = host_of(card(0, power_limit=shown))
    assert len(converge_unit(UNIT, host, {"powerLimitWatts": 400}).steps) == sets


def test_the_driver_forgets_the_limit_and_the_next_pass_sets_it_again() -> None:
    host, gpus = host_of(card(0))
    converge_unit(UNIT, host, {"powerLimitWatts": 500})
    gpus.cards[0]["power.limit"] = "700.00"
    again = converge_unit(UNIT, host, {"powerLimitWatts": 500})
    assert again.state == "converged"
    assert again.changed is True
    assert values(gpus, "power.limit") == ["500.00"]


def test_a_limit_out_of_range_is_refused_and_nothing_is_written_on_any_gpu() -> None:
    host, gpus = host_of(card(0), card(1, **T4))
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 400, "ecc": False})
    assert outcome.failure is not None
    assert outcome.state == "failed"
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    assert outcome.failure.message.startswith("gpu-settings: GPU 1 takes 60 to 70 W, not 400")
    assert host.calls == []
    assert values(gpus, "power.limit") == ["700.00", "70.00"]


@pytest.mark.parametrize(("watts", "fits"), [(199, False), (200, True), (700, True), (701, False)])
def test_the_range_is_inclusive(watts: int, fits: bool) -> None:
    host, _gpus = host_of(card(0))
    assert (converge_unit(UNIT, host, {"powerLimitWatts": watts}).state == "converged") is fits


def test_a_gpu_without_power_management_is_skipped_with_a_note() -> None:
    bare = {"power_limit": "[N/A]", "power_min_limit": "[N/A]", "power_max_limit": "[N/A]"}
    for limit in ("[N/A]", "[Not Supported]", "[Unknown Error]"):
        host, gpus = host_of(card(0), card(1, **{**bare, "power_limit": limit}))
        outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500})
        assert outcome.state == "converged"
        assert values(gpus, "power.limit") == ["500.00", limit]
        assert outcome.notes[0] == "Skipped the power limit of GPU 1: it has no power management."


def test_a_per_gpu_limit_is_refused_without_power_management() -> None:
    bare = {"power_limit": "[Unknown Error]", "power_min_limit": "[N/A]", "power_max_limit": "[N/A]"}
    host, _gpus = host_of(card(0), card(1, **bare))
    outcome = converge_unit(UNIT, host, {"gpus": [{"select": {"index": 1}, "powerLimitWatts": 300}]})
    assert outcome.failure
    assert outcome.failure.reason == "Refused"
    assert "GPU 1 (NVIDIA H100 80GB HBM3) has no power management" in outcome.failure.message
    assert host.calls == []


def test_an_unknown_range_is_left_to_the_driver() -> None:
    host, gpus = host_of(card(0, power_min_limit="[N/A]", power_max_limit="[N/A]"))
    assert converge_unit(UNIT, host, {"powerLimitWatts": 500}).state == "converged"
    assert values(gpus, "power.limit") == ["500.00"]


def test_a_host_without_systemd_is_told_that_the_limit_does_not_last() -> None:
    assert converge_unit(UNIT, two(), {"powerLimitWatts": 700}).notes == (
        "systemd is not running, so bcd-power-limits.service was not installed. A boot resets the power limits.",
    )
    assert converge_unit(UNIT, two(), {"ecc": True}).notes == ()


# -- per-GPU values


def test_the_first_matching_selector_wins() -> None:
    host, gpus = host_of(card(0), card(1), card(2, **T4), card(3))
    settings = {
        "powerLimitWatts": 600,
        "gpus": [
            {"select": {"pci": "0000:1d:00.0"}, "ecc": False},
            {"select": {"model": "Tesla*"}, "powerLimitWatts": 65},
            {"select": {"uuid": uuid(1)}, "powerLimitWatts": 300},
            {"select": {"index": 1}, "powerLimitWatts": 200},
        ],
    }
    outcome = converge_unit(UNIT, host, settings)
    assert values(gpus, "power.limit") == ["600.00", "300.00", "65.00", "600.00"]
    assert values(gpus, "ecc.mode.pending") == ["Enabled", "Enabled", "Enabled", "Disabled"]
    assert [wait.reason for wait in outcome.pending] == ["NotReady", "RebootRequired"]  # for the hidden entry, and ECC


def test_a_selector_without_a_gpu_is_terminal_once_nvidia_smi_answers() -> None:
    host, gpus = host_of(card(0))
    settings = {"powerLimitWatts": 500, "gpus": [{"select": {"index": 4}, "ecc": True}]}
    outcome = converge_unit(UNIT, host, settings)
    assert outcome.failure
    assert outcome.failure.reason == "Refused"
    assert "gpus[0].select (index 4) matches no GPU. This host's GPUs have the indexes 0." in outcome.failure.message
    assert host.calls == []
    gpus.faults["nvidia-smi"] = Answer(9, NO_DRIVER)
    assert [wait.reason for wait in converge_unit(UNIT, host, settings).pending] == ["NotReady"]


# -- ECC


def test_ecc_is_set_for_the_next_reset_and_waits_for_it() -> None:
    host, gpus = host_of(card(0), card(1), card(2, ecc_mode_current="Disabled", ecc_mode_pending="Disabled"))
    outcome = converge_unit(UNIT, host, {"ecc": False})
    assert host.calls[1:3] == [f"nvidia-smi -i {uuid(0)} -e 0", f"nvidia-smi -i {uuid(1)} -e 0"]
    assert outcome.state == "progressing"
    assert outcome.changed is True
    assert [(wait.reason, wait.message) for wait in outcome.pending] == [
        (
            "RebootRequired",
            "gpu-settings: the ECC mode of GPU(s) 0, 1 changes at their next reset: reboot the node.",
        )
    ]
    again = second_pass_is_quiet(UNIT, host, {"ecc": False})
    assert again.pending == outcome.pending
    for one in gpus.cards:
        one["ecc.mode.current"] = one["ecc.mode.pending"]
    host.reboot()
    assert converge_unit(UNIT, host, {"ecc": False}).state == "converged"


def test_a_pending_mode_set_by_others_is_reverted_without_a_reboot() -> None:
    host, gpus = host_of(card(0, ecc_mode_pending="Disabled"))
    outcome = converge_unit(UNIT, host, {"ecc": True})
    assert outcome.state == "converged"
    assert outcome.pending == ()
    assert values(gpus, "ecc.mode.pending") == ["Enabled"]


def test_a_gpu_without_ecc_is_skipped_unless_it_is_selected() -> None:
    bare = {"ecc_mode_current": "[N/A]", "ecc_mode_pending": "[N/A]"}
    host, _gpus = host_of(card(0), card(1, **bare))
    outcome = converge_unit(UNIT, host, {"ecc": True})
    assert outcome.state == "converged"
    assert outcome.notes == ("Skipped the ECC mode of GPU 1: it does not support ECC.",)
    refused = converge_unit(UNIT, host, {"gpus": [{"select": {"index": 1}, "ecc": True}]})
    assert refused.failure
    assert refused.failure.reason == "Refused"
    assert converge_unit(UNIT, host, {"gpus": [{"select": {"index": 1}, "ecc": False}]}).state == "converged"


# -- one dead GPU


@pytest.mark.parametrize(
    "text",
    [
        "[GPU is lost]",
        "[GPU requires reset]",
        "[Unknown Error]",
        "[Insufficient Permissions]",
        "[Resource not in correct state to perform requested operation]",
        "[Requested functionality has been deprecated]",
        "nan",
        "inf",
        "-400.00",
        "400.00 W",
        "",
    ],
)
def test_a_gpu_with_an_error_value_fails_alone(text: str) -> None:
    host, gpus = host_of(card(0, power_limit=text), card(1))
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500})
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert text in outcome.failure.message
    assert uuid(0) in outcome.failure.message
    assert outcome.state == "progressing"
    assert values(gpus, "power.limit") == [text, "500.00"]
    host, gpus = host_of(card(0, ecc_mode_current=text, ecc_mode_pending=text), card(1))
    outcome = converge_unit(UNIT, host, {"ecc": False})
    assert outcome.failure is not None
    assert text in outcome.failure.message
    assert values(gpus, "ecc.mode.pending") == [text, "Disabled"]
    assert [wait.message.split(":")[1] for wait in outcome.pending] == [
        " the ECC mode of GPU(s) 1 changes at their next reset"
    ]


def test_a_failed_query_is_repeated_for_each_gpu() -> None:
    host, gpus = host_of(card(0), card(1), card(2))
    lost = "Unable to determine the device handle for GPU1: 0000:1B:00.0: GPU is lost.  Reboot the system to recover\n"
    gpus.faults["--format=csv,noheader,nounits -i 00000000:1B:00.0"] = Answer(15, lost)
    whole = Answer(15, lost)
    host.programs["nvidia-smi"] = lambda seen, argv: whole if "-i" not in argv else gpus(seen, argv)
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500})
    assert values(gpus, "power.limit") == ["500.00", "700.00", "500.00"]
    assert outcome.failure is not None
    assert "GPU is lost" in outcome.failure.message
    assert outcome.state == "progressing"


def test_if_no_gpu_responds_the_nvidia_smi_error_is_reported() -> None:
    host, gpus = host_of(card(0), card(1))
    gpus.faults["nvidia-smi"] = Answer(15, "Failed to initialize NVML: GPU is lost\n")
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500})
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "GPU is lost" in outcome.failure.message


# -- faults of every call


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (Answer(127, "", "nvidia-smi: no such program"), "NotReady"),
        (Answer(9, NO_DRIVER), "NotReady"),
        (Answer(12, "NVIDIA-SMI couldn't find libnvidia-ml.so library in your system.\n"), "NotReady"),
        (Answer(6, "No devices were found\n"), "NotReady"),
        (Answer(0, "No devices found.\n"), "NotReady"),
        (Answer(0, ""), ""),
        (Answer(18, "Failed to initialize NVML: Driver/library version mismatch\nNVML library: 550.163\n"), "NotReady"),
        (Answer(255, "Failed to initialize NVML: Driver/library version mismatch\n"), "NotReady"),
        (Answer(4, "Failed to initialize NVML: Insufficient Permissions\n"), ""),
        (Answer(17, "Failed to initialize NVML: GPU access blocked by the operating system\n"), ""),
        (Answer(255, "Failed to initialize NVML: Unknown Error\n"), ""),
        (Answer(255, "Failed to initialize NVML: Timeout\n"), ""),
        (Answer(2, 'Field "power.limit" is not a valid field to query.\n\n'), ""),
        (Answer(0, "0, GPU-01000100-0000-0000-0000-000000000000, NVIDIA H100 80GB HBM3\n"), ""),
        (Answer(139, ""), ""),
        (HANG, ""),
    ],
)
def test_an_unresponsive_query_never_converges(answer: Any, reason: str) -> None:
    host, gpus = host_of(card(0))
    gpus.faults["nvidia-smi"] = answer
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500, "ecc": True})
    assert outcome.state == "progressing"
    assert [wait.reason for wait in outcome.pending] == ([reason] if reason else [])
    assert (outcome.failure is None) is bool(reason)
    gpus.faults.clear()
    assert converge_unit(UNIT, host, {"powerLimitWatts": 500, "ecc": True}).state == "converged"


UNSUPPORTED = (
    "Changing power management limit is not supported for GPU: 00000000:1A:00.0.\n"
    "Treating as warning and moving on.\nAll done.\n"
)
SETTERS = [
    ("-pl 500", LIE),
    ("-pl 500", HANG),
    ("-pl 500", Answer(0, UNSUPPORTED)),
    ("-pl 500", Answer(2, "Provided power limit 500.00 W is not a valid power limit which should be between ...\n")),
    ("-pl 500", Answer(4, "Failed to set power management limit for GPU 00000000:1A:00.0: Insufficient Permissions\n")),
    ("-pl 500", Answer(2, "Failed to set power management limit for GPU 00000000:1A:00.0: Invalid Argument\n")),
    ("-pl 500", Answer(15, "GPU is lost\n")),
    ("-e 0", LIE),
    ("-e 0", HANG),
    ("-e 0", Answer(4, "Unable to set ECC config for GPU 00000000:1A:00.0: Insufficient Permissions\n")),
    ("-e 0", Answer(0, "Unable to set ECC config for GPU 00000000:1A:00.0: Not Supported\nTreating as warning\n")),
    ("-e 0", Answer(0, "ECC features not supported for GPU 00000000:1A:00.0.\nTreating as warning and moving on.\n")),
]


@pytest.mark.parametrize(("words", "fault"), SETTERS)
def test_a_failed_or_ineffective_write_fails_its_gpu_until_the_next_pass(words: str, fault: Any) -> None:
    host, gpus = host_of(card(0), card(1))
    settings = {"powerLimitWatts": 500, "ecc": False}
    gpus.faults[f"-i {uuid(0)} {words}"] = fault
    outcome = converge_unit(UNIT, host, settings)
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert outcome.state == "progressing"
    other = gpus.cards[1]
    assert other["power.limit"] == "500.00"
    assert other["ecc.mode.pending"] == "Disabled"
    armed = ", ".join(one["index"] for one in gpus.cards if one["ecc.mode.pending"] == "Disabled")
    assert [f"the ECC mode of GPU(s) {armed} changes" in wait.message for wait in outcome.pending] == [True]
    gpus.faults.clear()
    again = converge_unit(UNIT, host, settings)
    assert again.failure is None
    assert [wait.reason for wait in again.pending] == ["RebootRequired"]
    assert values(gpus, "power.limit") == ["500.00"] * 2
    assert values(gpus, "ecc.mode.pending") == ["Disabled"] * 2


# -- what every unit promises


def test_check_mode_predicts_the_steps() -> None:
    real = check_is_truthful(UNIT, two, {"powerLimitWatts": 500, "ecc": False})
    assert len(real.steps) == 4
    planned = converge_unit(UNIT, two(), {"powerLimitWatts": 500, "ecc": False}, check=True)
    assert planned.pending == real.pending


def test_a_pass_killed_anywhere_is_finished_by_the_next() -> None:
    def shown(host: FakeHost) -> object:
        gpus = host.programs["nvidia-smi"]
        assert isinstance(gpus, Cards)
        return values(gpus, "power.limit"), values(gpus, "ecc.mode.pending")

    assert a_kill_loses_nothing(UNIT, two, {"powerLimitWatts": 500, "ecc": False}, shown) >= 4


def test_removal_undoes_nothing_and_reports_it() -> None:
    host, gpus = host_of(card(0))
    converge_unit(UNIT, host, {"powerLimitWatts": 500})
    asked = len(host.asked)
    outcome = converge_unit(UNIT, host, None)
    assert outcome.state == "converged"
    assert values(gpus, "power.limit") == ["500.00"]
    assert len(host.asked) == asked
    assert outcome.notes == ("Power limits stay in place until the driver is reloaded. ECC modes are unchanged.",)


def test_effects_name_the_query_of_the_probe() -> None:
    host, _gpus = host_of(card(0))
    predicted = PredictedHost(host)
    converge(Goal(UNIT, {"powerLimitWatts": 500}), predicted, StateFiles(predicted))
    (row,) = smi.query_shared(host, smi.SETTINGS_FIELDS)
    assert row["power.limit"] == "700.00"
    with pytest.raises(NotKnownYet, match="the power limit of GPU 0 is set"):
        smi.query_shared(predicted, smi.SETTINGS_FIELDS)
    others = ("index", "uuid", "pci.bus_id", "name", "power.limit")  # of a unit that does not care for our steps
    assert smi.query_shared(predicted, others) == smi.query_shared(host, others)


def test_an_index_selector_uses_the_printed_index() -> None:
    assert lines(converge_unit(UNIT, two(), {"gpus": [{"select": {"index": 1}, "powerLimitWatts": 250}]})) == [
        "Set the power limit of GPU 1 to 250 W (now: 700 W)"
    ]


def test_a_gpu_that_nvidia_smi_leaves_out_fails_and_the_others_are_set() -> None:
    """The GPU is bound but failed to initialize. nvidia-smi exits with 0 and lists the others."""
    host, _gpus = host_of(card(0))
    for pci, known in (("0000:1a:00.0", uuid(0)), ("0000:c1:00.0", "GPU-????????")):
        host.put(f"/proc/driver/nvidia/gpus/{pci}/information", f"Model: \t\t NVIDIA H100\nGPU UUID: \t {known}\n")
    outcome = converge_unit(UNIT, host, {"powerLimitWatts": 500})
    assert outcome.state == "progressing"
    assert outcome.failure is not None
    assert "00000000:C1:00.0" in outcome.failure.message
    assert "nvidia-smi does not list it" in outcome.failure.message
    host.put("/proc/driver/nvidia/gpus/0000:c1:00.0/information", "Model: \t\t NVIDIA H100\nGPU Excluded:\t Yes\n")
    assert converge_unit(UNIT, host, {"powerLimitWatts": 500}).state == "converged"
