# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Docker is restarted only for what the running daemon cannot do."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.real.systemd.host_state import unit_property
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix
UNITS = {"container-toolkit": {"cdiOnly": False}}


def write_hook(host):
    hook = Path(__file__).with_name("runtime_hook.py").read_text()
    host.run("sleep 1")  # the files' times are compared in seconds
    host.write("/usr/bin/nvidia-container-runtime-hook", f"#!/usr/bin/python3\n{hook}", 0o755)


@pytest.mark.parametrize("host", [20, 28], indirect=True)
def test_a_new_toolkit_needs_a_restart_and_neither_its_update_nor_its_runtime_does(host):
    write_hook(host)
    with pytest.raises(RuntimeError, match="could not select device driver"):
        host.docker_run("early", "--gpus=all")
    host.run("apt-get update")
    assert "Restart docker" in str(Login(host).converge(UNITS, "--check").steps)
    assert Login(host).converge(UNITS).state == "CONVERGED"
    host.docker_run("gpus", "--gpus=all", "--stop-timeout=0")
    assert host.docker_exec("gpus", "ls /dev | grep 'nvidia[0-9]'").split() == ["nvidia0", "nvidia1"]

    host.run("rm -f /etc/docker/daemon.json; systemctl restart docker; docker start gpus")
    daemon = unit_property(host, "docker", "InvocationID")
    write_hook(host)
    host.run("apt-get install --yes --reinstall nvidia-container-toolkit")
    run = Login(host).converge({"container-toolkit": {"cdiOnly": False, "cdi": host.version > 20}})
    assert run.state == "CONVERGED", run.message
    assert unit_property(host, "docker", "InvocationID") == daemon
    assert "nvidia" in host.run("docker info --format={{.Runtimes}}").stdout
    assert "nvidia0" in host.docker_exec("gpus", "ls /dev")
