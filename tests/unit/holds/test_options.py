# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ordinary spellings of an assignment give the same hold as its canonical form."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.options import normalize_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds
from tests.unit.entry.helper import helped
from tests.unit.fakes.hold_host import assign, hold_host, part, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS

UUID = "GPU-5f1c2a90-0000-4000-8000-00000000000a"


def run(**options):
    return holds.holds_result({**HOLDS_OPTIONS, **options}, False)


def job(*devices, name="job", **more):
    return {"allocation_id": name, "binding": "BINDING_HOLD", "devices": list(devices), **more}


def mig_host():
    host = hold_host()
    part(host, 1, "1g.10gb", "1g.10gb")
    return host


@pytest.fixture
def host(monkeypatch):
    return helped.stand_in(monkeypatch, mig_host())


def spellings(host):
    """Return, for each kind of name, the device as a user gives it and the atom that it stands for."""
    whole, parted = host.machine.cards
    gi, ci = parted.devices()[1]
    atom, mig = f"{parted.uuid}/gi{gi.id}/ci{ci.id}", parted.device_uuid(gi, ci, host.machine.branch)
    return {
        "atom without class": ({"id": atom}, atom),
        "slot without class": ({"id": f"{whole.uuid}/s3"}, f"{whole.uuid}/s3"),
        "MIG UUID": ({"id": mig}, atom),
        "MIG UUID with class": ({"id": mig.upper(), "deviceClass": "gpu.mig"}, atom),
        "upper case": ({"id": whole.uuid.upper()}, whole.uuid),
        "lower case": (whole.uuid.lower(), whole.uuid),
        "nvidia-smi's address": ({"id": whole.pci}, whole.uuid),
        "the kernel's address": ({"id": f"{parted.pci[4:].lower()}/gi{gi.id}/ci{ci.id}"}, atom),
    }


@pytest.mark.parametrize("kind", spellings(mig_host()))
def test_a_device_alias_gives_the_same_hold_as_its_atom(monkeypatch, kind):
    clean = helped.stand_in(monkeypatch, mig_host())
    device, atom = spellings(clean)[kind]
    expected = run(assignments=[assign("job", atom)])
    host = helped.stand_in(monkeypatch, mig_host())
    assert run(assignments=[job(device)]) == expected
    assert expected["cdi_devices"] == expected["holds"][0]["cdi_devices"] == [f"bcd.dev/gpu={atom.replace('/', '_')}"]
    for path in ("/etc/cdi/bcd-job.json", "/run/bcd/allocations/job.env", "/var/lib/bcd-hostconfig/holds/job.json"):
        assert clean.text(path)
        assert host.text(path) == clean.text(path)

    again = run(assignments=[job(device), job(device, name="rival")])
    assert again["kept"] == ["job"]
    assert again["notes"] == []
    [failure] = again["failures"]
    assert (failure["allocation_id"], failure["reason"]) == ("rival", "overlap")
    assert failure["message"].startswith(f"{atom} is assigned to job.\n")
    assert not run(assignments=[job(device)])["changed"]

    del host.programs["nvidia-smi"]
    blind = run(assignments=[job(device)])
    assert blind["kept"] == ["job"]
    assert blind["released"] == []
    assert blind["changed"] is False
    assert blind["notes"] == []


@pytest.mark.parametrize("name", [UUID.replace("GPU", "MIG"), "00000000:FE:00.0", "9"])
def test_an_unknown_name_or_index_is_a_missing_device(host, name):
    (failure,) = run(assignments=[job({"id": name})])["failures"]
    assert failure["reason"] == "device-missing"
    assert failure["message"].startswith(f"{name} not present")


