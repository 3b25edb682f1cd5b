# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""IMEX is stopped for a GPU reset, a MIG mode or a move to vfio-pci, but never under a job on any GPU."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT as LAYOUT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT as VFIO
from tests.gpu.model import Process
from tests.unit.entry.helper import helped
from tests.unit.fakes.hold_host import hold_host
from tests.unit.fakes.mig_hosts import A100, host_of
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.sick_host import KMSG, reset
from tests.unit.fakes.vfio_host import VfioHost

IMEX = "nvidia-imex.service"


def for_reset(monkeypatch):
    host = helped.stand_in(monkeypatch, hold_host())
    host.put(KMSG, "")
    return host, lambda: reset("0")["state"]


def for_mig(_monkeypatch):
    host = host_of(A100, A100)
    settings = {"layout": "off", "gpus": [{"select": {"index": 0}, "layout": "3g.20gb"}]}
    return host, lambda: converge_unit(LAYOUT, host, settings).state


def for_vfio(_monkeypatch):
    host = VfioHost()
    return host, lambda: converge_unit(VFIO, host, {"gpus": [{"select": {"index": 0}}]}).state


@pytest.mark.parametrize("prepare", [for_reset, for_mig, for_vfio])
def test_imex_is_stopped_only_once_the_other_gpus_are_idle(monkeypatch, prepare):
    host, act = prepare(monkeypatch)
    host.services.add(IMEX, active=True)
    jobs = host.machine.cards[1].processes
    jobs.append(Process(4242, "python3"))
    host.sync()
    assert act() != "converged"
    assert not [call for call in host.calls if IMEX in call]
    jobs.clear()
    host.sync()
    assert act() == "converged"
    assert [call for call in host.calls if IMEX in call] == [f"systemctl stop {IMEX}", f"systemctl start {IMEX}"]


def test_a_reset_names_the_job_that_keeps_imex_running(monkeypatch):
    host, _act = for_reset(monkeypatch)
    host.services.add(IMEX, active=True)
    host.machine.cards[1].processes.append(Process(4242, "python3"))
    host.sync()
    assert "nvidia-imex has it open, and must keep running while process 4242" in reset("0")["msg"]
    assert host.calls == []
