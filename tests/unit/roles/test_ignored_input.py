# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task that ignores a part of its input warns, and following the warning ends it."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.devices import ignored_variables
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.unit.app.helper.helped import DEVICES, ask, stand_in
from tests.unit.fakes.hold_host import HOLD, KUBERNETES, add_kubelet, assign, hold_host, record, uuids
from tests.unit.fakes.tasks import run_task
from tests.unit.fakes.whole_host import WholeHost

GPU, OTHER = uuids(hold_host())
JOB = assign("job", "0", limits={"memory_bytes": 1 << 30}, env=["TOKEN=dummy-old"])
EDITS = {
    "devices": [{"id": OTHER, "device_class": "gpu"}],
    "limits": {"memory_bytes": 2 << 30},
    "env": ["TOKEN=dummy-new"],
    "reservation_id": "rsv_2",
    "binding": KUBERNETES,
}
SWAP, MAPS = "vm.swappiness", "vm.max_map_count"
BOOT = "/etc/sysctl.d/90-bcd.conf"


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, hold_host())


@pytest.fixture
def server(monkeypatch):
    server = stand_in(monkeypatch, WholeHost())
    server.put("/proc/sys/vm/max_map_count", "65530\n")
    return server


def holds(*assignments, **options):
    return run_task("cdi_holds", assignments=list(assignments), **options)


def warnings(result):
    assert "msg" not in result
    return result.get("warnings", [])


# -- holds


@pytest.mark.parametrize("key", EDITS)
def test_an_edited_hold_warns_in_every_run(host, key):
    holds(JOB)
    assert warnings(holds(JOB)) == []
    edited = {**JOB, key: EDITS[key]}
    for result in (holds(edited, check=True), holds(edited), holds(edited), ask(DEVICES, assignments=[edited])):
        [warning] = warnings(result)
        assert warning.startswith(f"job: The assignment changed its {key},")
        assert result["state"] == "converged"
        assert "dummy-" not in str(result)
    assert warnings(holds(JOB)) == []


@pytest.mark.parametrize("binding", [HOLD, KUBERNETES])
@pytest.mark.parametrize("way", ["a new allocation_id", "remove it from the list for one run"])
@pytest.mark.parametrize("key", ["devices", "limits", "env"])
def test_both_ways_to_change_a_hold_work(host, key, way, binding):
    add_kubelet(host)
    holds({**JOB, "binding": binding})
    edited = {**JOB, "binding": binding, key: EDITS[key]}
    assert way in warnings(holds(edited))[0]

    if way == "a new allocation_id":
        edited["allocation_id"] = "job_2"
    else:
        holds()
    result = holds(edited)

    assert result["bound"] == [edited["allocation_id"]]
    assert warnings(result) == []
    assert record(host, edited["allocation_id"])[key] == EDITS[key]


def test_the_status_shows_an_edit_that_is_not_applied(host):
    holds(JOB)
    assert "job: " not in "\n".join(status_result()["report"])
    holds({**JOB, "devices": ["1"]})
    assert "job: The assignment changed its devices" in "\n".join(status_result()["report"])


@pytest.mark.parametrize("complete", [False, True])
@pytest.mark.parametrize(
    ("device", "problem"),
    [
        ("7", "7 not present"),
        ("MIG-00000000-0000-4000-8000-00000000dead", "not present"),
        ({"id": GPU, "device_class": "tpu"}, "device class tpu"),
    ],
)
def test_an_edit_to_a_device_that_cannot_be_held_warns(host, device, problem, complete):
    holds(JOB, generation=1, complete=complete)
    result = holds({**JOB, "devices": [device]}, generation=2, complete=complete)
    [warning] = warnings(result)
    assert problem in warning
    assert result["failures"] == []


@pytest.mark.parametrize("name", [GPU, GPU.lower(), "0"])
def test_another_name_of_the_held_gpu_is_no_edit(host, name):
    holds(JOB)
    assert warnings(holds({**JOB, "devices": [name]})) == []


def test_a_slot_count_below_a_held_slot_warns(host):
    slot = assign("job", f"{GPU}/s60")
    assert holds(slot, slot_count=64)["bound"] == ["job"]
    assert warnings(holds(slot, slot_count=64)) == []
    [warning] = warnings(holds(slot, slot_count=8))
    assert "slot_count is 8" in warning


def test_passing_a_held_gpu_through_warns_until_the_hold_is_released(host):
    holds(JOB)
    assert warnings(holds(JOB, passthrough=[{"gpu": OTHER, "instance": "vm"}])) == []
    passthrough = [{"gpu": GPU, "instance": "vm"}]
    [warning] = warnings(holds(JOB, passthrough=passthrough))
    assert f"{GPU} to vm" in warning
    assert warnings(holds(passthrough=passthrough)) == []


