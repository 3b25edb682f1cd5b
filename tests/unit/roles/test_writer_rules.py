# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A claim ends: when another writer lists the setting, when a run removes it explicitly, or when its task fails."""

from __future__ import annotations

import errno
from itertools import count

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.changes import describe_dropped_units
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.converge.test_shared_settings import BOOT, FORWARD, MAPS, SWAP, lines, play, proc, role, task
from tests.unit.entry.helper.helped import DEVICES, SECTION, ask, stand_in
from tests.unit.fakes.asked import ASKED, edit_asked, read_asked
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.tasks import run_task
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import UNITS, WholeHost
from tests.unit.roles.test_writers import VFIO, gpu, is_passed_through, query
from tests.unit.units.kernel_modules.test_kernel_modules import LOAD, modprobe

TYPO = "vm.swapiness"


def new_host(monkeypatch):
    host = FakeHost({proc(FORWARD): "0\n", proc(SWAP): "60\n", proc(MAPS): "65530\n"})
    host.programs["modprobe"] = modprobe
    return stand_in(monkeypatch, host)


@pytest.fixture
def host(monkeypatch):
    return new_host(monkeypatch)


@pytest.fixture
def server(monkeypatch):
    server = stand_in(monkeypatch, WholeHost())
    role({"nvidia-driver": UNITS["nvidia-driver"]}, writer_name="driver")
    return server


def keys(host):
    return {line.split()[0] for line in lines(host)}


def by_helper(units, **options):
    return ask(SECTION, units=units, **{"writer": "inventory", **options})


# -- a setting has one writer


@pytest.mark.parametrize("run", [role, by_helper])
@pytest.mark.parametrize("name", [None, "team"])
def test_a_key_that_moves_from_a_play_to_the_inventory_can_be_deleted_there(host, run, name):
    play({"sysctl": {SWAP: 10, MAPS: 70000}})
    assert not run({"sysctl": {SWAP: 10, MAPS: 70000}}, writer_name=name)["changed"]

    result = run({"sysctl": {SWAP: 10}}, writer_name=name)

    assert keys(host) == {SWAP}
    assert result["units"][0]["removed_settings"] == [MAPS]


def test_two_writers_that_agree_change_nothing_and_the_other_sets_a_dropped_key_again(host):
    runs = [lambda: task("sysctl", values={SWAP: 10}), lambda: role({"sysctl": {SWAP: "10"}})]
    assert [run()["changed"] for run in runs * 2] == [True, False, False, False]
    role({"sysctl": {}})
    assert keys(host) == set()
    assert runs[0]()["changed"]
    assert keys(host) == {SWAP}


@pytest.mark.parametrize("run", [role, by_helper])
def test_a_name_removes_only_its_own_keys(host, run):
    run({"sysctl": {FORWARD: 1}})
    run({"sysctl": {SWAP: 10}}, writer_name="a")
    run({"sysctl": {MAPS: 70000}}, writer_name="b")
    run({"sysctl": {FORWARD: 1}})
    assert keys(host) == {FORWARD, SWAP, MAPS}
    run({"sysctl": {}}, writer_name="a")
    assert keys(host) == {FORWARD, MAPS}


@pytest.mark.parametrize("name", ["", "two words", "a" * 65])
def test_an_invalid_name_is_refused(host, name):
    assert "Invalid bcd_writer" in by_helper({"sysctl": {SWAP: 10}}, writer_name=name)["msg"]
    assert "Invalid bcd_writer" in ask(DEVICES, assignments=[], writer="inventory", writer_name=name)["msg"]
    assert BOOT not in host.files


def test_the_inventory_does_not_lift_the_limit_of_a_name(monkeypatch):
    host = stand_in(monkeypatch, VfioHost(gpus=1))
    role(VFIO, writer_name="a", max_disruption="none")
    role({"sysctl": {SWAP: 10}})
    run_agent(host)
    assert not is_passed_through(host)


def test_a_key_that_two_writers_of_release_2_0_0_shared_stays_until_its_last_lister_drops_it(host):
    role({"sysctl": {SWAP: 10, MAPS: 70000}})
    edit_asked(host, writers={"units": {"sysctl": {"inventory": [MAPS, SWAP], "task": [MAPS, SWAP]}}, "omitted": []})
    assert not role({"sysctl": {SWAP: 10}})["changed"]
    role({"sysctl": {}})
    assert keys(host) == {MAPS}


# -- explicit removals


@pytest.mark.parametrize("run", [role, play, by_helper])
def test_null_removes_a_key_whoever_set_it(host, run):
    role({"sysctl": {MAPS: 70000, FORWARD: 1}}, writer_name="other")
    removal = {"removed_settings": {"sysctl": [{"vm/max_map_count": None}]}}
    assert run({"sysctl": {SWAP: 10}}, **removal)["units"][0]["removed_settings"] == [MAPS]
    assert keys(host) == {FORWARD, SWAP}
    assert not run({"sysctl": {SWAP: 10}}, **removal)["changed"]


