# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day refuses a driver update that would mix two installations, or that would update nothing."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.unit.fakes.driver_hosts import NEW, OLD, bare, converge_driver, running, shown
from tests.updates import update_driver


@pytest.fixture
def host():
    host = running(NEW, "-open")
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    return host


def assert_update_is_refused(host, reason):
    before = shown(host)
    with pytest.raises(StepFailed, match=reason):
        update_driver(host, only_checks=False)
    assert shown(host) == before


def test_no_package_is_installed_over_a_runfile_driver(host):
    host.put("/usr/bin/nvidia-uninstall", "")

    assert_update_is_refused(host, "nvidia-uninstall")


def test_a_precompiled_kmod_is_not_replaced():
    host = bare("rocky9")
    converge_driver(host, {"branch": "580"})
    host.packages[f"kmod-nvidia-{NEW}-5.14.0-570"] = f"{NEW}-3.el9"

    assert_update_is_refused(host, "no precompiled kmod")


@pytest.mark.slow
def test_an_update_does_not_make_a_waiting_change_of_branch():
    host = running(OLD)
    assert converge_driver(host, {"branch": "580", "hold": True}, max_disruption="none").pending

    assert_update_is_refused(host, "Roll it out first")

    assert converge_driver(host, {"branch": "580", "hold": True}).state == "converged"
    update_driver(host, only_checks=False)


def test_a_branch_that_has_left_the_repositories_is_not_reported_as_current(host):
    for name, versions in host.repo.items():
        host.repo[name] = [version for version in versions if not version.startswith("580.")]

    assert_update_is_refused(host, "no longer offer.*another number, with allowNewKernel: true")

    assert converge_driver(host, {"branch": "550", "allowNewKernel": True}).state == "converged"
    update_driver(host, only_checks=False)
