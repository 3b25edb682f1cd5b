# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run over the holds changes only what it names, spares running work, and passes only if its holds are in effect."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.devices import refuse_lone_passthrough
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.hold_host import KUBERNETES, VENDOR, add_kubelet, assign, hold_host, record, uuids
from tests.unit.fakes.slice_host import run_in, slice_folder
from tests.unit.fakes.tasks import run_task
from tests.unit.roles.hold_writers import agent, helper, inventory, node_spec, task

GPU, OTHER = uuids(hold_host())
ASKED = "/var/lib/bcd-hostconfig/asked.json"
JOB = assign("job", "0", limits={"memory_bytes": 1 << 30}, env=["TOKEN=dummy-old"])
SERVER = assign("server", OTHER)
EDITS = {
    "devices": [{"id": OTHER, "device_class": "gpu"}],
    "limits": {"memory_bytes": 2 << 30},
    "env": ["TOKEN=dummy-new"],
    "reservation_id": "rsv_2",
}


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, hold_host())


def held(host):
    return [name[4:].removesuffix(".json") for name in host.names("/etc/cdi") if name.startswith("bcd-")]


def warnings(result):
    assert "msg" not in result
    return result.get("warnings", [])


def as_earlier_release(host):
    asked = json.loads(host.text(ASKED))
    del asked["writers"]
    host.files[ASKED] = host.files[ASKED]._replace(text=json.dumps({**asked, "version": 1}))


# -- a run changes only what it names


@pytest.mark.parametrize("run", [task, helper])
def test_a_task_binds_and_releases_beside_the_inventory(host, run):
    inventory(SERVER)
    result = run(JOB)
    assert warnings(result) == []
    assert result["cdi_devices"] == [f"bcd.dev/gpu={GPU}"]
    assert not inventory(SERVER)["changed"]
    assert not agent(host)["changed"]
    assert not run(JOB)["changed"]

    assert run({"allocation_id": "job"}, state="absent")["released"] == ["job"]
    assert not run({"allocation_id": "job"}, state="absent")["changed"]
    assert not agent(host)["changed"]
    assert held(host) == ["server"]


def test_the_inventory_releases_only_its_own_holds(host):
    inventory(SERVER)
    task(JOB)
    assert inventory(check=True)["released"] == ["server"]
    assert inventory()["released"] == ["server"]
    assert held(host) == ["job"]


@pytest.mark.parametrize("run", [task, helper])
def test_an_empty_list_is_refused_unless_it_is_exclusive(host, run):
    inventory(SERVER)
    task(JOB)
    assert "set exclusive: true" in run()["msg"]
    assert held(host) == ["job", "server"]
    assert run(exclusive=True)["released"] == ["job", "server"]


def test_only_a_release_may_omit_the_devices(host):
    assert "assignments[0] has no devices" in task({**SERVER, "devices": None})["msg"]


def test_only_a_node_spec_needs_a_binding(host):
    assert "assignments[0] has no binding" in node_spec({**SERVER, "binding": None})["msg"]
    assert task({**SERVER, "binding": None})["holds"][0]["binding"] == "BINDING_HOLD"


def test_a_hold_of_an_earlier_release_belongs_to_whoever_lists_it_next(host):
    inventory(JOB, SERVER)
    as_earlier_release(host)
    assert not agent(host)["changed"]
    [warning] = warnings(inventory(SERVER))
    assert "no input has listed since: job" in warning
    assert not task(JOB)["changed"]
    result = inventory()
    assert result["released"] == ["server"]
    assert warnings(result) == []


def test_guests_merge_like_holds(host):
    inventory(JOB)
    guest = [{"gpu": OTHER, "instance": "vm"}]
    assert warnings(run_task("cdi_holds", passthrough=guest, exclusive=True)) == []
    assert inventory(JOB)["kept"] == ["job"]
    assert task(SERVER)["failures"][0]["reason"] == "overlap"
    run_task("cdi_holds", passthrough=guest, state="absent")
    assert task(SERVER)["bound"] == ["server"]


# -- NodeSpecs without `complete`


