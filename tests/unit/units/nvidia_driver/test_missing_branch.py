# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The error for a branch or version that no repository offers."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.image import ImageHost, for_image
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, UNIT, bare, converge_driver, running
from tests.unit.fakes.driver_machine import DriverMachine, ubuntu


def offering(*versions):
    return DriverMachine("ubuntu", ubuntu(*versions), ("2330",))


def error(host, settings):
    return converge_driver(host, settings).failure.message


def test_a_bare_host_is_told_the_offered_branches_and_auto():
    host = offering(OLD, NEW, NEWER)
    assert error(host, {"branch": "535"}).startswith(
        "nvidia-driver: No repository on this host (ubuntu 24.04) provides driver 535 (proprietary). Available "
        "branches: 550, 580. Choose one, or set repository to a source that has this driver. With branch: auto, "
        "the host gets the newest supported one for its GPUs."
    )
    assert converge_driver(host, {"branch": "auto"}).state == "converged"
    assert host.running == f"{NEWER} open"


@pytest.mark.parametrize("distribution", ["ubuntu", "debian", "rocky9", "rocky10", "sles"])
def test_every_listed_branch_can_be_installed(distribution):
    listed = error(bare(distribution), {"branch": "565"}).partition("Available branches: ")[2].partition(".")[0]
    for branch in listed.split(", "):
        assert converge_driver(bare(distribution), {"branch": branch}).state == "converged"


def test_a_branch_with_only_some_of_its_packages_is_not_listed():
    host = offering(OLD, NEW)
    del host.repo["nvidia-utils-550-server"]
    assert "Available branches: 580." in error(host, {"branch": "535"})


def test_auto_is_not_advised_where_it_keeps_a_driver_or_is_refused():
    host = bare()
    image = ImageHost(host, lambda _image: host.release)
    in_image = promises.converge_unit(for_image(UNIT, image), image, {"branch": "565"}).failure.message
    for message in (error(running(), {"branch": "565"}), in_image):
        assert "Available branches" in message
        assert "auto" not in message


def test_a_missing_version_gets_the_versions_of_its_branch_or_else_the_branches():
    assert f"Available versions: {NEW}, {NEWER}. Choose one" in error(offering(OLD, NEW, NEWER), {"version": "580.1.2"})
    assert "Available branches: 580. Choose one" in error(offering(NEW), {"version": OLD})


def test_an_index_without_drivers_gets_the_advice_on_sources():
    message = error(offering(), {"branch": "580"})
    assert "Set repository to a source that provides it" in message
    assert "restricted, universe and multiverse" in message
    assert "auto" not in message


def test_a_driver_of_the_other_flavour_than_the_default_needs_no_source():
    host = running(NEW)
    host.repo = {}
    assert converge_driver(host, {"branch": "580"}).state == "converged"
