# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run the molecule scenario of each role in a fresh container."""

from __future__ import annotations

import json
import re
import subprocess

import pytest

from tests.real.container import CHECKOUT, ansible_environment
from tests.real.systemd import shared_gpus

MAIN_ROLES = ("bcd_converge", "bcd_devices")
OTHER_ROLES = sorted(path.name for path in (CHECKOUT / "roles").iterdir() if path.name not in MAIN_ROLES)


@pytest.mark.parametrize("role", [*MAIN_ROLES, *(pytest.param(role, marks=pytest.mark.matrix) for role in OTHER_ROLES)])
def test_scenario(role, tmp_path):
    with shared_gpus.container() as host:
        if role == "bcd_devices":
            shared_gpus.install(host)
        if role == "bcd_helper":  # what the role bcd_config does first
            host.write("/etc/bcd/config.toml", "", mode=0o640)
            host.run("groupadd --system bcd; useradd --create-home --groups bcd member")
        inventory = tmp_path / "inventory.json"
        inventory.write_text(json.dumps({"containers": {"hosts": {host.name: host.variables()}}}))
        environment = {
            **ansible_environment(),
            "BCD_MOLECULE_INVENTORY": str(inventory),
            "MOLECULE_EPHEMERAL_DIRECTORY": str(tmp_path / "molecule"),
            "NO_COLOR": "1",
        }
        argv = ("molecule", "test", "--scenario-name", role)
        done = subprocess.run(
            argv, cwd=CHECKOUT, env=environment, input="", capture_output=True, text=True, check=False
        )
    assert done.returncode == 0, done.stderr + done.stdout
    # Molecule also passes a play that matches no host, and a verify step that finds no tests.
    verifications = len(list((CHECKOUT / "extensions/molecule" / role).glob("*/test_*.py")))
    assert len(re.findall(rf"^{host.name} +: ok=", done.stdout, re.MULTILINE)) >= 2, done.stdout
    assert len(re.findall(r"^=+ \d+ passed in", done.stdout, re.MULTILINE)) == verifications > 0, done.stdout
