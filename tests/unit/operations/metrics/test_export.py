# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import os
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.finished import Pass
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.lock import LockHeld
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics import export, families
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.families import exposition
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.history import (
    RECORD,
    History,
    with_pass,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.metrics_directory import metrics_file
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.entry.helper import helped
from tests.unit.fakes import sick_host
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.whole_host import UNITS, WholeHost
from tests.unit.report import patches

SYSCTL = {"sysctl": {"vm.swappiness": 10}}


@pytest.fixture
def host(monkeypatch, tmp_path):
    fake = WholeHost()
    fake.put(CONFIG, f'[metrics]\ntextfile_directory = "{tmp_path}"\n')
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    for module in (session, export):
        monkeypatch.setattr(module, "host_lock", lambda *_arguments: nullcontext())
    return fake


@pytest.fixture
def series(tmp_path):
    def read():
        lines = (tmp_path / "bcd.prom").read_text().splitlines()
        return {line.split()[0].removeprefix("bcd_"): int(line.split()[1]) for line in lines if line[0] != "#"}

    return read


def converge(units, check=False, **options):
    return section_result({**SECTION_OPTIONS, "units": units, **options}, check)


def last(series, section="host"):
    prefix = f'last_pass_result{{section="{section}",result="'
    return [name[len(prefix) : -2] for name, value in series().items() if name.startswith(prefix) and value]


def test_nothing_is_written_in_check_mode_or_without_the_setting(host, tmp_path):
    converge(SYSCTL, check=True)
    converge(None, check=True)
    holds_result({**HOLDS_OPTIONS, "assignments": []}, True)
    unit_result("sysctl", registry.unit, SingleUnitRequest({}, None, "gpu", RunContext()), True)
    host.put(CONFIG, "")
    assert "warnings" not in converge(SYSCTL)
    assert list(tmp_path.iterdir()) == []
    assert host.text(RECORD) is None


@pytest.mark.slow
def test_a_whole_host_with_a_hold(host, series):
    result = converge({**UNITS, "cpu": {"isolate": "1"}})
    now = series()
    assert now["reboot_required"] == 1
    assert last(series) == ["progressing"]
    for unit in result["units"]:
        assert now[f'unit_state{{unit="{unit["unit"]}",state="{unit["state"]}"}}'] == 1
    assert now["gpus_expected"] == now["gpus_seen"] == len(uuids(host)) > 0
    converge({"cpu": "absent"})
    assert series()['unit_state{unit="sysctl",state="converged"}'] == 1
    converge({"sysctl": "absent"})
    assert not [name for name in series() if "sysctl" in name]


def test_the_dates_of_patches_and_drains(host, series):
    def dates(*files):
        for file in files:
            host.put(*file)
        assert export.export_metrics(None) == []
        return {name.replace("_timestamp_seconds", ""): at for name, at in series().items() if "timestamp" in name}

    assert dates() == {}
    assert dates(patches.record("old")) == {'last_request{request="old"}': 0}
    assert dates(patches.watch(overdue_days=10))["patch_due"] == patches.at("2026-01-11")
    assert dates(patches.finished("2026-10"), patches.drain()) == {
        'last_request{request="2026-10"}': patches.at("2026-10-24"),
        "last_patch": patches.at("2026-10-24"),
        "patch_due": patches.at("2026-11-03"),
        'kept_drain{playbook="reboot"}': patches.at("2026-11-28"),
    }
    assert "patch_due" not in dates(patches.watch(overdue_days=0))


@pytest.fixture
def gpus(host, monkeypatch):
    fake = hold_host()
    fake.put(CONFIG, host.text(CONFIG))
    fake.put(sick_host.KMSG, "")
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    helped.stand_in(monkeypatch, fake)
    return fake


def test_holds_and_a_failed_assignment(gpus, series):
    first, second = (assign(name, uuids(gpus)[0]) for name in ("first", "second"))
    holds_result({**HOLDS_OPTIONS, "assignments": [first]}, False)
    assert series()["holds"] == 1
    assert last(series, "devices") == ["converged"]
    holds_result({**HOLDS_OPTIONS, "assignments": [first, second]}, False)
    holds_result({**HOLDS_OPTIONS, "acknowledge": []}, False)
    assert series()["holds"] == 1
    assert last(series, "devices") == ["failed"]


def test_counting_holds_runs_no_program_and_an_unreadable_folder_counts_none(gpus):
    record = '{"devices": ["MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"]}'
    gpus.put("/var/lib/bcd-hostconfig/holds/by_uuid.json", record)
    gpus.put("/etc/cdi/bcd-damaged.json", "{")
    assert [family.samples for family in families.SOURCES["holds"](gpus)] == [[({}, 2)], [({}, 0)]]
    assert not gpus.asked
    gpus.unreadable.add("/etc/cdi")
    text = families.exposition(History(), gpus)
    assert 'bcd_unreadable{source="holds"} 1' in text
    assert "bcd_holds" not in text


def test_findings_come_and_go(gpus, series):
    def findings():
        return [name.partition("code=")[2] for name in series() if name.startswith("gpu_finding")]

    converge({})
    assert series()["gpu_health_monitored"] == 0
    assert findings() == []
    sick_host.xid(gpus, 0, 48)
    sick_host.check()
    assert series()["gpu_health_monitored"] == 1
    assert findings() == ['"xid-48",verdict="reset"}']
    sick_host.reset("0")
    assert findings() == []
    sick_host.xid(gpus, 0, 79)
    agent.run(print)
    assert findings() == ['"xid-79",verdict="reboot"}']


def test_a_finding_of_the_agent_needs_no_earlier_check(gpus, series):
    converge({})
    sick_host.xid(gpus, 0, 48)
    agent.run(print)
    assert [name for name in series() if name.startswith("gpu_finding") and 'code="xid-48"' in name]


def test_a_condition_lasts_until_its_unit_is_reconciled_without_it():
    def unit(name, *types):
        return {"unit": name, "state": "converged", "conditions": [{"type": it, "status": "true"} for it in types]}

    history = History()
    for finished, shown in (
        (Pass("host", [unit("gpu-sharing", "MPSDown")]), True),
        (Pass("host", error=Refused("No.")), True),
        (Pass("unit", [unit("sysctl")]), True),
        (Pass("unit", [unit("gpu-sharing")]), False),
    ):
        history = with_pass(history, finished, 1)
        assert ('bcd_condition{unit="gpu-sharing",type="MPSDown"} 1' in exposition(history, FakeHost())) == shown


def test_metrics_cost_no_change_and_no_second_query(host, series):
    units = {name: UNITS[name] for name in ("nvidia-driver", "gpu-settings")}
    converge(units)
    host.asked.clear()
    assert not converge(units)["changed"]
    assert len(host.asked) == len(set(host.asked))


@pytest.mark.parametrize("cause", ["unit", "unknown unit", "no units", "excluded", "syntax", "lock", "step"])
def test_a_refused_or_failed_pass_shows_and_keeps_the_last_success(host, series, cause, monkeypatch):
    converge(SYSCTL)
    host.unix += 60
    units = {"unit": {"sysctl": {"not a key": 1}}, "unknown unit": {'x"\n': {}}, "no units": None}.get(cause, SYSCTL)
    if cause in ("excluded", "syntax"):
        host.put(CONFIG, host.text(CONFIG) + ("[host]\nunits = false\n" if cause == "excluded" else "[\n"))
    elif cause == "step":
        host.unreadable.add("/etc/sysctl.d/90-bcd.conf")
    elif cause == "lock":

        def held(*_arguments):
            raise LockHeld("Another pass holds the lock.")

        monkeypatch.setattr(session, "host_lock", held)
    assert "msg" in converge(units)
    assert last(series) == ["failed" if cause in ("lock", "step") else "refused"]
    times = [series()[f'last_{kind}_timestamp_seconds{{section="host"}}'] for kind in ("pass", "success")]
    assert times == [host.unix, host.unix - 60]


def test_one_unit_does_not_hide_a_refused_section(host, series):
    converge(None)
    unit_result("sysctl", registry.unit, SingleUnitRequest({"vm.swappiness": 5}, None, "gpu", RunContext()), False)
    assert last(series) == ["refused"]
    assert last(series, "unit") == ["converged"]
    assert series()['unit_state{unit="sysctl",state="converged"}'] == 1


def test_the_agent_counts_repairs_and_shows_its_errors(host, series):
    converge(SYSCTL)
    for count in (1, 2):
        host.put("/proc/sys/vm/swappiness", "60\n")
        agent.run(print)
        assert series()["agent_repairs_total"] == count
    host.put("/var/lib/bcd-hostconfig/asked.json", "{")
    agent.run(print)
    assert last(series) == ["failed"]
    host.put(CONFIG, "[")
    agent.run(print)
    assert last(series) == ["refused"]


def test_a_damaged_history_is_kept_and_the_metrics_go_on(host, series):
    host.put(RECORD, "{")
    assert RECORD in converge(SYSCTL)["warnings"][0]
    assert host.text(RECORD) == "{"
    assert last(series) == ["converged"]


@pytest.mark.parametrize("directory", ['"{}/absent"', '"{}/link"', '"relative"', "3"])
def test_a_directory_that_cannot_be_used_is_only_a_warning(host, tmp_path, directory):
    (tmp_path / "link").symlink_to(tmp_path)
    host.put(CONFIG, f"[metrics]\ntextfile_directory = {directory.format(tmp_path)}\n")
    result = converge(SYSCTL)
    assert "msg" not in result
    assert result["section"]["state"] == "CONVERGED"
    assert os.listdir(tmp_path) == ["link"]
    assert result["warnings"][0].startswith("Metrics were not written.")


def test_links_in_the_directory_are_replaced_and_not_followed(host, series, tmp_path):
    (tmp_path / "other").write_text("kept")
    for name in ("bcd.prom", ".bcd.prom.bcd-new"):
        (tmp_path / name).symlink_to(tmp_path / "other")
    converge(SYSCTL)
    assert (tmp_path / "other").read_text() == "kept"
    assert last(series) == ["converged"]
    assert (tmp_path / "bcd.prom").stat().st_mode & 0o777 == 0o644


def test_spellings_of_one_directory_name_one_file():
    assert metrics_file({"metrics": {"textfile_directory": "//a/./b/"}}) == "/a/b/bcd.prom"
    with pytest.raises(Refused, match="absolute path"):
        metrics_file({"metrics": {"textfile_directory": "/a/.."}})


def test_a_unit_that_the_section_keeps_stays_in_the_metrics(host, series):
    unit_result("hugepages", registry.unit, SingleUnitRequest({"pages2m": 0}, exclusive=False), False)
    assert [unit["unit"] for unit in converge(SYSCTL)["units"]] == ["sysctl"]
    assert series()['unit_state{unit="hugepages",state="converged"}'] == 1
