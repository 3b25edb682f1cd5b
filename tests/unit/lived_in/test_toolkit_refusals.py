# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A toolkit version that cannot be installed is an error, both before a rollout and in its rollback."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.toolkit_version import require_toolkit
from tests.unit.fakes.package_sources import UNREACHABLE
from tests.unit.lived_in.host import TOOLKIT
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.test_kernel_updates import go_offline
from tests.unit.lived_in.test_toolkit_version import NEW, OLD, toolkit
from tests.unit.maintenance.host.test_downloads import set_phase
from tests.unit.units.nvidia_driver.test_source import MIRROR, StockHost


def check_toolkit(site, **settings):
    return site.run_module("_maintenance", False, {"request": "check_toolkit", "arguments": {"settings": settings}})


@pytest.fixture
def upgraded(host, admin):
    """A host without running containers, on which a rollout has set the toolkit's version for the first time."""
    for container in host.containers:
        host.play(("docker", "stop", container.name))
    host.apt.offer([TOOLKIT._replace(version=f"{NEW}-1")])
    set_phase(host, "applying")
    admin.converge(toolkit(version=NEW), ignore_rollout=True)
    assert host.version_of(TOOLKIT.name) == NEW
    return host


@on("docker")
def test_a_missing_version_fails_the_check(site):
    assert "provides version 1.99.0" in check_toolkit(site, version="1.99.0")["msg"]


def test_an_unreadable_repository_fails_the_check():
    host = StockHost()
    host.refresh_error = UNREACHABLE

    with pytest.raises(StepFailed, match="Cannot read"):
        require_toolkit({"version": NEW, "repository": MIRROR}, host, StateFiles(host))


@on("docker")
def test_a_rollback_fails_while_a_container_keeps_the_new_version(upgraded):
    for container in upgraded.containers:
        upgraded.start(container)

    with pytest.raises(StepFailed, match=f"did not return to {OLD}"):
        set_phase(upgraded, "rolling_back")


@on("docker")
def test_a_rollback_fails_while_the_mirror_is_down(upgraded):
    go_offline(upgraded)

    with pytest.raises(StepFailed, match=f"did not return to {OLD}.*Failed to fetch"):
        set_phase(upgraded, "rolling_back")
