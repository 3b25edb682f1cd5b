# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The faults that a sweep puts in place of an operation."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import render
from tests.unit.maintenance.support.clock import Killed
from tests.unit.maintenance.support.fleet import FAILURE, UNREACHABLE
from tests.unit.maintenance.support.machine import GUEST, HOLD, JOB, POD


def fail(_fleet, _machine, _perform):
    return FAILURE


def lose_before(_fleet, machine, _perform):
    machine.is_down = True
    return UNREACHABLE


def lose_after(fleet, machine, perform):
    perform()
    return lose_before(fleet, machine, perform)


def kill_before(_fleet, _machine, _perform):
    raise Killed


def kill_after(_fleet, _machine, perform):
    perform()
    raise Killed


def uncordon(fleet, machine, perform):
    fleet.reopened.add(machine.name)
    machine.cordoned_by, machine.has_disruption_budget = None, True
    machine.tenants.append(POD._replace(name="default/late"))
    return perform()


def resume(fleet, machine, perform):
    if machine.has_slurm:
        fleet.reopened.add(machine.name)
        machine.drained_by, machine.jobs_end_at = None, 10**6
        machine.tenants.append(JOB._replace(name="43"))
    return perform()


def bind_hold(_fleet, machine, perform):
    machine.tenants.append(HOLD)
    return perform()


def start_guest(_fleet, machine, perform):
    machine.tenants.append(GUEST)
    return perform()


def take_lease(fleet, machine, perform):
    other = lease.Lease("other", "rollout by someone else", int(fleet.clock.now))
    machine.disk.put(lease.PATH, render(other._asdict()))
    return perform()


FAULTS = [fail, lose_before, lose_after, kill_before, kill_after, uncordon, resume, bind_hold, start_guest, take_lease]
