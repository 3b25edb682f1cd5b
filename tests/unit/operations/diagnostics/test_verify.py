# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Verification of simulated GPUs: which devices are tested, the checks of the host, and the verdict."""

from __future__ import annotations

import json
import os
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lock
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.nvlink import Links, parse_links
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify import run
from tests.gpu import cuda
from tests.gpu.fake import gpu_host
from tests.gpu.model import Fault, Machine
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.gpu.test_gpu_hosts import H100, HALVES, MIG, MPS, SHARING, converge

STATE, BUS, SPEC = "/var/lib/bcd-hostconfig", "/sys/bus/pci/devices", "/etc/cdi/nvidia.json"


@pytest.fixture
def host():
    made = gpu_host(Machine.from_products([H100, H100]))
    made.programs["dcgmi"] = lambda _host, _argv: Answer(*cuda.dcgmi(made.machine))
    return made


def verify(host, check_mode=False, **options):
    return run.verify(host, run.Options(**options), check_mode)


def statuses(result):
    return [device["status"] for device in result["devices"]]


def check(result, name):
    [found] = [entry for entry in result["checks"] if entry["check"] == name]
    return found["status"], found["message"]


def exercised(host):
    tested = [argv[1].partition("=")[2] for argv in host.asked if cuda.is_cuda_test(argv)]
    return sorted(
        tested, key=lambda uuid: [card.uuid for card in host.machine.cards].index(uuid) if "GPU" in uuid else 0
    )


def put(host, path, document):
    host.files[path] = File(json.dumps(document))


def hold(host, atom):
    put(host, f"{STATE}/holds/job.json", {"devices": [atom]})


def add_pci_device(host, address, driver, device_class="0x030200"):
    for name, text in {"vendor": "0x10de", "class": device_class, "device": "0x2330"}.items():
        host.files[f"{BUS}/{address}/{name}"] = File(f"{text}\n")
    host.links[f"{BUS}/{address}/driver"] = f"../../../bus/pci/drivers/{driver}"


def test_healthy_gpus_pass_and_only_the_record_changes(host):
    result = verify(host, expected_gpus=2)
    assert result["state"] == "passed"
    assert result["summary"] == "2 of 2 device(s) passed."
    assert host.calls == [f"write {STATE}/health.json"]
    assert result["counts"] == {"expected": 2, "pci": 2, "withheld": 0, "nvidia_smi": 2, "cuda": 2, "not_tested": 0}
    assert exercised(host) == [card.uuid for card in host.machine.cards]


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("100", "does not find the device"),
        ("802", "Fabric Manager"),
        ("803", "reboot the node"),
        ("46", "needs a reset"),
        ("2", "no free memory"),
        ("hang", "within 60 seconds"),
        ("crash", "crashed in cuMemcpyHtoD_v2"),
        ("corrupt", "differs"),
    ],
)
def test_one_failed_gpu_fails_the_host_and_the_other_is_still_tested(host, fault, cause):
    host.machine.cards[0].cuda = fault
    result = verify(host)
    assert result["state"] == "failed"
    assert statuses(result) == ["failed", "passed"]
    assert cause in result["summary"]
    assert result["devices"][0]["cuda_error"] == (int(fault) if fault.isdecimal() else None)


USES = {
    "hold": hold,
    "slot": lambda host, uuid: hold(host, f"{uuid}/s1"),
    "release": lambda host, uuid: put(
        host, f"{STATE}/releasing.json", {"version": 1, "releases": {"job": {"devices": [uuid]}}}
    ),
    "machine": lambda host, uuid: put(
        host, f"{STATE}/passthrough.json", {"version": 1, "gpus": {uuid: {"instance": "vm1", "started": 0}}}
    ),
    "process": lambda host, _uuid: host.machine.occupy(0),
}


@pytest.mark.parametrize("use", USES)
def test_a_gpu_in_use_is_not_tested_and_not_stressed(host, use):
    first, second = (card.uuid for card in host.machine.cards)
    USES[use](host, first)
    result = verify(host, dcgm_level=1)
    assert result["state"] == "partial"
    assert statuses(result) == ["not_tested", "passed"]
    assert exercised(host) == [second]
    assert check(result, "dcgm")[0] == "passed"

    host.asked.clear()
    status, message = check(verify(host, dcgm_level=2), "dcgm")
    assert status == "failed"
    assert message.startswith("Refusing")
    assert "dcgmi" not in [argv[0] for argv in host.asked]


def test_an_unreadable_hold_leaves_nothing_to_test(host):
    host.files[f"{STATE}/holds/job.json"] = File("{")
    result = verify(host)
    assert result["state"] == "untested"
    assert exercised(host) == []
    assert result["summary"].startswith("No GPU could be tested.")