def test_a_hold_that_a_malformed_assignment_keeps_is_a_warning(host):
    holds(JOB)
    [warning] = warnings(holds(assign("job_2", GPU, binding="HOLD")))
    assert "Not releasing job" in warning
    assert holds(assign("job_2", GPU))["released"] == ["job"]


@pytest.mark.parametrize("check", [False, True])
def test_a_release_without_root_warns(host, monkeypatch, check):
    with monkeypatch.context() as as_user:
        as_user.setattr(host, "uid", lambda: 1000)
        assert warnings(holds(check=check)) == []
    holds(JOB)
    with monkeypatch.context() as as_user:
        as_user.setattr(host, "uid", lambda: 1000)
        [warning] = warnings(holds(check=check))
    assert "become: true" in warning


def test_the_bind_names_the_keys_that_reach_no_pod(host):
    pods = {**JOB, "binding": KUBERNETES, "limits": {"cpus": "0-3", "memory_bytes": 1 << 30}}
    [advice] = holds(pods)["advice"]
    assert "the hold's cpus, env." in advice
    assert "advice" not in holds(pods)


def test_virtual_machines_without_assignments_warn(host):
    passthrough = [{"gpu": GPU, "instance": "vm"}]
    [warning] = warnings(run_task("cdi_holds", acknowledge=[], passthrough=passthrough))
    assert "Ignoring passthrough" in warning
    assert warnings(holds(acknowledge=[], passthrough=passthrough)) == []
    assert warnings(run_task("cdi_holds", acknowledge=["gone"], slot_count=8)) == []  # as from module_defaults


@pytest.mark.parametrize(
    ("variables", "count"),
    [
        ({}, 1),
        ({"bcd_devices_passthrough": []}, 0),
        ({"bcd_converge_signed_spec": {}}, 0),
        ({"bcd_node_spec_complete": True}, 0),
    ],
)
def test_the_role_warns_of_passthrough_unless_a_control_plane_may_send_holds(variables, count):
    values = {"inventory_hostname": "gpu-01", "bcd_devices_passthrough": [{"gpu": GPU, "instance": "vm"}], **variables}
    assert len(ignored_variables(Variables(values, None))) == count


# -- the shared options of the units' modules


@pytest.mark.parametrize("check", [False, True])
@pytest.mark.parametrize(
    ("module", "settings", "nothing"),
    [
        ("sysctl", {"values": {SWAP: 10}}, {}),
        ("sysctl", {"values": {SWAP: 10}}, {"values": {}}),
        ("kernel_modules", {"load": ["tun"]}, {"load": [], "options": {}}),
        ("kernel_arguments", {"arguments": ["nosmt"]}, {}),
    ],
)
def test_a_partial_removal_that_names_nothing_warns(server, module, settings, nothing, check):
    run_task(module, exclusive=False, **settings)
    [warning] = warnings(run_task(module, check, state="absent", exclusive=False, **nothing))
    assert "names no setting" in warning


@pytest.mark.parametrize("remedy", [{"exclusive": False, "values": {SWAP: None}}, {}])
def test_both_removals_work_and_are_quiet_in_every_run(server, remedy):
    run_task("sysctl", values={SWAP: 10}, exclusive=False)
    for _run in range(2):
        assert warnings(run_task("sysctl", state="absent", **remedy)) == []
        assert BOOT not in server.files


def test_a_removal_that_takes_more_than_it_names_warns_once(server):
    run_task("sysctl", values={SWAP: 10, MAPS: 70000})
    [warning] = warnings(run_task("sysctl", check=True, state="absent", values={SWAP: 10}))
    assert "the whole unit, and ignores values" in warning
    assert warnings(run_task("sysctl", state="absent", values={SWAP: 10})) == [warning]
    assert warnings(run_task("sysctl", state="absent", values={SWAP: 10})) == []


@pytest.mark.parametrize("exclusive", [True, False])
def test_a_unit_without_parts_is_removed_whole(server, exclusive):
    run_task("hugepages", pages_2m=16, transparent="never")
    [warning] = warnings(run_task("hugepages", state="absent", pages_2m=16, exclusive=exclusive))
    assert "the whole unit, and ignores pages_2m" in warning


def test_two_tasks_on_a_unit_that_cannot_merge_warn_until_they_are_one(server):
    for _run in range(2):
        assert warnings(run_task("hugepages", pages_2m=16, exclusive=False)) == []
    for check in (True, False):
        [warning] = warnings(run_task("hugepages", check, transparent="madvise", exclusive=False))
        assert "pages2m" in warning
    assert warnings(run_task("hugepages", pages_2m=16, transparent="madvise", exclusive=False)) == []


def test_gathering_warns_of_settings(server):
    [warning] = warnings(run_task("sysctl", state="gathered", values={SWAP: 10}))
    assert "ignores values" in warning
    assert warnings(run_task("sysctl", state="gathered", exclusive=False, max_disruption="none")) == []
    assert warnings(run_task("nvidia_driver", state="gathered", repository="vendor")) == []  # as from module_defaults
