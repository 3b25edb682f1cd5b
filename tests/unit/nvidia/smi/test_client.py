# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parsing nvidia-smi's output and errors for each driver generation."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, command_line, run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import (
    SEEN_AS_ROOT,
    BcdError,
    NotKnownYet,
    NotReady,
    StepFailed,
    Unreadable,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import fabric
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Gpu, ListedGpu, MigDevice, field_value
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi_lists
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi.client import (
    SHARED_FIELDS,
    SHARED_FIELDS_WITH_FABRIC,
    ComputeApp,
    query_line,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi.client import query as question
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi.errors import classify_error
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi.per_gpu import each_gpu
from tests import captures
from tests.captures import Command, session
from tests.unit.fakes.fake_host import FakeHost

A100 = ["smi450_a100_session", "smi460_a100_session", "smi470_a100_session", "smi535_a100_session"]
A100 += ["smi555_a100_session"]
VERSION = "/proc/driver/nvidia/version"
LOADED = "NVRM version: NVIDIA UNIX x86_64 Kernel Module  550.127.05  Tue Oct  8 16:30:26 UTC 2024\n"
OLDER = "NVRM version: NVIDIA UNIX x86_64 Kernel Module  470.256.02  Thu May  2 14:37:44 UTC 2024\n"
FOUR = ("index", "uuid", "pci.bus_id", "name")
NAMED = (*FOUR, "count")


def gpus(host: Host) -> tuple[Gpu, ...]:
    """Return the GPUs, including unresponsive ones."""
    return tuple(gpu for gpu, _row in each_gpu(host, NAMED))


def host_answering(*answers: Answer) -> FakeHost:
    """Return a host whose nvidia-smi gives these answers in order, and then repeats the last."""
    left = list(answers)
    return FakeHost(programs={"nvidia-smi": lambda _host, _argv: left.pop(0) if len(left) > 1 else left[0]})


def of_fields(answer: Answer, argv: tuple[str, ...]) -> Answer:
    """Reduce an answer with the columns of NAMED to the queried fields."""
    rows = [dict(zip(NAMED, line.split(", "))) for line in answer.out.splitlines()]
    if not all(len(row) == len(NAMED) for row in rows):
        return answer
    asked = argv[1].partition("=")[2].split(",")
    return answer._replace(out="".join(", ".join(row.get(name, "[N/A]") for name in asked) + "\n" for row in rows))


def host_listing(answer: Answer) -> FakeHost:
    """Return a host whose nvidia-smi lists these GPUs for any queried fields."""
    return FakeHost(programs={"nvidia-smi": lambda _host, argv: of_fields(answer, argv)})


def failing(name: str, fail: str) -> Command:
    return next(one for one in session(name) if one.fail == fail)


# -- -L

DEVICES = {
    **{
        name: [
            MigDevice(profile, at, f"MIG-GPU-12345678-1234-1234-1234-123456780000/{gi}/0")
            for at, (profile, gi) in enumerate((("3g.20gb", 2), ("2g.10gb", 3), ("1g.5gb", 9)))
        ]
        for name in A100[:2]
    },
    **{
        name: [
            MigDevice("3g.20gb", 0, "MIG-015ae6c0-ee76-5fb6-a3b3-bead83281fd9"),
            MigDevice("2g.10gb", 1, "MIG-fd3d054b-5775-57fb-afc3-e43d1843ca34"),
            MigDevice("1g.5gb", 2, "MIG-2e58f15d-fd76-5ea7-9b1b-b46e7f2baadd"),
        ]
        for name in A100[2:]
    },
}


@pytest.mark.parametrize("name", A100)
def test_the_listing_of_every_generation_is_parsed(name: str) -> None:
    whole, parted = [one for one in session(name) if one.line == "nvidia-smi -L" and not one.fail]
    gpus = tuple(
        ListedGpu(at, "NVIDIA A100-SXM4-40GB", f"GPU-12345678-1234-1234-1234-12345678000{at}") for at in range(8)
    )
    assert smi_lists.parse_list(smi_lists.listing(host_answering(whole.answer))) == gpus
    mine = gpus[0]._replace(devices=tuple(DEVICES[name]))
    assert smi_lists.parse_list(smi_lists.listing(host_answering(parted.answer))) == (mine, *gpus[1:])


def test_the_listing_of_other_machines_is_parsed() -> None:
    h100 = session("smi550_mig_disabled_states")[0]
    assert [gpu.name for gpu in smi_lists.parse_list(h100.text)] == ["NVIDIA H100 80GB HBM3"] * 8
    balanced, shared = [one for one in session("smi550_mig_instances_and_errors") if one.line == "nvidia-smi -L"]
    assert [device.profile for device in smi_lists.parse_list(balanced.text)[0].devices] == [
        "3g.40gb",
        "2g.20gb",
        "1g.10gb",
        "1g.10gb",
    ]
    assert smi_lists.parse_list(shared.text)[0].devices[2] == MigDevice(
        "2c.7g.80gb", 2, "MIG-1925cca8-156d-510a-b21f-9658902bf23f"
    )
    assert smi_lists.parse_list(session("real_mig_session_a30_535")[-1].text) == (
        ListedGpu(
            0,
            "NVIDIA A30",
            "GPU-00000000-0000-0000-0000-000000000001",
            (
                MigDevice("2g.12gb", 0, "MIG-00000000-0000-5000-8000-000000000001"),
                MigDevice("1g.6gb", 1, "MIG-00000000-0000-5000-8000-000000000002"),
                MigDevice("1g.6gb", 2, "MIG-00000000-0000-5000-8000-000000000003"),
            ),
        ),
    )


@pytest.mark.parametrize(
    "line",
    [
        "GPU 1: NVIDIA A30 (UUID: GPU-2)",  # a gap
        "  MIG 1g.6gb      Device  0: (UUID: MIG-1)",  # of no GPU
        "GPU 0: NVIDIA A30",
        "Unable to determine the device handle for GPU0: 0000:04:00.0: Unknown Error",
    ],
)
def test_an_unexpected_listing_line_is_reported(line: str) -> None:
    with pytest.raises(StepFailed) as fault:
        smi_lists.parse_list(line + "\n")
    assert " ".join(line.split()) in fault.value.message


# -- --query-gpu

FIELDS = (
    "index,uuid,name,mig.mode.current,mig.mode.pending,power.limit,power.min_limit,power.max_limit,"
    "power.default_limit,ecc.mode.current,ecc.mode.pending,driver_version,pci.bus_id,memory.total,compute_mode"
)
ROW = {
    "index": "0",
    "uuid": "GPU-01000100-0000-0000-0000-000000000000",
    "name": "NVIDIA H100 80GB HBM3",
    "mig.mode.current": "Disabled",
    "mig.mode.pending": "Disabled",
    "power.limit": "700.00",
    "power.min_limit": "200.00",
    "power.max_limit": "700.00",
    "power.default_limit": "700.00",
    "ecc.mode.current": "Enabled",
    "ecc.mode.pending": "Enabled",
    "driver_version": "550.163.01",
    "pci.bus_id": "00000000:1A:00.0",
    "memory.total": "81920",
    "compute_mode": "Default",
}
LIMIT = "nvmlDeviceGetPowerManagementLimit"
# What was made to fail, and the fields that then have no value.
FAILED = {
    "nomig": {"mig.mode.current": "[N/A]", "mig.mode.pending": "[N/A]"},
    f"{LIMIT}Constraints=3,{LIMIT}=3,nvmlDeviceGetPowerManagementDefaultLimit=3,nvmlDeviceGetEccMode=3": {
        "power.limit": "[Unknown Error]",
        **dict.fromkeys(("power.min_limit", "power.max_limit", "power.default_limit"), "[N/A]"),
        **dict.fromkeys(("ecc.mode.current", "ecc.mode.pending"), "[N/A]"),
    },
    f"{LIMIT}=999": {"power.limit": "[Unknown Error]"},
    f"{LIMIT}=15": {"power.limit": "[GPU is lost]"},
    f"{LIMIT}=16": {"power.limit": "[GPU requires reset]"},
    f"{LIMIT}=4": {"power.limit": "[Insufficient Permissions]"},
    f"{LIMIT}=29": {"power.limit": "[Resource not in correct state to perform requested operation]"},
    f"{LIMIT}=26": {"power.limit": "[Requested functionality has been deprecated]"},
    "nvmlDeviceGetComputeMode=999": {"compute_mode": "[Unknown Error]"},
    "nvmlDeviceGetEccMode=15": {"ecc.mode.current": "[GPU is lost]", "ecc.mode.pending": "[GPU is lost]"},
}


def test_rows_are_parsed_by_field() -> None:
    (recorded,) = [
        one for one in session("smi550_query_gpu") if one.line.startswith("nvidia-smi -i 0,1") and "nounits" in one.line
    ]
    second = {"index": "1", "uuid": "GPU-01000100-0000-0000-0000-000000000001", "pci.bus_id": "00000000:1B:00.0"}
    host = host_answering(recorded.answer)
    assert smi_lists.query_gpus(host, tuple(FIELDS.split(","))) == (ROW, {**ROW, **second})
    assert host.asked == [("nvidia-smi", f"--query-gpu={FIELDS}", "--format=csv,noheader,nounits")]


@pytest.mark.parametrize("fail", FAILED)
def test_a_placeholder_value_keeps_its_text_and_affects_no_other_field(fail: str) -> None:
    (recorded,) = [one for one in session("smi550_query_gpu") if one.fail == fail and "nounits" in one.line]
    (row,) = smi_lists.query_gpus(host_answering(recorded.answer), tuple(FIELDS.split(",")), ROW["uuid"])
    assert row == {**ROW, **FAILED[fail]}
    assert {field for field in row if field_value(row[field]) is None} == set(FAILED[fail])


@pytest.mark.parametrize("name", A100)
def test_a_gpu_without_mig_on_every_generation(name: str) -> None:
    recorded = failing(name, "nomig")
    assert smi_lists.query_gpus(host_answering(recorded.answer), ("index", "mig.mode.current"), "0") == (
        {"index": "0", "mig.mode.current": "[N/A]"},
    )


def test_the_pending_mode_is_parsed() -> None:
    recorded = next(one for one in session("smi550_mig_mode_changes") if "mig.mode.pending" in one.line)
    _header, row = recorded.text.splitlines()
    fields = ("pci.bus_id", "mig.mode.current", "mig.mode.pending")
    assert smi_lists.parse_csv(row, fields) == (dict(zip(fields, ("00000000:1A:00.0", "Disabled", "Enabled"))),)


def test_field_aliases_and_the_count_are_parsed() -> None:
    recorded = next(one for one in session("smi550_query_gpu") if "gpu_uuid,gpu_name" in one.line)
    (row,) = smi_lists.query_gpus(host_answering(recorded.answer), ("gpu_uuid", "gpu_name", "gpu_bus_id", "count"), "0")
    assert list(row.values()) == [ROW["uuid"], ROW["name"], ROW["pci.bus_id"], "8"]


@pytest.mark.parametrize("name", ["derived_query_rows.csv"])
def test_rows_of_many_kinds_of_hardware_are_parsed(name: str) -> None:
    rows = smi_lists.parse_csv(captures.raw(name), tuple(FIELDS.split(",")))
    limits = {row["name"]: (row["power.min_limit"], row["power.max_limit"]) for row in rows}
    assert limits["NVIDIA GB300"] == ("200.00", "1400.00")
    assert {row["name"] for row in rows if field_value(row["mig.mode.current"]) is None} == {"NVIDIA L40S", "Tesla T4"}
    assert [row["pci.bus_id"] for row in rows if row["name"] == "NVIDIA GB300"][-1] == "00000019:06:00.0"


def test_a_host_without_gpus_has_no_rows() -> None:
    for name in [*A100, "smi550_query_gpu"]:
        recorded = next(one for one in session(name) if one.fail == "nogpu" and "--query-gpu=index" in one.line)
        assert recorded.rc == 6
        assert smi_lists.query_gpus(host_answering(recorded.answer), ("index",)) == ()
        assert gpus(host_answering(recorded.answer)) == ()
        listed = next(one for one in session(name) if one.fail == "nogpu" and one.line.endswith("-L"))
        assert listed.rc == 0
        assert smi_lists.listing(host_answering(listed.answer)) == ""


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("0, GPU-1, 00000000:1A:00.0\n", r"'0, GPU-1, 00000000:1A:00\.0': expected 4 values"),
        ("0, GPU-1, , NVIDIA A30\n", "expected 4 values"),
        ("what is this\n", "'what is this'"),
        (
            "0, GPU-1, 00000000:1A:00.0, NVIDIA A30\n2, GPU-2, 00000000:1B:00.0, NVIDIA A30\n",
            "indexes with a gap: 0, 2",
        ),
        ("1, GPU-1, 00000000:1A:00.0, NVIDIA A30\n", "indexes with a gap: 1"),
        ("", "printed nothing"),
    ],
)
def test_invalid_rows_are_reported(text: str, words: str) -> None:
    with pytest.raises(StepFailed, match=words):
        smi_lists.query_gpus(host_answering(Answer(0, text)), FOUR)


