# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import secrets
from contextlib import contextmanager

import pytest

from tests.real.kubernetes.control_plane import ControlPlane
from tests.real.kubernetes.worker import Worker


@pytest.fixture(scope="session")
def control_plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("control-plane")) as running:
        yield running


@contextmanager
def new_worker(control_plane):
    with Worker(f"worker-{secrets.token_hex(3)}", control_plane) as running:
        yield running
    control_plane.kubectl("delete", "--ignore-not-found", f"node/{running.name}")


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
