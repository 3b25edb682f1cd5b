# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Unset, `open` keeps the installed flavour wherever the branch and the GPUs allow it."""

from __future__ import annotations

import pytest

from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, bare, converge_driver, running

B200 = "2901"
TO_580 = {"branch": "580"}


@pytest.mark.parametrize(("suffix", "flavour"), [("", "proprietary"), ("-open", "open")])
def test_an_idle_driver_of_the_branch_stays(suffix, flavour):
    host = running(NEW, suffix)
    packages = dict(host.packages)
    assert converge_driver(host, TO_580).state == "converged"
    assert host.packages == packages
    assert host.running == f"{NEW} {flavour}"


@pytest.mark.parametrize("settings", [TO_580, {"version": NEWER}])
def test_another_branch_gets_the_same_flavour(settings):
    host = running(OLD)
    outcome = converge_driver(host, settings)
    assert outcome.state == "converged"
    assert outcome.warnings == ()
    assert host.running == f"{NEWER} proprietary"


def test_a_kernel_without_the_module_gets_the_flavour_of_the_packages():
    host = running(NEW)
    host.module_files.clear()
    host.boot()
    converge_driver(host, TO_580)
    assert not [name for name in host.packages if name.endswith("-open")]


def test_a_gpu_that_needs_the_open_module_gets_it():
    host = running(NEW, gpus=(B200,))
    outcome = converge_driver(host, TO_580)
    assert outcome.state == "converged"
    assert host.running.endswith(" open")
    assert "changes from proprietary to open" in outcome.warnings[0]


def test_a_first_driver_is_open():
    host = bare()
    converge_driver(host, TO_580)
    assert host.running == f"{NEWER} open"


def test_a_source_with_only_the_other_flavour_says_so():
    host = running(OLD)
    del host.repo["nvidia-headless-580-server"]
    assert "set open: true" in converge_driver(host, TO_580).failure.message
    assert host.running == f"{OLD} proprietary"
    assert converge_driver(host, {**TO_580, "open": True}).state == "converged"
