# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout and its rollback change only what the section names, on a host where tasks have set other things."""

from __future__ import annotations

import pytest

from tests.unit.fakes.tasks import run_task
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import CONTAINERS, MPS, TOOLKIT, apply, drained, new_driver, on, refuse_power_limits

pytestmark = pytest.mark.slow

DROP_IN = "/etc/sysctl.d/90-bcd.conf"
SWAPPINESS = {"sysctl": {"vm.swappiness": 10}}
LIMIT = {"gpu-settings": {"powerLimitWatts": 300}}


def set_by_task(host, key, value):
    host.put(f"/proc/sys/{key.replace('.', '/')}", "0\n")
    assert "msg" not in run_task("sysctl", values={key: value})


def boot_keys(host):
    lines = [line for line in (host.text(DROP_IN) or "").splitlines() if not line.startswith("#")]
    return dict(line.replace(" ", "").split("=") for line in lines)


def fail_rollout(site, section):
    """The section gets a power limit that the GPUs refuse."""
    refuse_power_limits(site.host)
    assert site.run("rollout", section={**section, **LIMIT}).has_failed
    site.host.machine.faults.clear()


def roll_back(site, section):
    run = site.run("rollout", section={**section, **LIMIT}, rollback=True)
    assert "was rolled back and verified" in run.summary
    return run


@on("slurm")
def test_a_rollout_removes_the_unit_that_it_names_and_no_other(host, site, admin):
    with drained(site):
        apply(admin, {**SWAPPINESS, **MPS})

    assert_done(site.run("rollout", section={"gpu-sharing": "absent"}))

    assert not host.machine.mps
    assert boot_keys(host) == {"vm.swappiness": "10"}
    assert site.run("rollout", section={"gpu-sharing": "absent"}).stats["changed"] == []


@on("slurm")
def test_a_rollout_of_one_unit_leaves_a_named_removal_for_later(host, site, admin):
    apply(admin, SWAPPINESS)

    assert_done(site.run("rollout", section={**LIMIT, "sysctl": "absent"}, bcd_converge_only=["gpu-settings"]))

    assert boot_keys(host) == {"vm.swappiness": "10"}


@on("slurm")
def test_remove_units_removes_what_the_section_lacks_except_from_a_task_that_is_not_exclusive(host, site, admin):
    apply(admin, SWAPPINESS)
    set_by_task(host, "vm.overcommit_memory", 1)
    host.put("/proc/sys/vm/dirty_ratio", "20\n")
    run_task("sysctl", values={"vm.dirty_ratio": 5}, exclusive=False)

    assert_done(site.run("rollout", section=LIMIT, remove_units=True))

    assert boot_keys(host) == {"vm.dirty_ratio": "5"}


@on("slurm")
def test_a_rollback_keeps_the_key_that_a_task_has_set_since_the_failure(host, site, admin):
    apply(admin, SWAPPINESS)
    fail_rollout(site, SWAPPINESS)
    set_by_task(host, "vm.overcommit_memory", 1)

    roll_back(site, SWAPPINESS)

    assert boot_keys(host) == {"vm.swappiness": "10", "vm.overcommit_memory": "1"}
    apply(admin, {"sysctl": {}})
    assert boot_keys(host) == {"vm.overcommit_memory": "1"}


@on("slurm")
def test_a_rollback_returns_a_key_to_the_task_that_had_set_it(host, site, admin):
    set_by_task(host, "vm.swappiness", 10)
    fail_rollout(site, {"sysctl": {"vm.swappiness": 1}})

    roll_back(site, {"sysctl": {"vm.swappiness": 1}})

    apply(admin, {"sysctl": {}})
    assert boot_keys(host) == {"vm.swappiness": "10"}


@on("slurm")
def test_a_rollback_restores_a_unit_that_the_rollout_has_removed(host, site, admin):
    apply(admin, SWAPPINESS)
    section = {"sysctl": "absent", "cpu": "absent"}
    fail_rollout(site, section)
    assert boot_keys(host) == {}

    run = roll_back(site, section)

    assert boot_keys(host) == {"vm.swappiness": "10"}
    assert "cpu" not in run.summary


@on("docker")
def test_a_new_driver_is_refused_if_the_rollout_stops_managing_the_cdi_spec(host, site, admin):
    host.ask(("systemctl", "disable", "--now", "nvidia-cdi-refresh.service", "nvidia-cdi-refresh.path"))
    apply(admin, TOOLKIT)
    loaded = host.machine.loaded

    section = {**new_driver(host), "container-toolkit": "unmanaged"}
    run = site.run("rollout", section=section, pause_containers=CONTAINERS)

    assert "does not regenerate" in run.summary
    assert host.machine.loaded == loaded


@on("slurm")
def test_a_tasks_setting_for_a_replaced_gpu_skips_the_host_and_does_not_abort_the_run(host, site, admin):
    gpu = host.machine.cards[0]
    apply(admin, LIMIT)
    assert "msg" not in run_task("gpu_settings", gpus=[{"select": {"uuid": gpu.uuid}, "power_limit_watts": 400}])
    gpu.uuid = gpu.uuid[:-1] + "f"
    host.ask(("systemctl", "restart", "slurmd.service"))

    run = site.run("rollout", section={**LIMIT, **SWAPPINESS})

    assert not run.error
    assert "Cannot plan the host" in run.summary