@pytest.mark.parametrize("mode", ["EXCLUSIVE_PROCESS", "PROHIBITED"])
def test_a_gpu_that_admits_no_other_process_is_not_tested(host, mode):
    host.machine.cards[0].compute_mode, host.machine.cards[0].cuda = mode, "46"
    result = verify(host)
    assert result["state"] == "partial"
    assert statuses(result) == ["not_tested", "passed"]


def test_mps_gpus_are_tested_through_the_daemon_unless_it_has_clients(host):
    converge(SHARING, host, MPS)
    host.machine.occupy(0, name="nvidia-cuda-mps-server")
    assert verify(host)["state"] == "passed"
    host.machine.occupy(0, pid=77)
    assert verify(host)["state"] == "untested"


@pytest.mark.parametrize("use", ["id", "uuid", "process"])
def test_free_mig_devices_are_tested_beside_a_used_one(host, use):
    converge(MIG, host, HALVES)
    devices = verify(host)["devices"]
    assert exercised(host) == [device["uuid"] for device in devices]
    assert [device["uuid"][:4] for device in devices] == ["MIG-"] * 4
    if use == "process":
        host.machine.occupy(0, gi=min(gi.id for gi in host.machine.cards[0].instances))
    else:
        hold(host, devices[0][use])
    assert statuses(verify(host)) == ["not_tested", "passed", "passed", "passed"]


def test_a_process_in_an_unknown_mig_device_excludes_its_whole_gpu(host):
    converge(MIG, host, HALVES)
    host.machine.occupy(0)
    assert statuses(verify(host)) == ["not_tested", "not_tested", "passed", "passed"]


def test_a_hung_gpu_gets_no_second_test(host):
    converge(MIG, host, HALVES)
    host.machine.cards[0].cuda = "hang"
    assert statuses(verify(host)) == ["failed", "not_tested", "passed", "passed"]


def test_mig_mode_without_devices_is_not_a_pass(host):
    for card in host.machine.cards:
        card.mig = card.mig_pending = True
    assert verify(host)["state"] == "untested"


@pytest.mark.parametrize("how", ["handle", "fields"])
def test_a_lost_gpu_fails(host, how):
    host.machine.cards[0].dead = how
    result = verify(host, dcgm_level=2)
    assert result["state"] == "failed"
    assert sorted(statuses(result)) == ["failed", "passed"]
    assert check(result, "dcgm")[0] == "not_tested"


@pytest.mark.parametrize("change", [{"loaded": None}, {"library": "580.95.05"}, {"faults": [Fault("", "hang")]}])
def test_a_driver_that_does_not_work_fails(host, change):
    vars(host.machine).update(change)
    result = verify(host)
    assert result["state"] == "failed"
    assert check(result, "driver")[0] == "failed"
    assert exercised(host) == []


def test_counts_are_compared(host):
    assert "Expected 3 GPU(s), but the PCI bus has 2" in verify(host, expected_gpus=3)["summary"]
    add_pci_device(host, "0000:f0:00.0", "vfio-pci")
    add_pci_device(host, "0000:f0:00.4", "nvidia")
    host.links[f"{BUS}/0000:f0:00.4/physfn"] = "../0000:f0:00.0"
    result = verify(host, expected_gpus=3)
    assert result["state"] == "partial"
    assert statuses(result) == ["passed", "passed", "not_tested"]
    add_pci_device(host, "0000:f1:00.0", "nouveau")
    assert "nvidia-smi lists 2. Missing: 0000:f1:00.0 (driver: nouveau)" in verify(host)["summary"]
    host.machine.cards[1].cuda = "100"
    assert "CUDA found 1 of the 2" in verify(host)["summary"]


def test_gpus_whose_users_cannot_be_read_fail_without_counting_as_lost_to_cuda(host):
    def denied(path):
        raise Unreadable(f"Cannot read {path}: Permission denied.", denied=True)

    host.files["/proc/1/comm"] = File("init\n")
    host.links_in = denied
    result = verify(host)
    assert statuses(result) == ["failed", "failed"]
    assert exercised(host) == []
    assert result["counts"]["not_tested"] == 2
    assert "Cannot read /proc/1/fd" in result["summary"]
    assert "CUDA found" not in result["summary"]


def test_hosts_without_gpus_for_the_driver():
    host = FakeHost()
    assert [verify(host)["state"], verify(host, expected_gpus=1)["state"]] == ["no_gpus", "failed"]
    add_pci_device(host, "0000:f0:00.0", "vfio-pci")
    assert verify(host)["state"] == "untested"
    assert host.asked == []
    assert verify(gpu_host(Machine.from_products([])))["state"] == "failed"


