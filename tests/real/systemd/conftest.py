# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest

from tests.real.container import Container
from tests.real.systemd.playbooks import Login


@pytest.fixture(scope="module")
def host():
    """One container for the tests of a file, which run in their order."""
    with Container() as container:
        yield container


@pytest.fixture(scope="module")
def root(host):
    return Login(host)
