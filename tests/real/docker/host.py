# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A container that runs Debian's Docker with Compose on cgroup v2, and has the busybox image."""

from __future__ import annotations

import json

import pytest

from tests.real.busybox import IMAGE, busybox_image
from tests.real.container import Container, root_with

SUITES = {20: "bookworm", 26: "trixie", 28: "forky"}
VERSIONS = (26, pytest.param(28, marks=pytest.mark.matrix))
SERVICE_DEFAULTS = {"image": IMAGE, "pull_policy": "never", "network_mode": "none"}


class DockerHost(Container):
    """Docker has no daemon.json, and starts at every boot. `options` are those of Container."""

    def __init__(self, version=26, **options):
        clients = ("docker-cli", "docker-compose") if version > 20 else ()
        root = root_with("docker", "docker.io", *clients, suite=SUITES[version])
        super().__init__(root=root, cgroup_v2=True, **options)
        self.version = version

    def start(self):
        super().start()
        if not self.exists("/opt/busybox.tar"):
            self.write("/opt/busybox.tar", busybox_image())
            self.run("groupadd -f docker; systemctl enable --now docker; docker load --input=/opt/busybox.tar")

    def docker_run(self, name, *options):
        """Start a container that sleeps."""
        self.run("docker", "run", "--detach", "--pull=never", "--network=none", f"--name={name}", *options, IMAGE)

    def compose_up(self, name, **settings):
        """Start a Compose service that sleeps. Its container has the service's name."""
        service = {**SERVICE_DEFAULTS, "container_name": name, **settings}
        self.run(
            "docker",
            "compose",
            f"--project-name={name}",
            "--file=-",
            "up",
            "--detach",
            stdin=json.dumps({"services": {name: service}}),
        )

    def docker_exec(self, name, script):
        """Run a shell script in a container, and return its output."""
        return self.run("docker", "exec", name, "/bin/sh", "-c", script).stdout
