# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest

from tests.real.packages.hosts import GpuHost
from tests.real.packages.managers import Manager


@pytest.fixture
def manager(tmp_path, distribution):
    """The real package manager of the `distribution` that the test is parametrised with."""
    return Manager(tmp_path / "manager", distribution)


@pytest.fixture
def host(manager):
    return GpuHost(manager)
