# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The status, the fleet document and its page show each GPU's owners and health, and call it free only if it is."""

from __future__ import annotations

import re
from datetime import datetime, timezone

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import (
    AVAILABILITY,
    FACTS,
    inventory,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.text import format_fleet_gpus
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import status
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.pods import OWN_PLUGIN
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.files import write_report
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import host_lines
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from tests.gpu.model import Process
from tests.kubelet.pods import Container, Pod
from tests.unit.entry.helper import helped
from tests.unit.fakes import sick_host
from tests.unit.fakes.hold_host import KUBERNETES, add_kubelet, assign, hold_host, part, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS
from tests.unit.fakes.tenants import POD_CGROUP, STATE, UID, Tenants, start_guest, start_process
from tests.unit.fakes.vfio_host import VfioHost

from .plans import plan, refused
from .test_document_status import whole

# How the status names each kind of tenant.
SHOWN = {
    "hold": "hold plain",
    "kubernetes_hold": "Kubernetes hold for_pods",
    "release": "releasing leaving",
    "slurm": "Slurm",
    "vfio": "vfio-pci",
    "plugin": "free",
    "site_slurm": "Slurm",
    "slurm_job": "Slurm job 7007",
    "guest": "VM vm7",
    "pod": "pod team-a/train",
    "init_pod": "free",
    "container": "free",
    "gpu_container": "container 5a1e5a1e5a1e (jupyter)",
    "process": "process 4242 (python3)",
    "unlisted": "unknown (processes)",
    "client_pod": "free",
    "client": "free",
    "service": "free",
}


@pytest.fixture
def host(monkeypatch):
    fake = hold_host("H100-80GB", "H100-80GB")
    fake.put(sick_host.KMSG, "")
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    helped.stand_in(monkeypatch, fake)
    return fake


@pytest.fixture
def tenants(host, tmp_path):
    return Tenants(host, host.machine.cards[0], tmp_path)


def usage():
    """Return the device, the health and the owners of each row of the table."""
    text = "\n".join(status.status_result()["report"]).partition("\nGPUs\n")[2].partition("\nunreadable: ")[0]
    rows = [re.split(" {2,}", line.strip()) for line in text.splitlines()[1:]]
    return [(device, health, owners) for device, _model, health, owners, *_rest in rows]


def owners():
    return [row[2] for row in usage()]


def info():
    host = machine.open_machine()
    return {"ansible_facts": {"bcd": inventory(host, StateFiles(host), {**FACTS, **AVAILABILITY})}}


def documents():
    """Return the fleet documents of the playbooks status and plan."""
    facts = {"a": info()}
    planned = {"a": {**plan("CONVERGED"), "health": status.status_result().get("health")}}
    return whole(fleet_document({"a": status.status_result()}, source="status")), whole(
        fleet_document(planned, {}, facts)
    )


def free_parts(document):
    return [
        int(count) for count in re.findall(r'aria-label="(\d+) of \d+ parts? known to be free', render_page(document))
    ]


@pytest.mark.parametrize("kind", [kind.value for kind in Kind])
def test_each_kind_of_tenant_is_an_owner_or_leaves_the_gpu_free(tenants, kind):
    getattr(tenants, kind)()
    assert SHOWN[kind] in owners()[0]
    for document in documents():
        assert free_parts(document)[0] == (SHOWN[kind] == "free")
        assert SHOWN[kind] in render_page(document)


@pytest.mark.parametrize(
    "damage",
    [
        lambda it: it.damaged("/etc/cdi/bcd-plain.json"),
        lambda it: it.damaged(f"{STATE}/slurm-gres.json"),
        lambda it: it.damaged(f"{STATE}/passthrough.json"),
        Tenants.silent_slurmctld,
        Tenants.silent_kubelet,
        Tenants.hidden_process,
    ],
)
def test_an_unreadable_source_is_an_unknown_owner(tenants, damage):
    damage(tenants)
    assert all("unknown (" in text for text in owners())
    for document in documents():
        assert free_parts(document) == [0, 0]
        assert any(line.startswith("tenants: ") for line in document["hosts"]["a"]["unreadable"])


def test_an_idle_slurm_node_owns_its_gpus_whoever_configured_it(tenants):
    tenants.slurm_job()
    tenants.slurm_node.change(jobs={})
    assert owners()[0].endswith("Slurm")
    tenants.slurm()
    assert owners() == ["Slurm", "free"]


def test_a_pod_stands_for_its_processes_only(host, tenants):
    tenants.pod()
    tenants.process()
    assert owners()[0] == "pod team-a/train, process 4242 (python3)"
    host.put("/proc/4242/cgroup", f"0::{POD_CGROUP}\n")
    assert owners() == ["pod team-a/train", "free"]


def test_a_program_that_only_has_a_gpu_open_is_named_unless_it_is_nvidias(tenants):
    tenants.client()
    tenants.service()
    assert owners()[0] == "free, opened by 64 (Xorg)"


def test_mig_devices_and_slots_have_their_own_owners(host, tenants):
    first, second = part(host, 0, "3g.40gb", "1g.10gb")
    given = (first.replace("/", "_"), f"{host.machine.cards[1].uuid}_s2")
    add_kubelet(host, Pod(UID, "train", (Container("main", given),)))
    assert usage() == [
        (f"0/{first[41:]}", "healthy", "pod team-a/train"),
        (f"0/{second[41:]}", "healthy", "free"),
        ("1", "healthy", "shared"),
        ("1/s2", "healthy", "pod team-a/train"),
    ]
    assert [free_parts(document) for document in documents()] == [[1, 2]] * 2
    tenants.hidden_process()
    add_kubelet(host, Pod(UID, "train", (Container("main", given),)))
    assert [free_parts(document) for document in documents()] == [[0, 0]] * 2


@pytest.mark.parametrize("taken", [1, 2])
def test_gpus_on_vfio_pci_are_listed_with_their_guests(monkeypatch, taken):
    host = VfioHost(gpus=2)
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    addresses = list(host.cards)[:taken]
    del host.machine.cards[:taken]
    host.bound.update(dict.fromkeys(addresses, "vfio-pci"))
    host.sync()
    start_guest(host, 61, "<b>\x1b[2J", addresses[0])
    assert owners()[-taken:] == ["VM <b>\\x1b[2J", "vfio-pci"][:taken]
    for document in documents():
        assert [gpu["pci"][4:].lower() for gpu in document["hosts"]["a"]["unlisted_gpus"]] == addresses
        assert free_parts(document) == [1, 0, 0][taken - 1 : taken + 1]
        assert "VM &lt;b&gt;\\x1b[2J" in render_page(document)


def test_a_sick_gpu_is_not_free_and_its_host_is_not_green(host):
    sick_host.check()
    sick_host.xid(host, 1, 48)
    assert usage() == [("0", "healthy", "free"), ("1", "sick (xid-48)", "no owner")]
    for document in documents():
        assert free_parts(document) == [1, 0]
        assert document["summary"]["sick"] == 1
        assert 'class="badge converged"' not in render_page(document)


@pytest.mark.parametrize("death", ["fields", "handle"])
def test_a_lost_gpu_is_sick_without_a_health_check(host, death):
    host.machine.cards[0].dead = death
    host.sync()
    result = status.status_result()
    assert result["report"][0].endswith("sick GPUs")
    assert sorted(health for _device, health, _owners in usage()) == ["healthy", "sick (gpu-lost)"]
    assert all("Sick GPUs" in render_page(document) for document in documents())


def test_a_gpu_that_has_left_the_bus_is_still_listed(host):
    sick_host.check()
    gone = host.machine.cards.pop()
    host.sync()
    [gpu] = status.status_result()["unlisted_gpus"]
    assert gpu["uuid"] == gone.uuid
    assert gpu["pci"] == gone.pci
    assert gpu["health"] == "sick"


def test_a_converged_host_is_not_summarized_without_its_conditions(host):
    host.put(OWN_PLUGIN, "")  # installed, but stopped
    holds_result({**HOLDS_OPTIONS, "assignments": [assign("pods", uuids(host)[0], binding=KUBERNETES)]}, False)
    result, (document, _planned) = status.status_result(), documents()
    expected = "converged, KubernetesDevicesUnavailable"
    assert result["state"] == document["hosts"]["a"]["state"] == "converged"
    assert result["report"][0].endswith(f": {expected}")
    assert "KubernetesDevicesUnavailable (NotRunning): " in "\n".join(result["report"])
    assert host_lines(document["hosts"]) == [f"a: {expected}"]
    assert expected in render_page(document)


def test_sick_hosts_come_first_and_stay_sick_in_the_history(tmp_path):
    switch = {"code": "sxid-1", "verdict": "reboot", "uuid": "", "pci": "0000:05:00.0", "message": "", "count": 1}
    well, failed, sick = plan("CONVERGED"), plan("FAILED", refused("cpu", "no")), {"health": {"findings": [switch]}}
    document = whole(fleet_document({"a": well, "b": failed, "c": {**failed, **sick}, "d": {**well, **sick}}))
    assert [document["summary"][key] for key in ("converged", "failed", "sick")] == [2, 2, 2]
    assert host_lines(document["hosts"]) == [
        "c: sick GPUs, failed",
        "d: sick GPUs, converged",
        "a: converged",
        "b: failed",
    ]
    for day in (1, 2):
        page = write_report(tmp_path, document, datetime(2026, 12, day, tzinfo=timezone.utc), 5).read_text()
    assert re.findall("<h3>(.)</h3>", page) == ["d", "c", "b", "a"]
    assert "▲ sick GPUs, failed" in page
    assert "No host has changed state" in page
    assert "1 sick, 2 failed, 1 converged" in page


def as_released(gpus):
    return [{key: gpu[key] for key in gpu.keys() - {"owners", "health", "problems"}} for gpu in gpus]


def test_the_status_of_an_earlier_release_has_no_free_gpu(host, tenants):
    tenants.hold()
    sick_host.check()
    sick_host.xid(host, 0, 48)
    old = status.status_result()
    old["gpus"] = as_released(old["gpus"])
    del old["unlisted_gpus"]
    document = whole(fleet_document({"a": old}, source="status"))
    assert free_parts(document) == [0, 0]
    document["hosts"]["a"]["gpus"] = as_released(document["hosts"]["a"]["gpus"])
    del document["summary"]["sick"]
    assert free_parts(whole(document)) == [0, 0]
    assert "sick (xid-48)" in render_page(document)


@pytest.mark.parametrize("item", [{"kind": "of_a_later_release"}, {"name": 5}])
def test_a_tenant_that_is_not_understood_leaves_the_owners_unknown(tenants, item):
    tenants.pod()
    facts = info()
    facts["ansible_facts"]["bcd"]["tenants"][0].update(item)
    assert free_parts(whole(fleet_document({"a": plan("CONVERGED")}, {}, {"a": facts}))) == [0, 0]


def test_an_account_that_cannot_see_other_processes_sees_no_free_gpu(host):
    start_process(host, 66, "python3")
    host.user = 1000
    host.unreadable.add("/proc/66/fd")
    assert owners() == ["owner unknown"] * 2


def test_the_table_has_the_account_memory_and_time_of_a_device_and_shows_an_idle_hold(host, tenants):
    host.put("/etc/passwd", "ana:x:1000:1000::/home/ana:/bin/sh\n")
    host.put("/proc/stat", "btime 1799000000\n")
    host.machine.cards[0].processes.append(Process(4242, "python3", memory_mib=20480))
    start_process(host, 4242, "python3", cgroup="/user.slice/user-1000.slice/session-1.scope")
    host.put("/proc/4242/stat", "4242 (python3) S" + " 1" * 18 + " 6000" + " 1" * 30)
    holds_result({**HOLDS_OPTIONS, "assignments": [assign("lab", uuids(host)[1])]}, False)
    document = whole(fleet_document({"gpu-01": status.status_result()}, source="status"))

    assert format_fleet_gpus(document["hosts"]) == [
        "host    GPU  model           health   owner                   account  memory     since (UTC)",
        "gpu-01  0    H100 80GB HBM3  healthy  process 4242 (python3)  ana      20480 MiB  2027-01-03 18:14",
        "gpu-01  1    H100 80GB HBM3  healthy  hold lab (idle)         -        -          2027-01-15 08:00",
    ]
    busy, idle = document["hosts"]["gpu-01"]["gpu_usage"]
    assert (busy["accounts"], busy["memory_mib"], busy["since"]) == (["ana"], 20480, 1799000060)
    assert (idle["id"], idle["idle"]) == (uuids(host)[1], True)
    assert "<td>process 4242 (python3)</td><td>ana</td><td>20480 MiB</td>" in render_page(document)
