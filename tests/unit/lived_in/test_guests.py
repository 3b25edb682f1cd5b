# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A virtual machine is a job, or else a declared server that must run again."""

from __future__ import annotations

import json
import re
from functools import partial

import pytest

from tests.unit.fakes.tenants import address, end_process, start_guest
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import driver_change, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workloads import line

pytestmark = [pytest.mark.slow, on("docker"), pytest.mark.sampled]
PID = 90000
DECLARED = {"bcd_maintenance_servers": ["router"]}


def start(host, name="router", pci="", cgroup="/machine.slice/machine-qemu.scope"):
    start_guest(host, PID, name, pci)
    host.put(f"/proc/{PID}/cgroup", f"0::{cgroup}\n")


def assert_patched(run):
    assert not run.has_failed, run.summary
    assert run.stats["proved"] == [NAME], run.summary


def printed_servers(run):
    return json.loads(re.search(r"bcd_patch_servers: (\[.*?\])", run.stats["left_out"][NAME])[1])


@pytest.fixture
def patch(host, site):
    host.put("/run/reboot-required", "")
    return partial(site.run, "patch")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "guest", [{}, {"name": "Windows 11 (old)"}, {"cgroup": "/system.slice/incus.service"}], ids=str
)
def test_a_guest_keeps_its_host_up_until_it_has_the_printed_declaration(host, patch, guest):
    start(host, **guest)
    before = snapshot(host)

    run = patch()

    assert run.stats["reasons"] == {NAME: "JobsRunning"}
    assert run.has_failed
    assert snapshot(host) == before
    assert_patched(patch(bcd_maintenance_servers=printed_servers(run)))


def test_the_declaration_covers_a_guest_with_a_gpu_but_not_under_a_rollout(host, site, patch):
    start(host, pci=address(host.machine.cards[-1]))
    assert printed_servers(patch(check=True)) == ["router"]
    assert patch(ignore_declared_jobs=True).stats["reasons"] == {NAME: "DevicesHeld"}
    assert driver_change(site)(**DECLARED).stats["reasons"] == {NAME: "DevicesHeld"}
    assert_patched(patch(**DECLARED))


@pytest.mark.quick
def test_a_server_that_stays_down_fails_its_host_until_it_runs(host, site, patch):
    start(host)
    assert "virtual machine router" in line(patch(check=True, **DECLARED), "Restarts with the host")

    run = patch(hook=after("reboot", lambda: end_process(host, PID)), **DECLARED)

    assert "virtual machine router no longer runs" in run.stats["failed"][NAME]
    assert site.run("reboot", **DECLARED).has_failed
    start(host)
    assert_patched(patch(**DECLARED))


def test_the_loss_of_a_server_can_be_accepted(host, patch):
    start(host)
    run = patch(hook=after("reboot", lambda: end_process(host, PID)), **DECLARED)
    assert "bcd_patch_ignore_lost: [guests]" in run.stats["failed"][NAME]
    assert_patched(patch(ignore_lost="guests", **DECLARED))


@pytest.mark.quick
def test_a_server_of_libvirt_needs_autostart(host, patch):
    start(host)
    host.put("/etc/libvirt/qemu/router.xml", "")
    assert "virsh autostart router" in patch(**DECLARED).stats["left_out"][NAME]
    host.put("/etc/libvirt/qemu/autostart/router.xml", "")
    assert_patched(patch(**DECLARED))


def test_a_guest_that_is_also_declared_a_job_ends_only_with_the_override(host, patch):
    start(host)
    both = {**DECLARED, "bcd_maintenance_jobs": ["rout*"]}
    assert patch(**both).stats["reasons"] == {NAME: "JobsRunning"}

    run = patch(hook=after("reboot", lambda: end_process(host, PID)), ignore_declared_jobs=True, **both)

    assert_patched(run)
    assert "virtual machine router" in line(run, "Did not come back")


def test_drain_tasks_may_move_a_guest(host, site, patch):
    start(host)
    assert printed_servers(patch(drain_tasks=site.task_file("idle.yml", lambda: None))) == ["router"]
    assert_patched(patch(drain_tasks=site.task_file("migrate.yml", lambda: end_process(host, PID))))
