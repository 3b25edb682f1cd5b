# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fixtures shared by the tests of several units."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.cluster.control_plane import Cluster
from tests.unit import real_machine

real_machine.install_guard()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    real_machine.is_allowed = item.get_closest_marker("real_machine") is not None


def pytest_runtest_logfinish():
    real_machine.is_allowed = True  # the same process may go on to other suites


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """A cluster of the test's own, which has a token to join with."""
    with Cluster() as made:
        made.token()
        yield made