@pytest.mark.parametrize(("part", "left"), [({"load": ["tun", "vhost_net"]}, ["tun"]), ({"load": None}, ["tun"])])
def test_a_shorter_list_removes_the_items_that_it_leaves_out(host, part, left):
    play({"kernel-modules": {"load": ["tun", "vhost_net"]}})
    play({"kernel-modules": {"load": ["tun"]}}, removed_settings={"kernel-modules": [part]})
    assert lines(host, LOAD) == left


def test_only_a_node_spec_refuses_a_removal(monkeypatch):
    host = stand_in(monkeypatch, VfioHost(gpus=1))
    play({**VFIO, "sysctl": {SWAP: 10}}, node_spec="given", generation=1)
    assert "of a NodeSpec" in role({"sysctl": {}}, removed_settings={"sysctl": [{SWAP: None}]})["msg"]
    assert "of a NodeSpec" in role({"vfio": {"gpus": []}})["msg"]
    assert keys(host) == {SWAP}
    assert is_passed_through(host)


@pytest.mark.parametrize("run", [lambda: role({"vfio": {"gpus": []}}), lambda: task("vfio", gpus=[])])
def test_an_empty_list_takes_a_tasks_gpu_off_vfio(monkeypatch, run):
    host = stand_in(monkeypatch, VfioHost(gpus=1))
    play(VFIO)
    assert "msg" not in run()
    assert not is_passed_through(host)


@pytest.mark.slow
def test_every_outranked_run_names_the_entry_and_its_advice_works(server):
    task("mig_layout", gpus=[gpu(0, layout="7g.80gb")])
    for check in (True, False, False):
        [warning] = role({"mig-layout": {"layout": "off"}}, check)["warnings"]
        assert "layout does not apply to index 0, because a task or a play has set" in warning
        assert "gpus: []" in warning
    assert "warnings" not in role({"mig-layout": {"layout": "off", "gpus": []}})
    assert query(server, "mig.mode.current") == ["Disabled", "Disabled"]


# -- dropped units


def test_a_dropped_unit_stays_and_is_enforced_only_once_an_input_lists_it(host):
    role({"sysctl": {SWAP: 10}})
    for check in (True, False, False):
        assert role({}, check)["dropped"] == ["sysctl"]
    host.put(proc(SWAP), "60\n")
    run_agent(host)
    assert host.text(proc(SWAP)) == "60\n"
    assert keys(host) == {SWAP}
    assert status_result()["unenforced"] == ["sysctl"]
    assert status_result()["state"] == "converged"

    role({"sysctl": {SWAP: 10}})
    host.put(proc(SWAP), "60\n")
    run_agent(host)
    assert host.text(proc(SWAP)).strip() == "10"


@pytest.mark.parametrize("options", [{"writer_name": "other"}, {"keep_units": True}, {"only": ["cpu"]}], ids=str)
def test_another_writer_or_a_partial_run_drops_nothing(host, options):
    role({"sysctl": {SWAP: 10}})
    assert "dropped" not in role({}, **options)
    host.put(proc(SWAP), "60\n")
    run_agent(host)
    assert host.text(proc(SWAP)).strip() == "10"


def test_a_tasks_key_stays_enforced_when_the_inventory_drops_the_unit(host):
    role({"sysctl": {MAPS: 70000}})
    task("sysctl", values={SWAP: 10})
    role({})
    host.put(proc(SWAP), "60\n")
    run_agent(host)
    assert host.text(proc(SWAP)).strip() == "10"


# -- what others have set


def test_a_plan_and_the_status_name_each_writer(host):
    role({"sysctl": {FORWARD: 1}})
    role({"sysctl": {SWAP: 10}}, writer_name="a")
    task("kernel_modules", load=["tun"])
    assert role({"sysctl": {FORWARD: 1}}, check=True)["others"] == [
        {"writer": "task", "unit": "kernel-modules", "settings": []},
        {"writer": "named a", "unit": "sysctl", "settings": [SWAP]},
    ]
    assert "  Set by the writer a: sysctl (vm.swappiness)." in status_result()["report"]


def test_an_error_that_a_tasks_key_causes_names_it_and_its_advice_works(host):
    task("sysctl", values={MAPS: 70000, FORWARD: 1})
    del host.files[proc(MAPS)]

    message = role({"sysctl": {SWAP: 10}})["msg"]

    assert f"does not list {MAPS}, which a task or a play has set" in message
    assert f"sysctl: {{{MAPS}: null}} in bcd_converge_overrides" in message
    assert "msg" not in role({"sysctl": {SWAP: 10}}, removed_settings={"sysctl": [{MAPS: None}]})
    assert keys(host) == {FORWARD, SWAP}


