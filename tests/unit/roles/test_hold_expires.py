# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task's hold that has expired gives way if it is idle. Any other says how to release it."""

from __future__ import annotations

import errno

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices.idle_holds import release_expired
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import probe_holds
from tests.gpu.model import Process
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.hold_host import H100, KUBERNETES, describe, hold_host, uuids
from tests.unit.fakes.tasks import run_task
from tests.unit.fakes.tenants import end_process
from tests.unit.roles.hold_writers import (
    agent,
    devices,
    helper,
    inventory,
    release,
    start_workload,
    task,
    wanting,
)


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, hold_host())


def fill(host):
    task(wanting("old", expires="10m"))
    host.unix += 60
    task(wanting("young", expires="10m"))


@pytest.mark.parametrize("run", [task, helper, inventory])
def test_the_oldest_expired_hold_gives_way_and_stays_away(host, run):
    fill(host)
    assert "old is idle, and gives way in 9 min" in run(wanting("next"))["msg"]
    inventory()
    host.unix += 600
    assert not agent(host)["changed"]
    result = run(wanting("next"))
    assert (result["released"], result["bound"]) == (["old"], ["next"])
    assert "old has expired and is idle, so it gives way." in result["notes"]
    assert result.get("warnings", []) == []
    task({"allocation_id": "next"}, state="absent")
    agent(host)
    assert devices(host) == {"young": ["1"]}
    assert "old" not in host.text("/var/lib/bcd-hostconfig/asked.json").replace("hold", "")


def test_a_free_gpu_is_taken_before_that_of_an_expired_hold(host):
    task(wanting("old", expires=60))
    host.unix += 61
    task(wanting("next"))
    assert devices(host) == {"old": ["0"], "next": ["1"]}


def test_it_gives_way_to_an_id_to_memory_and_to_a_virtual_machine(host):
    large = {"memory_bytes": 40 << 30}
    needs = [
        lambda: task(wanting("next", {"id": "0"})),
        lambda: task(wanting("next", {"id": "1"}, limits=large)),
        lambda: task(wanting("next", {"id": "1"}), passthrough=[{"gpu": uuids(host)[0], "instance": "vm"}]),
    ]
    for need in needs:
        task(wanting("old", {"id": "0"}, expires=60, limits=large))
        host.unix += 61
        assert need()["released"] == ["old"]
        assert release("next")["released"] == ["next"]


def test_nothing_gives_way_to_a_hold_that_would_fail_anyway(host):
    fill(host)
    host.unix += 600
    assert task(wanting("next", {"count": 3}))["released"] == []


def test_a_reboot_ends_the_wait(host):
    fill(host)
    host.reboot()
    describe(host)
    assert task(wanting("next"))["released"] == ["old"]


@pytest.mark.parametrize("use", ["container", "process"])
@pytest.mark.parametrize("device", [{"count": 2}, {"id": "0"}])
def test_an_expired_hold_stays_while_it_is_used(host, use, device):
    task(wanting("old", expires=60))
    host.unix += 61
    if use == "container":
        start_workload(host, 70, "old", 0)
    else:
        host.machine.cards[0].processes.append(Process(70, "python3"))
    refused = task(wanting("next", device))
    assert "is assigned to old" in refused["msg"]
    assert "idle" not in refused["msg"]
    end_process(host, 70)
    host.machine.cards[0].processes.clear()
    assert task(wanting("next", device))["released"] == ["old"]


def test_an_expired_slot_is_idle_beside_the_process_of_another(host):
    task(wanting("old", {"id": "0/s0"}, expires=60))
    host.unix += 61
    host.machine.cards[0].processes.append(Process(70, "python3"))
    host.put("/proc/70/environ", "BCD_ALLOCATION_ID=old\0")
    assert task(wanting("next", {"id": "0/s0"}))["released"] == []
    host.put("/proc/70/environ", "BCD_ALLOCATION_ID=other\0")
    assert task(wanting("next", {"id": "0/s0"}))["released"] == ["old"]


