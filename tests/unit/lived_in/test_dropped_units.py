# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit that its writer has dropped stays on the host. Neither the agent nor `patch` enforces its settings."""

from __future__ import annotations

import re

import pytest

from tests.gpu.fake import RELEASE
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import FABRIC_AND_LIMIT, apply, on
from tests.unit.lived_in.steering import ONLY_DRIVER
from tests.unit.lived_in.system_update import DRIVER_UPDATES, NEW_KERNEL, publish_updates, use_prebuilt_modules
from tests.unit.lived_in.test_waiting_changes import run_agent_in_a_drain

pytestmark = pytest.mark.slow
LOCKS_REMAIN = "No input lists nvidia-driver any more, but bcd's locks on the driver's packages remain."


def drop_driver(admin, **settings):
    apply(admin, {"nvidia-driver": {"branch": str(admin.host.machine.branch), **settings}})
    apply(admin, {})


def install_next_branch(host):
    """The site moves the host from 570 to 580 with apt."""
    host.play(("apt-mark", "unhold", *sorted(host.apt.held)))
    host.apt.set_up([["nvidia-headless-580-server-open", "nvidia-utils-580-server"]])
    host.boot()
    assert host.machine.branch == 580


def unlock_command(run):
    return tuple(re.search(r"`(apt-mark unhold [^`]+)`", " ".join(run.printed.split()))[1].split())


@on("workstation")
def test_patch_names_the_locks_of_a_dropped_driver_and_the_command_that_lifts_them(host, admin, site):
    drop_driver(admin, hold=True)
    loaded, locks = host.machine.loaded, set(host.apt.held)
    publish_updates(host)

    run = site.run("patch")

    assert_done(run)
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == loaded
    assert host.apt.held == locks
    assert LOCKS_REMAIN in run.summary

    host.play(unlock_command(run))
    run = site.run("patch")

    assert_done(run)
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.apt.held == set()
    assert LOCKS_REMAIN not in run.printed
    assert host.faults() == []


@on("workstation")
def test_a_dropped_prebuilt_driver_keeps_its_kernel_until_an_input_lists_it_again(host, admin, site):
    use_prebuilt_modules(host)
    drop_driver(admin, hold=True)
    loaded = host.machine.loaded
    publish_updates(host)

    run = site.run("patch")

    assert host.kernels.running == RELEASE
    assert host.machine.loaded == loaded
    assert 'converge nvidia-driver with branch: "580"' in run.summary

    apply(admin, {"nvidia-driver": {"branch": "580"}})

    assert_done(site.run("patch"))
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.faults() == []


@on("workstation")
def test_a_patch_of_only_a_dropped_driver_is_refused(host, admin, site):
    drop_driver(admin, hold=True)
    loaded = host.machine.loaded
    publish_updates(host)

    run = site.run("patch", **ONLY_DRIVER)

    assert run.has_failed
    assert f"bcd does not manage driver {loaded}" in run.summary
    assert host.machine.library == loaded


@on("kubernetes")
def test_neither_the_agent_nor_patch_undoes_the_branch_that_the_site_has_installed(host, admin, site):
    drop_driver(admin, hold=True)
    install_next_branch(host)

    run_agent_in_a_drain(host)

    assert host.machine.library.startswith("580.")

    publish_updates(host)
    run = site.run("patch")

    assert_done(run)
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.apt.held == set()
    assert "570" not in run.summary
    assert host.faults() == []


@on("slurm")
def test_a_rollout_restores_the_dropped_units_that_its_driver_undoes(host, admin, site):
    apply(admin, FABRIC_AND_LIMIT)
    apply(admin, {})

    assert_done(site.run("rollout", section={"nvidia-driver": {"branch": host.next_branch}}))

    assert host.machine.loaded == host.next_version
    assert {card.power for card in host.machine.cards} == {300}
    assert host.faults() == []


@on("slurm")
def test_a_reboot_does_not_bring_back_a_dropped_power_limit_that_the_site_has_ended(host, admin, site):
    apply(admin, {"gpu-settings": {"powerLimitWatts": 300}})
    apply(admin, {})
    host.play(("systemctl", "disable", "bcd-power-limits.service"))
    host.boot()
    limits = [card.power for card in host.machine.cards]

    assert_done(site.run("reboot", request="monthly"))

    assert [card.power for card in host.machine.cards] == limits