@pytest.mark.slow
def test_an_error_that_a_tasks_entry_for_a_replaced_gpu_causes_names_it(server):
    task("gpu_settings", gpus=[{"select": {"uuid": uuids(server)[0]}, "power_limit_watts": 400}])
    server.machine.cards[0].uuid = uuids(server)[0][:-1] + "f"
    server.sync()
    assert "set gpus: []" in role({"gpu-settings": {"powerLimitWatts": 300}})["msg"]
    assert "msg" not in role({"gpu-settings": {"powerLimitWatts": 300, "gpus": []}})


# -- failed tasks


def test_a_failed_task_keeps_the_key_that_worked(host):
    assert "msg" in task("sysctl", values={SWAP: 10, TYPO: 1})
    assert keys(host) == {SWAP}
    assert "msg" not in role({"sysctl": {FORWARD: 1}})


def test_a_task_that_fails_for_another_writers_key_keeps_its_own(host):
    role({"sysctl": {TYPO: 1}})
    assert "which the inventory has set" in task("sysctl", values={SWAP: 10})["msg"]
    role({"sysctl": {}})
    assert keys(host) == {SWAP}


@pytest.mark.slow
def test_no_later_pass_carries_out_a_killed_task(monkeypatch):
    for step in count(1):
        host = new_host(monkeypatch)
        role({"sysctl": {FORWARD: 1}})
        host.calls.clear()
        host.kill_at = step
        try:
            task("sysctl", values={TYPO: 1})
            break
        except Killed:
            host.kill_at = 0
        assert "msg" not in role({"sysctl": {FORWARD: 1}})
        assert keys(host) == {FORWARD}
    assert step > 1


@pytest.mark.slow
def test_a_killed_task_leaves_no_hold(monkeypatch):
    for step in count(1):
        host = stand_in(monkeypatch, hold_host())
        host.kill_at = step
        try:
            run_task("cdi_holds", assignments=[assign("job", uuids(host)[0])])
            break
        except Killed:
            host.kill_at = 0
        is_accepted = bool(read_asked(host).get("devices", {}).get("assignments"))
        was_bound = host.exists("/etc/cdi/bcd-job.json")
        run_agent(host)
        assert was_bound or not is_accepted
        assert host.exists("/etc/cdi/bcd-job.json") == is_accepted
    assert step > 2


def test_a_task_that_cannot_save_its_input_fails_and_leaves_the_earlier_one(host, monkeypatch):
    role({"sysctl": {FORWARD: 1}})
    write = host.write

    def write_to_full_disk(path, *rest):
        if path == ASKED:
            raise OSError(errno.ENOSPC, "No space left on device")
        write(path, *rest)

    with monkeypatch.context() as full:
        full.setattr(host, "write", write_to_full_disk)
        assert "No space left" in task("sysctl", values={SWAP: 10})["msg"]
    run_agent(host)
    assert keys(host) == {FORWARD}


# -- a named role beside the inventory


def test_a_deleted_override_goes_although_a_named_role_has_carried_it(host):
    override = {"sysctl": {MAPS: 70000}}
    role({"sysctl": {SWAP: 10, MAPS: 70000}})
    play({"kernel-modules": {"load": ["tun"]}, **override}, writer_name="database", overridden_units=override)

    role({"sysctl": {SWAP: 10}})

    assert keys(host) == {SWAP}
    assert "dropped" not in play({"kernel-modules": {"load": ["tun"]}}, writer_name="database")


@pytest.mark.slow
def test_a_unit_that_a_name_drops_stays_enforced_for_the_inventory(server):
    role({"gpu-settings": {"powerLimitWatts": 500}})
    play({"gpu-settings": {"ecc": True}}, writer_name="database")
    play({}, writer_name="database")
    server.machine.cards[0].power = 700
    run_agent(server)
    assert query(server, "power.limit") == ["500.00", "500.00"]


def test_the_advice_for_a_shared_unit_removes_only_the_inputs_own_part(host):
    role({"sysctl": {SWAP: 10}})
    task("sysctl", values={MAPS: 70000})
    [line] = describe_dropped_units(role({}), "one")
    assert line.endswith("To remove, set sysctl: {}.")

    role({"sysctl": {}})

    assert keys(host) == {MAPS}
    assert "dropped" not in role({})


def test_removing_a_unit_names_the_settings_of_other_writers(host):
    role({"sysctl": {SWAP: 10}})
    task("sysctl", values={MAPS: 70000})
    assert role({"sysctl": "absent"})["units"][0]["removed_settings"] == [MAPS]


def test_a_module_that_fails_for_an_earlier_tasks_key_gets_a_modules_way_out(host):
    task("sysctl", values={MAPS: 70000})
    del host.files[proc(MAPS)]
    assert "give it to the module sysctl with state: absent" in task("sysctl", values={SWAP: 10})["msg"]
    assert "msg" not in task("sysctl", values={MAPS: None}, state="absent")
