# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""defaultRuntime takes effect on the running Docker, and is undone, without a restart."""

from __future__ import annotations

import pytest

from tests.real.docker.host import VERSIONS
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.playbooks import Login


def toolkit(**settings):
    return {"container-toolkit": {"cdiOnly": False, "runtimes": ["docker"], "cdi": False, **settings}}


@pytest.mark.matrix
@pytest.mark.parametrize("host", [20, *VERSIONS], indirect=True)
def test_new_containers_follow_the_setting(host):
    assert Login(host).converge(toolkit()).state == "CONVERGED"
    daemon = unit_property(host, "docker", "InvocationID")
    on = toolkit(defaultRuntime=True)
    left = {"container-toolkit": "unmanaged"}
    changes = [
        (on, "nvidia"),
        (toolkit(defaultRuntime=False), "runc"),
        (on, "nvidia"),
        (left, "runc"),
    ]
    for number, (units, runtime) in enumerate(changes):
        run = Login(host).converge(units)
        assert run.state == "CONVERGED", run.messages
        host.docker_run(f"job{number}", "--stop-timeout=0")
        assert (
            host.run("docker", "inspect", "--format={{.HostConfig.Runtime}}", f"job{number}").stdout.strip() == runtime
        )
    assert unit_property(host, "docker", "InvocationID") == daemon
    assert len(host.run("docker ps --quiet").stdout.split()) == len(changes)