@pytest.mark.parametrize(("state", "status"), [("", "not_tested"), ("Completed", "passed"), ("In Progress", "failed")])
def test_fabric(host, state, status):
    host.machine.cards[0].fabric = state
    assert check(verify(host), "fabric")[0] == status
    assert check(verify(host, skip=("fabric",)), "fabric")[0] == "not_tested"


@pytest.mark.parametrize(
    ("links", "direct", "switched"),
    [
        (("", ""), "not_tested", "not_tested"),
        (("11", "11"), "passed", "passed"),
        (("11", "10"), "warning", "failed"),
        (("11", "00"), "warning", "failed"),
        (("11", ""), "passed", "failed"),
        (("00", "00"), "not_tested", "failed"),
    ],
)
def test_inactive_links_fail_only_behind_switches(host, links, direct, switched):
    host.machine.cards[0].nvlinks, host.machine.cards[1].nvlinks = links
    result = verify(host)
    assert result["state"] == "passed"
    assert check(result, "nvlink")[0] == direct
    add_pci_device(host, "0000:05:00.0", "nvidia-nvswitch", "0x068000")
    assert check(verify(host), "nvlink")[0] == switched
    converge(MIG, host, HALVES)
    assert check(verify(host), "nvlink")[0] == "not_tested"


def test_a_link_without_a_speed_is_inactive():
    text = (
        "GPU 0: NVIDIA H100 (UUID: GPU-1)\n\t Link 0: 26.562 GB/s\n\t Link 1: 0.000 GB/s\n"
        "NVML: Unable to retrieve NVLink speed for link 2: Unknown Error\n"
    )
    assert parse_links(text) == {"GPU-1": Links((0,), (1, 2))}