def test_its_own_task_starts_the_wait_again_and_no_other_run_does(host):
    job = wanting("job", {"id": "0"}, expires=600)
    task(job)
    host.unix += 500
    assert not task(job)["changed"]
    host.unix += 500
    agent(host)
    assert "gives way in 100 s" in task(wanting("next", {"id": "0"}))["msg"]
    host.unix += 500
    assert task(job)["changed"]
    assert task(wanting("next", {"id": "0"}))["released"] == []
    assert task({**job, "expires": None})["changed"]
    host.unix += 5000
    assert task(wanting("next", {"id": "0"}))["released"] == []


def test_a_pass_that_is_killed_while_a_hold_gives_way_loses_no_gpu(monkeypatch):
    for call in range(1, 100):
        host = stand_in(monkeypatch, hold_host(H100))
        task(wanting("old", expires=60))
        host.unix += 61
        host.kill_at = len(host.calls) + call
        try:
            task(wanting("next", expires=60))
        except Killed:
            host.kill_at = 0
            agent(host)
            assert len(devices(host)) <= 1
            host.unix += 61
            assert task(wanting("last"))["bound"] == ["last"]
            assert [name for name in host.names("/etc/cdi") if "last" not in name] == ["nvidia.json"]
        else:
            break
    assert call > 10


def test_the_refusal_and_the_doctor_print_the_task_that_releases_an_idle_reservation(host):
    task(wanting("lab", {"count": 2}))
    host.unix += 10**6
    advice = task(wanting("next"))["msg"].partition("\n")[2]
    assert probe_holds(host).idle == (advice,)
    printed = yaml.safe_load(advice.partition("lab is idle. To release it, run this task on this host: ")[2])
    assert run_task("cdi_holds", **printed["bettercompute.bcd.cdi_holds"])["released"] == ["lab"]


def test_the_refusal_sends_the_owner_of_an_inventorys_hold_to_the_inventory(host):
    inventory(wanting("lab", {"count": 2}))
    assert "delete it from bcd_devices_assignments" in task(wanting("next"))["msg"]


@pytest.mark.parametrize(
    ("run", "more", "message"),
    [
        (inventory, {"expires": "10m"}, "only a task's hold takes"),
        (task, {"expires": "10m", "binding": KUBERNETES}, "a Kubernetes hold"),
        (task, {"expires": "soon"}, "such as 10m"),
        (task, {"expires": 0}, "such as 10m"),
        (task, {"expires": True}, "such as 10m"),
    ],
)
def test_an_expires_that_cannot_work_is_refused(host, run, more, message):
    assert message in run(wanting("job", **more))["msg"]
    assert devices(host) == {}


def test_an_expired_hold_that_its_task_lists_again_chooses_again_unless_its_workload_runs(host):
    job = wanting("nightly", expires=60)
    task(job)
    start_workload(host, 70, "nightly", 0)
    host.unix += 61
    assert task(job)["kept"] == ["nightly"]
    end_process(host, 70)
    host.unix += 61
    for number, card in enumerate(host.machine.cards):
        card.processes.append(Process(80 + number, "python3"))
    for _retry in range(2):
        assert "too few are free" in task(job)["msg"]
    host.machine.cards[1].processes.clear()
    assert task(job)["bound"] == ["nightly"]
    assert devices(host) == {"nightly": ["1"]}


def test_a_hold_that_gives_way_to_a_unit_lets_no_waiting_hold_in(host):
    task(wanting("old", {"count": 2}, expires=60))
    assert inventory(wanting("llm"))["failures"]
    host.unix += 61
    assert release_expired(host, StateFiles(host), None).changed
    assert devices(host) == {}
    assert agent(host)["bound"] == ["llm"]


def test_a_release_for_a_unit_that_fails_is_not_reported_as_done(host, monkeypatch):
    task(wanting("old", expires=60))
    host.unix += 61

    def refuse(path):
        raise OSError(errno.EROFS, "Read-only file system", path)

    monkeypatch.setattr(host, "remove", refuse)
    outcome = release_expired(host, StateFiles(host), None)
    assert "Read-only file system" in outcome.failure.message
    assert outcome.notes == ()
