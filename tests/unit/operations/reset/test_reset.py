# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""gpu_reset refuses GPUs in use, restores their settings, and survives a kill."""

from __future__ import annotations

import json
from itertools import count

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.reset_record import RECORD
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds import passthrough
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import blockers, claims
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.unit import UNIT as SETTINGS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT as LAYOUT
from tests.gpu.model import Fault
from tests.unit.entry.helper import helped
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.hold_host import hold_host, part, uuids
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.sick_host import KMSG, check, reset, verdicts, xid

PERSISTENCED = "nvidia-persistenced.service"


def tuned_host(monkeypatch):
    """A host whose settings were made by hand, so that no unit would restore them."""
    host = helped.stand_in(monkeypatch, hold_host())
    host.put(KMSG, "")
    part(host, 0, "3g.40gb", "1g.10gb")
    host.machine.cards[0].power, host.machine.cards[1].power = 400.0, 500.0
    host.machine.cards[1].compute_mode = "EXCLUSIVE_PROCESS"
    host.machine.drm = True
    host.services.add(PERSISTENCED)
    assert host.play(("systemctl", "start", PERSISTENCED)).rc == 0
    return host


@pytest.fixture
def host(monkeypatch):
    return tuned_host(monkeypatch)


def shown(host):
    machine = host.machine
    cards = [(machine.instances(at), card.power, card.compute_mode) for at, card in enumerate(machine.cards)]
    return cards, machine.clients[:], machine.drm, host.text(RECORD)


def resets(host):
    return [call.split()[-1] for call in host.calls if "--gpu-reset" in call]


def test_everything_is_restored(host):
    before = shown(host)
    result = reset("0", host.machine.cards[1].pci, uuids(host)[0])
    assert result["state"] == "converged"
    assert result["changed"] is True
    assert result["reset"] == uuids(host)
    assert resets(host) == uuids(host)
    assert shown(host) == before
    assert StateFiles(host).applied() == {}
    assert not host.exists("/etc/systemd/system/bcd-mig.service")


@pytest.mark.parametrize("options", [{"check_mode": True}, {"max_disruption": "service"}], ids=str)
def test_check_mode_and_a_disruption_limit_change_nothing(host, options):
    result = reset("0", **options)
    assert host.calls == []
    is_check_mode = "check_mode" in options
    assert result["reset"] == (uuids(host)[:1] if is_check_mode else [])
    assert [wait["reason"] for wait in result["pending"]] == ([] if is_check_mode else ["HeldBack"])


def state_file(path, **fields):
    return lambda host, gpu: host.put(path, json.dumps({"version": 1, **fields}).replace("UUID", gpu))


def bind_to_vfio(host, _gpu):
    host.sync()
    host.links[f"/sys/bus/pci/devices/{host.machine.cards[1].pci[4:].lower()}/driver"] = "../drivers/vfio-pci"


@pytest.mark.parametrize(
    ("use", "reason"),
    [
        (state_file(f"{claims.RECORDS}/job.json", devices=["UUID/s0"]), "allocation job holds"),
        (state_file(claims.RELEASING, releases={"pod": {"devices": ["UUID"]}}), "allocation pod holds"),
        (state_file(claims.RELEASING, releases=7), "every GPU is treated as held"),
        (state_file(passthrough.RECORD, gpus={"UUID": {"instance": "vm1", "started": 0}}), "to instance vm1"),
        (bind_to_vfio, "vfio-pci"),
        (lambda host, _gpu: host.machine.occupy(1), "process 4242 (python3)"),
    ],
)
@pytest.mark.parametrize("check_mode", [False, True])
def test_one_gpu_in_use_refuses_all(host, use, reason, check_mode):
    use(host, uuids(host)[1])
    result = reset("0", "1", check_mode=check_mode)
    assert result["reason"] == "Refused"
    assert reason in result["msg"]
    assert result["reset"] == []
    assert host.calls == []


@pytest.mark.parametrize("entry", ["7", "every", "-1", "0000:99:00.0"])
def test_an_unknown_gpu_refuses_all(host, entry):
    result = reset("0", entry)
    assert result["reason"] == "Refused"
    assert entry in result["msg"]
    assert host.calls == []


def test_a_busy_neighbour_is_left_alone(host):
    host.machine.occupy(1)
    assert reset("0")["state"] == "converged"
    assert resets(host) == uuids(host)[:1]


