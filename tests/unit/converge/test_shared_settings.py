# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Several tasks and the host's section share the units sysctl and kernel-modules."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.merging import MAX_ENTRIES
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client import client as through_helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import single_unit
from tests.pki import ControlPlane
from tests.unit.entry.helper.helped import CONFIG, UNIT, ask, stand_in
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.params import SECTION_OPTIONS
from tests.unit.units.kernel_modules.test_kernel_modules import LOAD, PROBE, modprobe

BOOT = "/etc/sysctl.d/90-bcd.conf"
STATE = "/var/lib/bcd-hostconfig"
FORWARD, SWAP, MAPS = "net.ipv4.ip_forward", "vm.swappiness", "vm.max_map_count"
PERF = "kernel.perf_event_paranoid"


def proc(name):
    return "/proc/sys/" + name.replace(".", "/")


@pytest.fixture
def host(monkeypatch):
    fake = FakeHost({proc(FORWARD): "0\n", proc(SWAP): "60\n", proc(MAPS): "65530\n", proc(PERF): "3\n"})
    fake.programs["modprobe"] = modprobe
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    return stand_in(monkeypatch, fake)


def task(module, check=False, **options):
    defaults = {"state": "present", "exclusive": None, "signed_spec": None, "max_disruption": "gpu"}
    return result_of(module, {**defaults, **options}, check)


def sysctl(values, **options):
    return task("sysctl", values=values, **options)


def role(units, check=False, **options):
    """Run the role with the host's variable."""
    return result_of("host_section", {**SECTION_OPTIONS, "units": units, "writer": "inventory", **options}, check)


def play(units, check=False, **options):
    """Run the role with a play's variable, or the module host_section."""
    return role(units, check, writer=None, **options)


def lines(host, path=BOOT):
    return (host.text(path) or "").splitlines()[1:]


def state(host):
    return {path: file.text for path, file in host.files.items() if path.startswith((STATE, "/etc"))}


def assert_quiet(host, *runs):
    """After one round the runs change nothing and do not warn; after two they do not even write a state file."""
    for run in runs:
        run()
    assert not any(run()["changed"] for run in runs)
    before = state(host)
    for run in runs:
        result = run()
        assert result["changed"] is False
        assert result.get("msg") is None
        assert result.get("warnings") is None
        assert state(host) == before


def test_two_tasks_share_the_boot_file_and_the_agent_keeps_both(host):
    assert_quiet(host, lambda: sysctl({FORWARD: 1}), lambda: sysctl({SWAP: 5}))
    del host.files[BOOT]
    host.put(proc(FORWARD), "0\n")
    assert agent.run(lambda line: None) == 0
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]
    assert host.text(proc(FORWARD)).strip() == "1"


def test_check_mode_shows_the_merged_file_and_remembers_nothing(host):
    sysctl({FORWARD: 1})
    before = state(host)
    result = sysctl({SWAP: 5}, check=True)
    assert result["changed"]
    assert result["diff"][-1]["after"].endswith(f"{FORWARD} = 1\n{SWAP} = 5\n")
    assert FORWARD not in sysctl({SWAP: 5}, check=True, exclusive=True)["diff"][-1]["after"]
    assert state(host) == before


@pytest.mark.parametrize("first", [True, False, None])
def test_an_exclusive_task_replaces_the_keys_of_every_writer(host, first):
    sysctl({FORWARD: 1}, exclusive=first)
    role({"sysctl": {PERF: 4, MAPS: 70000}})
    sysctl({SWAP: 5, "vm/max_map_count": 70000}, exclusive=True)
    assert lines(host) == [f"{MAPS} = 70000", f"{SWAP} = 5"]


def test_a_task_changes_and_removes_only_its_own_keys_in_any_spelling(host):
    sysctl({FORWARD: 1, SWAP: 10}, exclusive=True)
    sysctl({"vm/swappiness": 5})
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]
    assert sysctl({SWAP: None}, state="absent")["changed"]
    assert_quiet(host, lambda: sysctl({SWAP: 5}, state="absent"))
    assert lines(host) == [f"{FORWARD} = 1"]
    assert sysctl({FORWARD: 1}, state="absent")["removal"] == "done"
    assert BOOT not in host.files


