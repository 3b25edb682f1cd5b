# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The site's own task writes daemon.json in every run, and its handler restarts Docker."""

from __future__ import annotations

import json

import pytest

from tests.real.systemd.host_state import unit_property
from tests.real.systemd.playbooks import Login

UNITS = {"container-toolkit": {"cdiOnly": False, "runtimes": ["docker"]}}
SITE_KEYS = {"log-level": "warn"}
CONTAINERS = {"cdi": "--device=nvidia.com/gpu=0", "runtime": "--runtime=nvidia"}


def run_site(host, config):
    copy = {"dest": "/etc/docker/daemon.json", "content": json.dumps(config), "mode": "0644"}
    play = {
        "hosts": "all",
        "gather_facts": False,
        "pre_tasks": [{"ansible.builtin.copy": copy, "notify": "Restart Docker"}],
        "roles": ["bettercompute.bcd.bcd_converge"],
        "handlers": [{"name": "Restart Docker", "ansible.builtin.command": "systemctl restart docker"}],
    }
    host.run("systemctl reset-failed")  # Docker may start only three times a minute
    run = Login(host).play([play], bcd_converge_units=UNITS)
    assert run.state == "CONVERGED", run.messages
    assert set(host.run("docker ps --format={{.Names}}").stdout.split()) == set(CONTAINERS)
    return run


def printed_keys(run):
    warnings = " ".join(warning for task in run.tasks for warning in task["warnings"])
    text = warnings.partition("Add them to your version: ")[2]
    return json.JSONDecoder().raw_decode(text)[0] if text else None


@pytest.mark.matrix
def test_no_container_stays_dead_and_the_printed_keys_end_the_loop(host):
    host.run("apt-get update")
    assert printed_keys(Login(host).converge(UNITS)) is None
    for name, option in CONTAINERS.items():
        host.docker_run(name, option, "--restart=unless-stopped", "--stop-timeout=0")

    keys = printed_keys(run_site(host, SITE_KEYS))

    assert keys
    assert printed_keys(run_site(host, {**SITE_KEYS, **keys})) is None
    daemon = unit_property(host, "docker", "InvocationID")
    assert run_site(host, {**SITE_KEYS, **keys}).changed == 0
    assert unit_property(host, "docker", "InvocationID") == daemon
