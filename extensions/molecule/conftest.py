# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connect testinfra to the scenario's container."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest
from testinfra.backend.base import BaseBackend
from testinfra.host import Host

pytest.register_assert_rewrite("extensions.molecule.hold_checks")


class ContainerBackend(BaseBackend):
    """Runs commands through the container's `enter` script. The Ansible backend would start Ansible for each one."""

    NAME = "container"

    def run(self, command, *args, **kwargs):
        return self.run_local("%s root sh -c %s", self.hostname, self.get_command(command, *args))


@pytest.fixture(scope="session")
def host():
    inventory = json.loads(Path(os.environ["BCD_MOLECULE_INVENTORY"]).read_text())
    [variables] = inventory["containers"]["hosts"].values()
    return Host(ContainerBackend(variables["container_enter"]))