def test_a_node_spec_releases_whatever_it_lacks_at_once(host):
    task(JOB)
    run_in(host, "job")
    assert node_spec(SERVER, generation=1)["released"] == ["job"]


def test_a_late_node_spec_binds_nothing(host):
    node_spec(JOB, generation=1)
    node_spec(generation=2)
    assert node_spec(JOB, generation=1)["section"]["reason"] == "StaleGeneration"
    assert held(host) == []


def test_a_node_spec_never_edits_a_hold(host):
    node_spec(JOB, generation=1)
    result = node_spec({**JOB, "env": []}, generation=2)
    assert result["failures"][0]["reason"] == "hold-differs"
    assert "msg" not in result
    assert record(host, "job")["env"] == JOB["env"]


def test_no_operator_changes_the_hold_of_a_node_spec(host):
    node_spec(JOB, generation=1)
    assert inventory(SERVER)["kept"] == ["job"]
    assert task(exclusive=True)["released"] == ["server"]
    assert "A NodeSpec has brought job" in task(JOB, state="absent")["msg"]
    assert "A NodeSpec has brought job" in task({**JOB, "env": []})["msg"]
    assert not node_spec(JOB, generation=1)["changed"]
    assert inventory(take_over=True)["released"] == ["job"]


# -- edits and running work


@pytest.mark.parametrize("run", [task, inventory])
@pytest.mark.parametrize("key", EDITS)
def test_an_edit_of_an_idle_hold_applies(host, key, run):
    run(JOB)
    edited = {**JOB, key: EDITS[key]}
    for check in (True, False):
        result = run(edited, check=check)
        assert warnings(result) == []
        assert result["bound"] == ["job"]
        assert "dummy-" not in str(result)
    assert record(host, "job")[key] == EDITS[key]
    assert not run(edited)["changed"]


def test_an_edit_changes_the_binding_both_ways(host):
    add_kubelet(host)
    task(SERVER)
    for edited in ({**SERVER, "binding": KUBERNETES}, SERVER):
        assert warnings(task(edited)) == []
        assert record(host, "server")["binding"] == edited["binding"]


def test_two_holds_swap_their_gpus(host):
    inventory(assign("a", GPU), assign("b", OTHER))
    assert inventory(assign("a", OTHER), assign("b", GPU))["bound"] == ["a", "b"]


@pytest.mark.parametrize(
    ("change", "options", "verb"),
    [({"env": []}, {}, "edited"), ({}, {"state": "absent"}, "released"), (SERVER, {"exclusive": True}, "released")],
)
def test_a_task_fails_while_the_workload_runs_and_leaves_nothing_behind(host, change, options, verb):
    task(JOB)
    before = record(host, "job")
    run_in(host, "job")
    assert f"job: It cannot be {verb} while bcd-alloc-job.slice has" in task({**JOB, **change}, **options)["msg"]

    run_in(host, "job", runs=False)
    assert not agent(host)["changed"]
    assert record(host, "job") == before
    assert task({**JOB, **change}, **options)["changed"]


def test_a_hold_that_the_inventory_has_dropped_is_kept_up_until_its_workload_ends(host):
    inventory(JOB)
    run_in(host, "job")
    assert "It cannot be released" in inventory()["msg"]
    host.put(f"{slice_folder('job')}/memory.max", "max\n")
    agent(host)
    assert host.text(f"{slice_folder('job')}/memory.max") == f"{1 << 30}\n"
    assert task(SERVER)["bound"] == ["server"]
    assert "job: It cannot be released" in "\n".join(status_result()["report"])

    run_in(host, "job", runs=False)
    assert agent(host)["released"] == ["job"]


@pytest.mark.parametrize(
    ("device", "problem"),
    [
        ("7", "7 not present"),
        ("MIG-00000000-0000-4000-8000-00000000dead", "not present"),
        ({"id": GPU, "device_class": "tpu"}, "device class tpu"),
        (OTHER, "is assigned to server"),
    ],
)
def test_an_edit_that_cannot_be_bound_fails_and_keeps_the_hold(host, device, problem):
    task(JOB, SERVER)
    before = record(host, "job")
    assert problem in task({**JOB, "devices": [device]})["msg"]
    assert record(host, "job") == before