def test_a_failed_reset_restarts_the_services_and_keeps_the_findings(host):
    before = shown(host)
    xid(host, 0, 48)
    host.machine.faults.append(Fault("--gpu-reset", rc=255, text="In use by another client"))
    result = reset("0")
    assert "In use by another client" in result["msg"]
    assert result["reset"] == []
    assert shown(host) == before
    assert verdicts(check()) == {"xid-48": "reset"}


def test_a_reset_cures_what_came_before_it_only(host):
    host.machine.cards[0].health.update(volatile=3, remap_pending=1)
    xid(host, 0, 48)
    check()
    real = host.programs["nvidia-smi"]

    def failing_again(on, argv):
        if "--gpu-reset" in argv:
            xid(host, 0, 119)
        return real(on, argv)

    host.programs["nvidia-smi"] = failing_again
    assert verdicts(reset("0")["health"]) == {"xid-119": "reset"}


def test_a_gpu_that_cannot_report_gets_the_applied_settings(host):
    converge_unit(LAYOUT, host, {"gpus": [{"select": {"index": 0}, "layout": "2g.20gb"}]})
    converge_unit(SETTINGS, host, {"powerLimitWatts": 350})
    host.machine.cards[0].dead = "fields"
    result = reset("0")
    assert result["state"] == "converged", result
    assert shown(host)[0][0] == (["2g.20gb"], 350, "DEFAULT"), result


@pytest.mark.slow
@pytest.mark.parametrize(
    "resume",
    [lambda _host: reset(), lambda _host: reset("0", "1"), lambda host: reapply(host, StateFiles(host), print)],
    ids=["finish", "again", "agent"],
)
def test_a_kill_at_any_change_loses_nothing(monkeypatch, resume):
    for change in count(1):
        host = tuned_host(monkeypatch)
        before = shown(host)
        host.kill_at = change
        try:
            reset("0", "1")
        except Killed:
            resume(host)
            assert shown(host) == before, host.calls[change - 1 :]
        else:
            break
    assert change > 12


def test_settings_applied_after_a_kill_are_not_undone(host):
    host.machine.faults.append(Fault("-pl", rc=255, text="Unknown Error", times=1))
    assert "msg" in reset("1")
    converge_unit(SETTINGS, host, {"powerLimitWatts": 350})
    assert reset()["state"] == "converged"
    assert host.machine.cards[1].power == 350
    assert host.text(RECORD) is None


def lose_settings_without_persistence(host):
    """As the driver does with an idle GPU that nothing has open."""
    real = host.programs["nvidia-smi"]

    def forgetting(on, argv):
        if "--gpu-reset" in argv:
            for card in host.machine.cards:
                card.power, card.compute_mode = 700.0, "DEFAULT"
        return real(on, argv)

    host.programs["nvidia-smi"] = forgetting


@pytest.mark.parametrize("gpu", ["0", "1"])
def test_the_other_gpus_get_back_what_they_lose_with_persistence_mode(host, gpu):
    before = shown(host)
    lose_settings_without_persistence(host)
    assert reset(gpu)["state"] == "converged"
    assert shown(host) == before


def test_a_neighbour_of_an_unfinished_reset_keeps_everything_in_its_own(host):
    before = shown(host)
    lose_settings_without_persistence(host)
    host.machine.faults.append(Fault("-pl", rc=255, text="Unknown Error"))
    assert "msg" in reset("1")
    host.machine.faults[-1] = Fault("-pl", rc=255, text="Unknown Error", times=2)  # the attempt before the reset
    assert reset("0")["state"] == "converged"
    assert shown(host) == before


def test_a_display_server_on_nvidia_drm_prevents_the_reset(host, monkeypatch):
    monkeypatch.setattr(blockers, "refcnt", lambda _host, _module: 1)
    result = reset("0")
    assert host.calls == []
    assert "Stop the display server" in result["msg"]


def test_a_gpu_on_vfio_is_refused_by_its_address(host):
    bind_to_vfio(host, None)
    result = reset(host.machine.cards[1].pci)
    assert host.calls == []
    assert "Take it from that machine" in result["msg"]


def test_a_gpu_that_does_not_return_fails_the_reset(host):
    lost = uuids(host)[1]
    nvidia_smi = host.programs["nvidia-smi"]

    def lose_gpu(_host, argv):
        answer = nvidia_smi(host, argv)
        if "--gpu-reset" in argv:
            del host.machine.cards[1]
        return answer

    host.programs["nvidia-smi"] = lose_gpu

    assert f"does not list {lost} after the reset" in reset("1")["msg"]
    assert lost in host.text(RECORD)
