# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest

from tests.real.kubernetes.control_plane import ControlPlane
from tests.real.kubernetes.worker import new_worker


@pytest.fixture(scope="session")
def control_plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("control-plane")) as running:
        yield running


@pytest.fixture
def worker(control_plane):
    """A worker of the test's own that has not joined."""
    with new_worker(control_plane) as running:  # pylint: disable=contextmanager-generator-missing-cleanup
        yield running


@pytest.fixture(scope="module")
def shared_worker(control_plane):
    """A worker that the tests of a file share. It has not joined when the first test gets it."""
    with new_worker(control_plane) as running:  # pylint: disable=contextmanager-generator-missing-cleanup
        yield running
