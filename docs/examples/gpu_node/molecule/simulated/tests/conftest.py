# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connect testinfra to the simulated hosts."""

from __future__ import annotations

import os
import sys

import pytest
from testinfra.backend.base import BaseBackend
from testinfra.host import Host

SIMULATOR = os.path.join(os.environ["BCD_CLONE"], "tests/simulate.py")
FLEET = os.path.join(os.environ["MOLECULE_EPHEMERAL_DIRECTORY"], "fleet")


class SimulatorBackend(BaseBackend):
    NAME = "simulator"

    def run(self, command, *args, **kwargs):
        line = self.get_command(command, *args)
        return self.run_local("%s %s run %s %s %s", sys.executable, SIMULATOR, FLEET, self.hostname, line)


@pytest.fixture(scope="session", params=["gpu-01"])
def host(request):
    return Host(SimulatorBackend(request.param))