def spec(names, nodes=("/dev/nvidia0", "/dev/nvidia1")):
    devices = [{"name": name, "containerEdits": {"deviceNodes": [{"path": node}]}} for name, node in zip(names, nodes)]
    return {"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "devices": devices}


@pytest.mark.parametrize("mig", [False, True])
@pytest.mark.parametrize("strategy", ["uuid", "index", "type-index"])
def test_a_generated_cdi_spec_resolves(host, mig, strategy):
    if mig:
        converge(MIG, host, HALVES)
    generate = ("nvidia-ctk", "cdi", "generate", "--format=json", f"--device-name-strategy={strategy}")
    host.files[SPEC] = File(host.ask(generate).out)
    assert check(verify(host), "cdi") == ("passed", f"The CDI spec resolves {4 if mig else 2} device(s).")


@pytest.mark.parametrize(
    ("files", "problem"),
    [
        ({SPEC: spec(["0"])}, "No CDI spec has the device"),
        ({SPEC: spec(["0", "1"], ["/dev/nvidia0", "/dev/gone"])}, "/dev/gone, which does not exist"),
        ({SPEC: spec(["1", "0"])}, "instead of /dev/nvidia0"),
        ({SPEC: {"kind": "nvidia.com/gpu"}}, "is invalid"),
        ({SPEC: spec(["0", "1"]), "/etc/cdi/copy.json": spec(["0"])}, "Several specs"),
    ],
)
def test_a_cdi_spec_that_does_not_resolve_fails(host, files, problem):
    for path, document in files.items():
        put(host, path, document)
    status, message = check(verify(host), "cdi")
    assert status == "failed", message
    assert problem in message, message


def test_a_cdi_spec_is_required_only_if_the_toolkit_unit_writes_one(host):
    assert check(verify(host), "cdi")[0] == "not_tested"
    StateFiles(host).apply("container-toolkit", {"cdi": False})
    assert check(verify(host), "cdi")[0] == "not_tested"
    StateFiles(host).apply("container-toolkit", {})
    assert check(verify(host), "cdi")[0] == "failed"


@pytest.mark.parametrize("indent", [None, 2])
def test_a_yaml_spec_may_be_written_as_json(host, indent):
    host.put("/etc/cdi/nvidia.yaml", json.dumps(spec(["0", "1"]), indent=indent))
    assert check(verify(host), "cdi")[0] == "passed"


def report(*results, key="DCGM Diagnostic", **more):
    return json.dumps({key: {"test_categories": [{"tests": [{"name": "memory", "results": results, **more}]}]}})


PASS = {"entity_id": 0, "status": "Pass"}
FAIL = {"entity_group": "GPU", "entity_id": 1, "status": "Fail", "warnings": [{"warning": "ECC error"}]}
# As dcgmi's Diag.cpp writes them: a level 1 failure of version 3.3.9, and a warning of any version.
REMAP = {"gpu_id": 1, "status": "Fail", "warnings": [{"error_id": 80, "warnings": "Row remapping failed."}]}
NOT_PERSISTENT = {"entity_id": 0, "status": "Fail", "warnings": [{"error_id": 29, "warning": "Persistence is off."}]}
SPLIT = "GPU 0's MIG configuration is incompatible with the diagnostic because it prevents access to the entire GPU."


@pytest.mark.parametrize(
    ("answer", "status", "text"),
    [
        (Answer(0, report(PASS, {"status": "Skip"})), "passed", "1 passed, 1 skipped"),
        (Answer(226, report(PASS, FAIL)), "failed", "memory on GPU 1: ECC error."),
        (Answer(0, report(PASS, test_summary={"status": "Fail", "warnings": "No NVML"})), "failed", "No NVML"),
        (Answer(0, report({"gpu_id": "1", "status": "Warn"}, key="DCGM GPU Diagnostic")), "warning", "on GPU 1"),
        (Answer(205, report(PASS, REMAP, key="DCGM GPU Diagnostic")), "failed", "on GPU 1: Row remapping failed."),
        (Answer(226, report(PASS, NOT_PERSISTENT)), "warning", "Persistence is off."),
        (Answer(226, report(NOT_PERSISTENT, FAIL)), "failed", "ECC error."),
        (Answer(226, json.dumps({"DCGM Diagnostic": {"runtime_error": SPLIT}})), "not_tested", "MIG layout"),
        (Answer(0, report({"status": "Skip"})), "failed", "skipped every test"),
        (Answer(226, report(PASS)), "failed", "exit status 226"),
        (
            Answer(226, 'Error: no host\n{"DCGM Diagnostic": {"runtime_error": "Old driver"}}'),
            "failed",
            ": Old driver.",
        ),
        (Answer(0, report(None)), "failed", "did not complete"),
        (Answer(0, "{"), "failed", "did not complete"),
        (Answer(127, ""), "failed", "not installed"),
    ],
)
def test_dcgm_reports(host, answer, status, text):
    host.programs["dcgmi"] = lambda _host, _argv: answer
    actual, message = check(verify(host, dcgm_level=3), "dcgm")
    assert actual == status, message
    assert text in message, message
    assert ("dcgmi", "diag", "--run", "3", "--json") in host.asked


def test_check_mode_puts_no_load_on_the_gpus(host):
    assert check(verify(host, check_mode=True, dcgm_level=2), "dcgm")[0] == "not_tested"


@pytest.fixture
def module(host, monkeypatch):
    monkeypatch.setattr(run.machine, "open_machine", lambda: host)
    monkeypatch.setattr(run, "host_lock", lambda *_arguments: nullcontext())
    return lambda **params: run.verify_result(params, False)


def test_a_pass_waits_for_a_verification_and_fails_after_ten_minutes(host, monkeypatch, tmp_path):
    def verify_beside_a_pass(*arguments):
        refusal = r"\(gpu_verify, .* after 600 seconds"
        with pytest.raises(lock.LockHeld, match=refusal), lock.host_lock(other, "host_section"):
            pass
        return original(*arguments)

    original, other = run.verify, FakeHost()
    monkeypatch.setattr(run.machine, "open_machine", lambda: host)
    monkeypatch.setattr(run, "verify", verify_beside_a_pass)
    monkeypatch.setattr(lock.rootfs, "open_lock", lambda _path: os.open(tmp_path / "lock", os.O_RDWR | os.O_CREAT))
    assert run.verify_result({}, False)["state"] == "passed"
    assert other.now == pytest.approx(600, abs=1)


def test_fail_on_sets_the_threshold(host, module):
    def failing():
        return [level for level in ("partial", "untested", "failed", "never") if "msg" in module(fail_on=level)]

    assert failing() == []
    host.machine.occupy(0)
    assert failing() == ["partial"]
    host.machine.occupy(1, pid=77)
    assert failing() == ["partial", "untested"]
    host.files[f"{STATE}/passthrough.json"] = File("{")
    assert failing() == ["partial", "untested", "failed"]


def test_bad_requests_are_refused(host, module):
    assert module(timeout=0, fail_on="never")["msg"] == "Invalid timeout 0: use a number from 1 to 3600."
    assert module(expected_gpus=-1)["msg"].startswith("Invalid expected_gpus -1")
    host.uid = lambda: 1000
    assert "become: true" in module()["msg"]
    assert host.asked == []


@pytest.mark.parametrize(("summary", "status"), [(1, "passed"), (2, "failed"), (3, "warning")])
def test_a_joined_fabric_must_be_healthy(host, summary, status):
    host.machine.cards[0].fabric = "Completed"
    host.machine.cards[0].health["fabric"] = summary
    assert check(verify(host), "fabric")[0] == status