@pytest.mark.parametrize("units", [{}, {"sysctl": {}}, {"sysctl": {FORWARD: 1}}])
@pytest.mark.parametrize("order", [1, -1])
def test_the_role_and_a_task_do_not_undo_each_other(host, units, order):
    assert_quiet(host, *[lambda: role(units), lambda: sysctl({SWAP: 5})][::order])
    assert lines(host) == [f"{name} = {value}" for name, value in {**units.get("sysctl", {}), SWAP: 5}.items()]
    result = role({"sysctl": {}})
    assert lines(host) == [f"{SWAP} = 5"]
    assert result["removed"] == []
    assert result.get("warnings") is None


def test_the_later_writer_wins_a_conflict_and_reports_a_change(host):
    role({"sysctl": {SWAP: 10}})
    assert sysctl({SWAP: 5})["changed"]
    assert lines(host) == [f"{SWAP} = 5"]
    assert role({"sysctl": {SWAP: 10}})["changed"]
    assert lines(host) == [f"{SWAP} = 10"]


def test_a_task_removes_the_key_that_it_names_whoever_set_it(host):
    role({"sysctl": {SWAP: 10, FORWARD: 1}})
    assert sysctl({SWAP: 5}, state="absent")["changed"]
    assert lines(host) == [f"{FORWARD} = 1"]


def test_the_hosts_variable_removes_its_own_keys_from_a_unit_that_it_lists(host):
    role({"sysctl": {FORWARD: 1, MAPS: 70000}})
    sysctl({SWAP: 5})
    assert role({})["unlisted"] == ["sysctl"]
    assert lines(host) == [f"{FORWARD} = 1", f"{MAPS} = 70000", f"{SWAP} = 5"]
    role({"sysctl": {FORWARD: 1}})
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]


def test_a_play_only_adds(host):
    role({"sysctl": {FORWARD: 1}})
    assert_quiet(host, lambda: play({"sysctl": {SWAP: 5}}), lambda: play({"sysctl": {MAPS: 70000}}))
    assert lines(host) == [f"{FORWARD} = 1", f"{MAPS} = 70000", f"{SWAP} = 5"]


def test_what_a_play_overrides_outlasts_the_inventory_which_keeps_its_own_keys(host):
    role({"sysctl": {FORWARD: 1, MAPS: 70000, SWAP: 5}}, overridden_units={"sysctl": {SWAP: 5}})
    role({"sysctl": {FORWARD: 1}})
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]


def test_the_hosts_overrides_stay_its_own_in_a_plays_section(host):
    play({"sysctl": {MAPS: 70000, SWAP: 5}}, overridden_units={"sysctl": {SWAP: 5}})
    role({"sysctl": {FORWARD: 1}})
    assert lines(host) == [f"{FORWARD} = 1", f"{MAPS} = 70000"]


@pytest.mark.parametrize("run", [role, play])
def test_keep_units_false_replaces_all_but_the_keys_of_a_task_that_is_not_exclusive(host, run):
    role({"sysctl": {PERF: 4}})
    sysctl({MAPS: 70000})
    sysctl({SWAP: 5}, exclusive=False)
    run({"sysctl": {FORWARD: 1}}, keep_units=False)
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]
    run({}, keep_units=False)
    assert lines(host) == [f"{SWAP} = 5"]


def test_a_mistyped_key_fails_its_task_and_no_other(host):
    role({"sysctl": {FORWARD: 1}})
    assert "vm.swapiness" in sysctl({"vm.swapiness": 5})["msg"]
    assert lines(host) == [f"{FORWARD} = 1"]
    assert_quiet(host, lambda: role({"sysctl": {FORWARD: 1}}), lambda: sysctl({SWAP: 5}))
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]


def test_a_refused_task_or_section_changes_nothing(host):
    role({"sysctl": {FORWARD: 1}})
    sysctl({SWAP: 5})
    before = state(host)
    for values in ({"kernel.modprobe": "/x"}, {PERF: 1}, {"swappiness": 1}):
        for result in (sysctl(values), sysctl(values, exclusive=True), role({"sysctl": values})["units"][0]):
            assert result["reason"] == "Refused"
            assert result.get("warnings") is None
        assert state(host) == before
    assert f"limit is {MAX_ENTRIES}" in sysctl({f"vm.key{number}": 1 for number in range(MAX_ENTRIES)})["msg"]
    assert state(host) == before