def test_loose_options_become_the_canonical_ones():
    limits = {"cpus": "0-3, 8", "mems": 0, "cpuMillis": "500", "memoryBytes": "1.5G", "hugepages2Mi": None}
    loose = {"allocationId": 7, "binding": "BINDING_HOLD", "devices": UUID, "limits": limits, "env": "IDS=0,1"}
    instance = {"id": 12, "memoryBytes": "4Gi", "hugepages": "yes"}
    assert normalize_options({"assignments": loose, "generation": "3", "instances": instance, "acknowledge": "e"}) == {
        "assignments": [
            job(
                {"id": UUID},
                name="7",
                limits={
                    "cpus": "0-3,8",
                    "mems": "0",
                    "cpu_millis": 500,
                    "memory_bytes": 3 << 29,
                    "hugepages_2mi": None,
                },
                env=["IDS=0,1"],
            )
        ],
        "generation": 3,
        "instances": [{"id": "12", "memory_bytes": 4 << 30, "hugepages": True}],
        "acknowledge": ["e"],
    }


def test_released_option_spellings_keep_their_meaning():
    kept = job("id=GPU-a device_class=gpu", reservation_id=" r ", limits={"cpus": "0-3\n"}, env=["A= b "])
    assert normalize_options({"assignments": [kept]}) == {"assignments": [kept]}
    assert normalize_options({"assignments": [job(env="A=1,B=2")]})["assignments"][0]["env"] == ["A=1", "B=2"]


def test_devices_beside_a_signed_spec_keep_their_spelling():
    options = {"assignments": [job({"id": f"{UUID.upper()}/gi1/ci0"})], "signed_spec": {}}
    assert normalize_options(options) == options


@pytest.mark.parametrize(
    ("assignments", "cause"),
    [
        (None, "is null"),
        ("", "assignments"),
        ({}, "has no allocation_id"),
        ([None], "assignments[0]"),
        ([job(UUID, allocationId="other")], "two spellings of allocation_id"),
        ([job({"id": 1020.0})], "unquoted PCI address"),
        ([job(UUID, limits={"memory_bytes": "lots"})], "memory_bytes"),
    ],
)
def test_a_mistyped_option_is_refused_and_releases_nothing(host, assignments, cause):
    run(assignments=[job(uuids(host)[0])])
    host.calls.clear()
    result = run(assignments=assignments)
    assert result["reason"] == "Refused"
    assert host.calls == []
    assert cause in result["msg"]


def test_the_cli_takes_one_loose_assignment(host):
    spec = {"devices": {"allocationId": 7, "binding": "BINDING_HOLD", "devices": {"id": uuids(host)[0]}, "env": None}}
    assert holds.run_holds(converge.from_spec(spec).devices, False)["bound"] == ["7"]


@pytest.mark.parametrize("fail_on", ["never", "terminal", "failed", "progressing"])
@pytest.mark.needs_ansible
def test_fail_on_decides_whether_an_absent_gpu_or_a_wait_fails_the_task(host, fail_on):
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport

    result = run(assignments=[job(uuids(host)[0]), job(UUID, name="absent")], fail_on=fail_on)
    assert result["bound"] == ["job"]
    assert result.get("msg") == (None if fail_on == "never" else f"absent: {UUID} not present")
    report = PassReport()
    report.add("gpu-01", result)
    assert report.document()["hosts"]["gpu-01"]["failed"] == {"AssignmentFailed": ["devices"]}

    assert "msg" not in run(assignments=[job(uuids(host)[0])], fail_on=fail_on)
    del host.programs["nvidia-smi"]
    assert ("msg" in run(assignments=[job(uuids(host)[0])], fail_on=fail_on)) == (fail_on == "progressing")


@pytest.mark.parametrize("env", [{"RANK": 0}, [{"RANK": 0}], ["A=1", 0]])
@pytest.mark.needs_ansible
def test_an_env_that_ansible_would_mask_everywhere_is_refused_on_the_controller(env):
    from ansible_collections.bettercompute.bcd.plugins.action import cdi_holds
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call

    call = Call("cdi_holds", {"assignments": [job("0", env=env)]}, cdi_holds.OPTIONS, cdi_holds.RULES)
    with pytest.raises(Refused, match="The env of job must be a list of KEY=VALUE strings"):
        cdi_holds.normalized(call)