@pytest.mark.parametrize("name", [GPU, GPU.lower(), "0"])
def test_another_name_of_the_held_gpu_is_no_edit(host, name):
    task(JOB)
    assert not task({**JOB, "devices": [name]})["changed"]


# -- success


@pytest.mark.parametrize("run", [task, helper])
def test_the_second_job_on_a_gpu_fails_and_is_never_bound_later(host, run):
    run(JOB)
    assert f"{GPU} is assigned to job" in run(assign("second", "0"))["msg"]
    run(JOB, state="absent")
    agent(host)
    assert held(host) == []


def test_another_writers_failure_does_not_fail_a_task(host):
    assert "7 not present" in inventory(assign("server", "7"))["msg"]
    [warning] = warnings(task(JOB))
    assert "server: 7 not present" in warning


def test_only_a_node_spec_binds_without_nvidias_spec(host):
    del host.files[VENDOR]
    assert "Converge container-toolkit with cdi: true" in task(SERVER)["msg"]
    assert "would get no GPU" in inventory(SERVER)["msg"]
    assert held(host) == []
    assert node_spec(SERVER, generation=1)["bound"] == ["server"]


def test_fail_on_lets_a_failed_assignment_pass(host):
    result = task(assign("job", "7"), fail_on="never")
    assert "msg" not in result
    assert result["state"] == "failed"


def test_an_invalid_cpu_list_names_its_hold(host):
    assert task(SERVER, assign("job", GPU, limits={"cpus": "0-x"}))["msg"].startswith("job: Invalid cpus")


def test_a_slot_count_below_a_held_slot_fails(host):
    slot = assign("job", f"{GPU}/s60")
    assert task(slot, slot_count=64)["bound"] == ["job"]
    assert "slot_count is 8" in task(slot, slot_count=8)["msg"]
    assert warnings(task(slot, slot_count=64)) == []


def test_passing_a_held_gpu_through_fails_until_the_hold_is_released(host):
    assert warnings(inventory(JOB, passthrough=[{"gpu": OTHER, "instance": "vm"}])) == []
    passthrough = [{"gpu": GPU, "instance": "vm"}]
    assert f"{GPU} to vm" in inventory(JOB, passthrough=passthrough)["msg"]
    assert warnings(inventory(passthrough=passthrough)) == []


def test_a_malformed_assignment_fails_and_keeps_the_hold_of_its_device(host):
    inventory(JOB)
    result = inventory(assign("job_2", GPU, binding="HOLD"))
    assert "binding HOLD is not supported" in result["msg"]
    assert "Not releasing job" in result["warnings"][0]
    assert inventory(assign("job_2", GPU))["released"] == ["job"]


def test_a_release_without_root_fails(host, monkeypatch):
    task(JOB)
    monkeypatch.setattr(host, "uid", lambda: 1000)
    assert "become: true" in task(JOB, state="absent")["msg"]


def test_keys_that_reach_no_pod_fail_a_new_hold_outside_a_node_spec(host):
    pods = {**JOB, "binding": KUBERNETES, "limits": {"cpus": "0-3", "memory_bytes": 1 << 30}}
    assert "job: Pods do not get the hold's cpus, env." in task(pods)["msg"]
    assert task({**pods, "limits": {"memory_bytes": 1 << 30}, "env": []})["bound"] == ["job"]
    [advice] = node_spec({**pods, "allocation_id": "team", "devices": [OTHER]}, generation=1)["advice"]
    assert "team: Pods do not get the hold's cpus, env." in advice


@pytest.mark.parametrize(
    "variables", [{"bcd_devices_passthrough": []}, {"bcd_converge_signed_spec": {}}, {"bcd_node_spec_complete": True}]
)
def test_the_role_refuses_guests_without_assignments_unless_a_control_plane_may_send_those(variables):
    values = {"inventory_hostname": "gpu-01", "bcd_devices_passthrough": [{"gpu": GPU, "instance": "vm"}]}
    with pytest.raises(InvalidVariable, match=r"set that to \[\]"):
        refuse_lone_passthrough(Variables(values, None))
    refuse_lone_passthrough(Variables({**values, **variables}, None))