@pytest.mark.parametrize("units", [{"sysclt": {FORWARD: 1}}, {"cpu": {"isolate": "two"}}])
def test_a_refused_section_that_omits_the_unit_drops_no_key(host, units):
    role({"sysctl": {FORWARD: 1}})
    sysctl({SWAP: 5})
    before = state(host)
    assert role(units, keep_units=False)["section"]["state"] == "FAILED"
    assert state(host) == before


def test_a_failed_task_does_not_fail_the_other_tasks(host):
    assert "msg" in task("kernel_modules", load=["tun", "mistyped"])
    assert lines(host, LOAD) == ["tun"]
    assert task("kernel_modules", load=["mistyped"])["reason"] == "StepFailed"
    assert task("kernel_modules", load=["tun"])["state"] == "converged"
    assert lines(host, LOAD) == ["tun"]


def test_modules_and_their_options_are_merged_one_by_one(host):
    first = {"load": ["vhost-net"], "options": {"nvidia": "NVreg_A=1"}, "blacklist": ["softdog"]}
    second = {"load": ["tun"], "options": {"nvidia": 'NVreg_B="x y"'}}
    section = {"kernel-modules": {"blacklist": ["nouveau"]}}
    assert_quiet(
        host, lambda: task("kernel_modules", **first), lambda: role(section), lambda: task("kernel_modules", **second)
    )
    assert lines(host, LOAD) == ["tun", "vhost_net"]
    assert lines(host, PROBE)[0] == 'options nvidia NVreg_A=1 NVreg_B="x y"'
    task("kernel_modules", state="absent", load=["vhost_net", "softdog"], options={"nvidia": "NVreg_A=0"})
    assert lines(host, LOAD) == ["tun"]
    assert lines(host, PROBE)[0] == 'options nvidia NVreg_B="x y"'
    task("kernel_modules", state="absent", options={"nvidia": ""})
    assert lines(host, PROBE)[::2] == ["blacklist nouveau", "blacklist softdog"]


def test_blacklisting_a_module_replaces_loading_it(host):
    task("kernel_modules", load=["tun", "vhost_net"])
    host.files = {path: file for path, file in host.files.items() if not path.startswith("/sys/module/tun/")}
    assert "msg" not in task("kernel_modules", blacklist=["tun"])
    assert "blacklist tun" in lines(host, PROBE)
    assert lines(host, LOAD) == ["vhost_net"]


def test_the_boot_files_are_kept_if_the_state_files_are_lost(host):
    sysctl({FORWARD: 1})
    task("kernel_modules", load=["tun"], blacklist=["nouveau"], options={"nvidia": "NVreg_A=1"})
    probe = lines(host, PROBE)
    host.files = {path: file for path, file in host.files.items() if not path.startswith(STATE)}
    sysctl({SWAP: 5})
    task("kernel_modules", load=["vhost_net"])
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]
    assert lines(host, LOAD) == ["tun", "vhost_net"]
    assert lines(host, PROBE) == probe


def test_the_inventory_keeps_a_tasks_key_if_the_state_files_are_lost(host):
    role({"sysctl": {SWAP: 5}})
    sysctl({FORWARD: 1})
    host.files = {path: file for path, file in host.files.items() if not path.startswith(STATE)}

    assert_quiet(host, lambda: role({"sysctl": {SWAP: 5}}))
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]

    role({"sysctl": {}})
    assert lines(host) == [f"{FORWARD} = 1"]


@pytest.mark.parametrize("text", ["{", '{"version": 3, "units": {}}', '{"version": 2, "writers": {"units": []}}'])
def test_a_damaged_or_newer_state_file_stops_the_run(host, text):
    sysctl({SWAP: 5})
    host.put(f"{STATE}/asked.json", text)
    before = state(host)
    for result in (sysctl({FORWARD: 1}), role({})):
        assert f"{STATE}/asked.json" in result["msg"]
    assert state(host) == before