# -- the one question of all units

ASKED = ("index", "uuid", "pci.bus_id", "name", "power.limit")  # as a unit asks
PLACE = ("index", "uuid", "fabric.state", "fabric.status")


def host_with_fields(*fields: str, version: str = "") -> FakeHost:
    """Return a host with one GPU, an nvidia-smi that supports these fields, and a driver version file."""

    def says(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        asked = argv[1].partition("=")[2].split(",")
        unknown = [field for field in asked if field not in fields]
        if unknown:
            return Answer(2, f'Field "{unknown[0]}" is not a valid field to query.\n\n')
        values = {"index": "0", "count": "1", "power.limit": "500.00", "fabric.state": "Completed"}
        return Answer(0, ", ".join(values.get(field, f"a {field}") for field in asked) + "\n")

    return FakeHost({VERSION: version} if version else {}, {"nvidia-smi": says})


def queried_fields(host: FakeHost) -> list[str]:
    """Return the field list of each query."""
    return [argv[1].partition("=")[2] for argv in host.asked]


def test_units_share_one_query_and_get_their_own_fields() -> None:
    host = host_with_fields(*SHARED_FIELDS_WITH_FABRIC, version=LOADED)
    assert smi_lists.query_shared(host, ASKED) == smi_lists.query_gpus(host_with_fields(*ASKED), ASKED)
    assert [row["fabric.state"] for row in smi_lists.query_shared(host, PLACE)] == ["Completed"]
    assert smi_lists.query_shared(host, ("index", "compute_mode"), "0") == (
        {"index": "0", "compute_mode": "a compute_mode"},
    )
    assert queried_fields(host) == [",".join(SHARED_FIELDS_WITH_FABRIC)] * 3
    assert host.asked[-1][-2:] == ("-i", "0")


def test_the_shared_query_outlasts_the_deprecated_driver_version() -> None:
    host = host_with_fields(*{*SHARED_FIELDS_WITH_FABRIC} - {"driver_version"}, version=LOADED)
    assert smi_lists.query_shared(host, smi_lists.LAYOUT_FIELDS)
    assert len(host.asked) == 1


def test_the_shared_query_has_no_volatile_field() -> None:
    volatile = ("draw", "utilization", "temperature", "used", "free", "clocks", "pstate", "fan", "reserved", "average")
    assert [field for field in SHARED_FIELDS_WITH_FABRIC if any(word in field for word in volatile)] == []


@pytest.mark.parametrize(
    ("version", "together"), [(OLDER, SHARED_FIELDS), (LOADED, SHARED_FIELDS_WITH_FABRIC), ("", SHARED_FIELDS)]
)
def test_fabric_fields_are_queried_on_branches_that_have_them(version: str, together: tuple[str, ...]) -> None:
    host = host_with_fields(*SHARED_FIELDS_WITH_FABRIC, version=version)
    smi_lists.query_shared(host, ASKED)
    assert queried_fields(host) == [",".join(together)]


@pytest.mark.parametrize("fields", [ASKED, ("index", "uuid", "memory.total")])
def test_an_unsupported_field_does_not_affect_other_units(fields: tuple[str, ...]) -> None:
    known = host_with_fields(*SHARED_FIELDS, version=LOADED)
    assert len(smi_lists.query_shared(known, fields)) == 1
    assert queried_fields(known) == [",".join(SHARED_FIELDS_WITH_FABRIC), ",".join(SHARED_FIELDS)]
    poor = host_with_fields(*fields, version=LOADED)
    assert smi_lists.query_shared(poor, fields) == smi_lists.query_gpus(host_with_fields(*fields), fields)
    assert queried_fields(poor) == [",".join(SHARED_FIELDS_WITH_FABRIC), ",".join(SHARED_FIELDS), ",".join(fields)]
    with pytest.raises(StepFailed, match=r'Field "power\.limit" is not a valid field to query'):
        smi_lists.query_shared(host_with_fields("index", version=LOADED), ("index", "power.limit"))


def test_a_planned_effect_on_a_units_query_is_not_bypassed() -> None:
    host = host_with_fields(*SHARED_FIELDS_WITH_FABRIC, version=LOADED)
    seen = PredictedHost(host)
    others = ("index", "memory.total")
    after = Effect("program", query_line(ASKED), "the limit is set")
    seen.apply(run(("nvidia-smi", "-pl", "400"), "set it", effects=(after,)))
    with pytest.raises(NotKnownYet, match="the limit is set"):
        smi_lists.query_shared(seen, ASKED)
    assert len(smi_lists.query_shared(seen, others)) == 1
    said = Effect("answers", command_line(question(ASKED)), "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 400.00\n")
    seen.apply(run(("nvidia-smi", "-pl", "400"), "set it", effects=(said,)))
    assert [row["power.limit"] for row in smi_lists.query_shared(seen, ASKED)] == ["400.00"]
    seen.apply(run(("apt-get", "install"), "bring it", effects=(Effect("program", "nvidia-smi", "it is installed"),)))
    with pytest.raises(NotKnownYet, match="it is installed"):
        smi_lists.query_shared(seen, others)


def test_a_message_shortens_a_long_query_to_its_first_fields() -> None:
    host = host_answering(Answer(255, "Unknown Error\n"))
    with pytest.raises(StepFailed) as fault:
        smi_lists.query_shared(host, ASKED)
    assert "nvidia-smi --query-gpu=index,uuid,pci.bus_id,name,count" in fault.value.message
    assert "mig.mode.pending" not in fault.value.message
    assert len(fault.value.message) < 250


def test_a_gpu_missing_from_the_count_is_detected() -> None:
    with pytest.raises(StepFailed, match="counts 8 GPUs but lists 1"):
        smi_lists.query_gpus(host_answering(Answer(0, "0, 8\n")), ("index", "count"))


def test_a_queried_gpu_missing_from_the_output_is_an_error() -> None:
    recorded = next(
        one for one in session("smi550_mig_disabled_states") if "GPU-deadbeef-0000-0000-0000-000000000000" in one.line
    )
    with pytest.raises(StepFailed, match="lists 0 GPUs for -i GPU-deadbeef"):
        smi_lists.query_gpus(host_answering(recorded.answer), ("index",), "GPU-deadbeef-0000-0000-0000-000000000000")


def test_gpus_are_listed() -> None:
    text = "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 2\n1, GPU-2, 00000000:65:00.0, NVIDIA L40S, 2\n"
    assert gpus(host_listing(Answer(0, text))) == (
        Gpu(0, "GPU-1", "00000000:17:00.0", "NVIDIA A30"),
        Gpu(1, "GPU-2", "00000000:65:00.0", "NVIDIA L40S"),
    )


LOST = "Unable to determine the device handle for GPU1: 0000:65:00.0: Unknown Error\n"


@pytest.mark.parametrize(
    "answer",
    [
        Answer(255, LOST),  # nothing but this
        Answer(0, "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 3\n2, GPU-3, 00000000:CA:00.0, NVIDIA A30, 3\n", LOST),
        Answer(0, "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 3\n2, GPU-3, 00000000:CA:00.0, NVIDIA A30, 3\n"),
    ],
)
def test_a_gpu_that_fell_off_its_bus_is_listed_among_the_others(answer: Answer) -> None:
    """Older drivers print only the error. Current ones list the other GPUs and may exit with 0."""
    rows = {
        "00000000:17:00.0": Answer(0, "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 3\n"),
        "00000000:65:00.0": Answer(255, LOST),
        "00000000:CA:00.0": Answer(0, "2, GPU-3, 00000000:CA:00.0, NVIDIA A30, 3\n"),
    }
    host = FakeHost(programs={"nvidia-smi": lambda _host, argv: of_fields(rows.get(argv[-1], answer), argv)})
    for at, address in enumerate(("0000:17:00.0", "0000:65:00.0", "0000:ca:00.0"), 1):
        host.put(
            f"/proc/driver/nvidia/gpus/{address}/information",
            f"Model: \t\t NVIDIA A30\nIRQ:   \t\t 45\nGPU UUID: \t GPU-{at}\nDevice Minor: \t {at}\n",
        )
    assert gpus(host) == (
        Gpu(0, "GPU-1", "00000000:17:00.0", "NVIDIA A30", beside_lost_gpu=True),
        Gpu(1, "GPU-2", "00000000:65:00.0", "NVIDIA A30", beside_lost_gpu=True),
        Gpu(2, "GPU-3", "00000000:CA:00.0", "NVIDIA A30", beside_lost_gpu=True),
    )


def test_uninitialized_gpus_are_distinguished_by_address() -> None:
    rows = {"00000000:17:00.0": Answer(0, "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 1\n")}
    lost = Answer(255, LOST)
    host = FakeHost(programs={"nvidia-smi": lambda _host, argv: of_fields(rows.get(argv[-1], lost), argv)})
    unknown = "GPU-????????-????-????-????-????????????"
    for address, uuid in (("0000:17:00.0", "GPU-1"), ("0000:65:00.0", unknown), ("0000:ca:00.0", unknown)):
        text = f"Model: \t\t NVIDIA A30\nGPU UUID: \t {uuid}\nDevice Minor: \t 0\n"
        host.put(f"/proc/driver/nvidia/gpus/{address}/information", text)
    assert [gpu.uuid for gpu in gpus(host)] == ["GPU-1", "00000000:65:00.0", "00000000:CA:00.0"]


def test_a_dead_gpu_beside_an_empty_listing_is_an_error() -> None:
    for status in (0, 6):
        host = host_answering(Answer(status, "No devices were found\n", LOST))
        for look in (gpus, smi_lists.listing, smi_lists.compute_apps):
            with pytest.raises(StepFailed, match="Unable to determine the device handle"):
                look(host)


def test_an_unidentified_gpu_is_known_by_its_address() -> None:
    """Selectors match its UUID and name from /proc. Without those, the address keeps two such GPUs distinct."""
    rows = (
        "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 3\n"
        "1, [Unknown Error], 00000000:65:00.0, [Unknown Error], 3\n"
        "2, [Unknown Error], 00000000:CA:00.0, NVIDIA A30, 3\n"
    )
    host = host_listing(Answer(0, rows))
    told = "Model: \t\t NVIDIA L40S\nGPU UUID: \t GPU-2\nDevice Minor: \t 1\n"
    host.put("/proc/driver/nvidia/gpus/0000:65:00.0/information", told)
    found = each_gpu(host, NAMED)
    assert [gpu for gpu, _row in found] == [
        Gpu(0, "GPU-1", "00000000:17:00.0", "NVIDIA A30", beside_lost_gpu=True),
        Gpu(1, "GPU-2", "00000000:65:00.0", "NVIDIA L40S", beside_lost_gpu=True),
        Gpu(2, "00000000:CA:00.0", "00000000:CA:00.0", "", beside_lost_gpu=True),
    ]
    assert found[0][1]["name"] == "NVIDIA A30"
    for _gpu, row in found[1:]:
        with pytest.raises(StepFailed, match=r"reports \[Unknown Error\] as the uuid of GPU"):
            row["name"]
    assert gpus(host) == tuple(gpu for gpu, _row in found)


def test_a_single_unnamed_gpu_fails_alone() -> None:
    """Each GPU is queried separately, because one of them spoils the combined query."""
    rows = {
        "00000000:17:00.0": Answer(0, "0, GPU-1, 00000000:17:00.0, NVIDIA A30, 2\n"),
        "00000000:65:00.0": Answer(0, "[GPU is lost], [GPU is lost], 00000000:65:00.0, [GPU is lost], 2\n"),
    }
    lost = Answer(255, LOST)
    host = FakeHost(programs={"nvidia-smi": lambda _host, argv: of_fields(rows.get(argv[-1], lost), argv)})
    for at, address in enumerate(("0000:17:00.0", "0000:65:00.0"), 1):
        text = f"Model: \t\t NVIDIA A30\nGPU UUID: \t GPU-{at}\nDevice Minor: \t {at}\n"
        host.put(f"/proc/driver/nvidia/gpus/{address}/information", text)
    first, second = each_gpu(host, NAMED)
    assert first[1]["uuid"] == "GPU-1"
    assert second[0].uuid == "GPU-2"
    with pytest.raises(StepFailed, match="GPU is lost"):
        second[1]["uuid"]


# -- --query-compute-apps


def test_compute_processes_name_the_parent_gpu() -> None:
    recorded = session("smi470_compute_apps_mig")[1]
    rows = smi_lists.parse_csv(recorded.text, ("gpu_uuid", "pid", "used_memory"))
    first, second = (f"GPU-01000100-0000-0000-0000-00000000000{at}" for at in (0, 1))
    assert [(row["gpu_uuid"], row["pid"]) for row in rows] == [(first, "4242"), (first, "4243"), (second, "5151")]


def test_compute_processes_are_parsed() -> None:
    text = "GPU-1, 4242, /usr/bin/python3, with, commas\nGPU-1, 4243, [Insufficient Permissions]\n"
    host = host_answering(Answer(0, text))
    assert smi_lists.compute_apps(host) == (
        ComputeApp("GPU-1", 4242, "/usr/bin/python3, with, commas"),
        ComputeApp("GPU-1", 4243, "[Insufficient Permissions]"),
    )
    smi_lists.compute_apps(host, "GPU-1")
    query = ("nvidia-smi", "--query-compute-apps=gpu_uuid,pid,process_name", "--format=csv,noheader")
    assert host.asked == [query, (*query, "-i", "GPU-1")]


def test_an_idle_machine_and_one_without_a_gpu_have_no_compute_process() -> None:
    for idle in (session("smi470_compute_apps_mig")[2], session("smi550_query_gpu")[17]):
        assert "--query-compute-apps" in idle.line
        assert idle.text == ""
        assert smi_lists.compute_apps(host_answering(idle.answer)) == ()
    assert smi_lists.compute_apps(host_answering(Answer(6, "No devices were found\n"))) == ()


@pytest.mark.parametrize("text", ["GPU-1, 4242\n", "GPU-1, x, python3\n", "python3\n"])
def test_an_invalid_process_id_is_named_in_the_error(text: str) -> None:
    with pytest.raises(StepFailed):
        smi_lists.compute_apps(host_answering(Answer(0, text)))


# -- the fabric


def test_the_fabric_state_is_read_from_each_gpu() -> None:
    text = (
        "0, GPU-1, Completed, Success\n1, GPU-2, In Progress, N/A\n2, GPU-3, [N/A], [N/A]\n"
        "3, GPU-4, [Insufficient Permissions], [GPU is lost]\n"
    )
    assert [tuple(one) for one in fabric.fabric_states(host_answering(Answer(0, text)))] == [
        ("GPU-1", "Completed", "Success"),
        ("GPU-2", "In Progress", None),
        ("GPU-3", None, None),
        ("GPU-4", "[Insufficient Permissions]", "[GPU is lost]"),
    ]


def test_a_driver_without_the_field_gets_the_full_query() -> None:
    document = captures.raw("real_smi_qx_a100_570.148.08.xml")
    unknown = Answer(2, 'Field "fabric.state" is not a valid field to query.\n\n')
    host = host_answering(unknown, Answer(0, document))
    uuid = "GPU-0a100000-0000-4000-8000-000000000001"
    assert [tuple(one) for one in fabric.fabric_states(host)] == [(uuid, None, None)]
    assert host.asked[-1] == ("nvidia-smi", "-q", "-x")
    joined = document.replace(
        "<state>N/A</state>\n\t\t\t<status>N/A<", "<state>Completed</state>\n\t\t\t<status>Success<"
    )
    assert [tuple(one) for one in fabric.parse_fabric(joined)] == [(uuid, "Completed", "Success")]
    assert fabric.fabric_states(host_answering(unknown, Answer(6, "No devices were found\n"))) == ()


def test_a_truncated_or_incomplete_document_is_an_error() -> None:
    document = captures.raw("real_smi_qx_a100_570.148.08.xml")
    lines = document.splitlines(keepends=True)
    for cut in range(3, len(lines) - 1, 7):
        with pytest.raises(StepFailed, match="invalid XML"):
            fabric.parse_fabric("".join(lines[:cut]))
    with pytest.raises(StepFailed, match="counts 2 GPUs but lists 1"):
        fabric.parse_fabric(document.replace("<attached_gpus>1<", "<attached_gpus>2<"))
    with pytest.raises(StepFailed, match="without a UUID"):
        fabric.parse_fabric(document.replace("uuid>", "name>"))


# -- no answer


def error_of(command: Command, host: FakeHost | None = None) -> Exception | None:
    return classify_error(host or FakeHost(), command.answer, command.argv[1:])


@pytest.mark.parametrize(
    ("fail", "words"),
    [
        ("init=9", "The NVIDIA kernel module is not loaded"),
        ("init=12", "libnvidia-ml.so is not installed yet"),
    ],
)
def test_missing_driver_parts_are_waited_for(fail: str, words: str) -> None:
    fault = error_of(failing("smi550_query_gpu", fail))
    assert isinstance(fault, NotReady)
    assert words in fault.message


def test_nvidia_smi_that_is_not_installed_is_waited_for() -> None:
    for ask in (gpus, smi_lists.listing, smi_lists.compute_apps):
        with pytest.raises(NotReady, match="nvidia-smi is not installed yet"):
            ask(FakeHost())


@pytest.mark.parametrize("name", [*A100, "smi550_query_gpu"])
def test_a_library_and_driver_version_mismatch_is_reported(name: str) -> None:
    host = FakeHost({VERSION: LOADED})
    recorded = failing(name, "init=18")
    assert recorded.rc == (255 if name in A100[:3] else 18)
    fault = error_of(recorded, host)
    assert isinstance(fault, NotReady)  # the driver on the disk waits for the reboot, and what stands on it with it
    assert "The loaded NVIDIA driver (550.127.05)" in fault.message
    assert ("libnvidia-ml (550.163" in fault.message) == (name not in A100[:3])  # before R535 it does not say
    assert fault.message.endswith(", reboot the node.")


def test_the_library_file_gives_the_full_version() -> None:
    folder = "/usr/lib/x86_64-linux-gnu"
    host = FakeHost(
        {VERSION: LOADED, f"{folder}/libnvidia-ml.so.550.163.01": ""},
        links={f"{folder}/libnvidia-ml.so.1": "libnvidia-ml.so.550.163.01"},
    )
    fault = error_of(failing("smi450_a100_session", "init=18"), host)
    assert isinstance(fault, NotReady)
    assert "(550.127.05) does not match libnvidia-ml (550.163.01)" in fault.message
    assert "reboot the node" in fault.message


def test_an_nvidia_smi_and_library_version_mismatch_is_reported() -> None:
    said = (
        "Mismatch in versions between nvidia-smi and NVML.\nAre you sure you are using nvidia-smi provided with it?\n"
    )
    fault = classify_error(FakeHost(), Answer(255, said), ("-L",))
    assert isinstance(fault, StepFailed)
    assert "Install both from the same driver" in fault.message


def test_a_permission_error_is_reported() -> None:
    recorded = failing("smi550_query_gpu", "init=4")
    fault = error_of(recorded)
    assert isinstance(fault, Unreadable)
    assert fault.denied is False
    assert "Run it as root" in fault.message
    host = host_answering(recorded.answer)
    host.user = 1000
    with pytest.raises(Unreadable) as denied:
        gpus(host)
    assert denied.value.denied
    with pytest.raises(NotKnownYet, match=SEEN_AS_ROOT):  # check mode by another account
        gpus(PredictedHost(host))


@pytest.mark.parametrize(
    ("fail", "words", "then"),
    [
        ("init=8", "exited with 8: 'Failed to initialize NVML: Insufficient External Power'", ""),
        ("init=10", "exited with 255: 'Failed to initialize NVML: Timeout'", ""),
        ("init=15", "exited with 15: 'Failed to initialize NVML: GPU is lost'", "reset the GPU or reboot the node"),
        ("init=17", "exited with 17: 'Failed to initialize NVML: GPU access blocked by the operating", "policy"),
        ("init=999", "exited with 255: 'Failed to initialize NVML: Unknown Error'", ""),
    ],
)
def test_other_errors_quote_the_output(fail: str, words: str, then: str) -> None:
    fault = error_of(failing("smi550_query_gpu", fail))
    assert isinstance(fault, StepFailed)
    assert not isinstance(fault, Unreadable)
    assert fault.message.startswith("nvidia-smi -L ")
    assert words in fault.message
    assert then in fault.message


def test_a_hang_times_out_with_an_error() -> None:
    def hang(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        raise StepFailed(f"{' '.join(argv)} did not end within 60 seconds: see what it waits for")

    with pytest.raises(StepFailed, match="did not end within 60 seconds"):
        gpus(FakeHost(programs={"nvidia-smi": hang}))


def test_every_query_has_a_timeout() -> None:
    seen = []

    class Clocked(FakeHost):
        def ask(self, argv: tuple[str, ...], timeout: float = 0.0, stdin: str = "") -> Answer:
            seen.append(timeout)
            return super().ask(argv, timeout, stdin)

    host = Clocked(programs={"nvidia-smi": lambda _host, _argv: Answer(6, "No devices were found\n")})
    gpus(host)
    smi_lists.listing(host)
    smi_lists.compute_apps(host)
    assert seen == [60.0, 60.0, 60.0]


CHANGES = ("-mig", "-pl", "-e", "-c", "-pm", "--gpu-reset", "-r", "-cgi", "-cci", "-dgi", "-dci")


@pytest.mark.parametrize("name", captures.names("smi") + captures.names("real"))
def test_every_recorded_output_parses_or_raises_its_error(name: str) -> None:
    """A failure is never parsed as output. A change is verified by read-back, not by its exit status."""
    for recorded in session(name):
        fault = error_of(recorded)
        assert (fault is not None) == (recorded.rc not in (0, None)), recorded.line
        if isinstance(fault, BcdError) and not isinstance(fault, NotReady) and recorded.rc not in (18, 139):
            said = " ".join(recorded.text.split("\n")[0].split())
            assert said in fault.message.replace("\\", "") or recorded.fail == "init=18", recorded.line
            assert isinstance(fault, Unreadable) == ("Insufficient Permissions" in recorded.text), recorded.line
        if fault is None and not set(CHANGES) & set(recorded.argv):
            assert {"-L", "mig", "nvlink"} & set(recorded.argv) or "--query" in recorded.line, (
                f"{recorded.line} is read by no one"
            )


def test_rows_with_an_error_on_stderr_are_not_accepted() -> None:
    rows = "0, GPU-5f1c2a90-0000-4000-8000-000000000001, 00000000:04:00.0, NVIDIA H100 80GB HBM3\n"
    assert len(smi_lists.query_gpus(host_answering(Answer(0, rows)), FOUR)) == 1
    assert len(smi_lists.query_gpus(host_answering(Answer(0, rows, "a warning of no fault\n")), FOUR)) == 1
    with pytest.raises(StepFailed, match="Unable to determine the device handle"):
        smi_lists.query_gpus(host_answering(Answer(0, rows, LOST)), FOUR)


def test_an_empty_listing_is_accepted_only_with_a_known_exit_status() -> None:
    said = "No devices were found\n"
    assert [smi_lists.query_gpus(host_answering(Answer(rc, said)), FOUR) for rc in (0, 6)] == [(), ()]
    with pytest.raises(StepFailed):
        smi_lists.query_gpus(host_answering(Answer(255, said)), FOUR)