def test_nothing_unsigned_is_merged_into_a_signed_spec(host):
    plane = ControlPlane()
    sysctl({SWAP: 5}, exclusive=False)
    host.put(CONFIG, plane.config())
    spec = plane.desired_state(generation=1, host={"sysctl": {FORWARD: 1}})
    assert play(None, signed_spec=spec)["changed"]
    assert sysctl({SWAP: 5})["reason"] == "Refused"
    assert sysctl({SWAP: 5}, signed_spec=spec)["reason"] == "Refused"
    assert sysctl({FORWARD: 1}, signed_spec=spec, state="absent")["reason"] == "Refused"
    assert sysctl({FORWARD: 1}, signed_spec=spec)["state"] == "converged"
    assert lines(host) == [f"{FORWARD} = 1"]


def test_the_helper_merges(host, monkeypatch):
    def send(request, *unused):
        with monkeypatch.context() as as_root:
            as_root.setattr(single_unit, "needs_helper", lambda: False)
            return ask(json.loads(json.dumps(request)))

    monkeypatch.setattr(single_unit, "needs_helper", lambda: True)
    monkeypatch.setattr(through_helper, "_call", send)
    sysctl({FORWARD: 1, MAPS: 70000}, exclusive=True)
    sysctl({SWAP: 5})
    sysctl({MAPS: 0}, state="absent")
    assert lines(host) == [f"{FORWARD} = 1", f"{SWAP} = 5"]
    sysctl({SWAP: 5}, exclusive=True)
    assert lines(host) == [f"{SWAP} = 5"]


@pytest.mark.parametrize(
    "fields",
    [
        {"remove": True, "exclusive": True},
        {"remove": True, "settings": None},
    ],
)
def test_the_helper_refuses_a_contradictory_request(host, fields):
    assert ask(UNIT, **fields)["reason"] == "Refused"
    assert host.calls == []


# -- config.toml


@pytest.mark.parametrize("allowed", [f'["{PERF}"]', '"fs.suid_dumpable, kernel/perf_event_paranoid"'])
def test_root_can_allow_a_hardening_key_to_be_lowered(host, allowed):
    assert "[sysctl] allowed_keys in /etc/bcd/config.toml" in role({"sysctl": {PERF: 1}})["msg"]
    host.put(CONFIG, f"[sysctl]\nallowed_keys = {allowed}\n")
    assert_quiet(host, lambda: role({"sysctl": {PERF: -1}}))
    assert lines(host) == [f"{PERF} = -1"]
    assert ask(UNIT, settings={"kernel.kptr_restrict": 0})["reason"] == "Refused"
    assert ask(UNIT, settings={"kernel.kptr_restrict": 0}, allowed_keys=["kernel.kptr_restrict"])["reason"] == "Refused"
    host.put(CONFIG, "")
    assert role({"sysctl": {PERF: -1}})["units"][0]["reason"] == "Refused"


def test_root_cannot_allow_a_key_that_runs_a_program(host):
    host.put(CONFIG, 'sysctl.allowed_keys = ["kernel.core_pattern"]\n')
    result = sysctl({"kernel.core_pattern": "core"})
    assert result["reason"] == "Refused"
    assert "cannot allow kernel.core_pattern" in result["warnings"][0]


@pytest.mark.parametrize("text", ["units = false", "[hosts]\nunits = false", "[host]\nUnit = 0", "host_units = false"])
def test_every_run_warns_about_a_misplaced_restriction(host, text):
    host.put(CONFIG, text)
    journal = []
    results = [role({}), sysctl({SWAP: 5}), sysctl({SWAP: 5}), sysctl({SWAP: 5}, check=True), ask(UNIT)]
    agent.run(journal.append)
    for warning in [result["warnings"][0] for result in results] + journal[:1]:
        assert warning.endswith("is ignored. Did you mean [host] units?")


@pytest.mark.parametrize("own", [{}, {FORWARD: 1}], ids=["section only", "shared"])
def test_mistyped_unit_name_keeps_the_keys_of_the_section(host, own):
    role({"sysctl": {SWAP: 10}}, writer="fleet")
    if own:
        sysctl(own)
    before = state(host)
    assert role({"sysclt": {SWAP: 10}}, writer="fleet")["section"]["state"] == "FAILED"
    assert state(host) == before
    role({}, writer="fleet")
    assert lines(host) == ([f"{FORWARD} = 1"] if own else [])


def test_section_owns_the_keys_that_it_set_beside_a_refused_unit(host):
    role({"sysctl": {SWAP: 10, MAPS: 70000}, "cpus": {}})
    role({"sysctl": {SWAP: 10}})
    assert lines(host) == [f"{SWAP} = 10"]
