# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How messages name containers."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.device_rules import describe_cut_off
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from tests.unit.fakes.hold_host import hold_host
from tests.unit.fakes.tenants import start_container, start_process

ID = "5a1e" * 16


@pytest.fixture
def host():
    host = hold_host()
    host.put("/etc/passwd", "root:x:0:0::/root:/bin/sh\nana:x:1000:1000::/home/ana:/bin/sh\n")
    return host


def described(host, kind=Kind.GPU_CONTAINER):
    return [tenant.description for tenant in read_tenants(host, kinds=[kind])]


def test_every_message_has_the_name_of_docker_s_container(host):
    host.put(f"/var/lib/docker/containers/{ID}/config.v2.json", json.dumps({"Name": "/lab"}))
    host.put(f"/run/systemd/transient/docker-{ID}.scope", "DevicePolicy=strict\n")
    start_container(host, 77, "/dev/nvidia0")
    start_process(host, 70, "containerd-shim-runc-v2", argv=("-namespace", "moby", "-id", ID))
    host.programs["docker"] = lambda *_: Answer(0, "false\n", "")
    assert described(host) == ["container lab (jupyter) has a GPU"]
    assert described(host, Kind.CONTAINER) == ["Docker container lab would stop without live-restore"]
    assert describe_cut_off(host).endswith("the GPUs from container lab (jupyter)")


@pytest.mark.parametrize(
    ("parent", "cgroup", "name"),
    [
        ("conmon", f"/machine.slice/libpod-{ID}.scope", "lab (jupyter)"),
        ("conmon", f"/user.slice/user-1000.slice/user@1000.service/libpod-{ID}.scope", "lab (jupyter) of user ana"),
        ("shim", f"/user.slice/user-7.slice/user@7.service/docker-{ID}.scope", f"{ID[:12]} (jupyter) of user 7"),
    ],
)
def test_podman_s_container_has_its_name_and_a_rootless_one_its_owner(host, parent, cgroup, name):
    start_process(host, 70, parent, argv=("--api-version", "1", "-c", ID, "-n", "lab", "--exit-dir", "/run"))
    start_container(host, 77, "/dev/nvidia0", cgroup=cgroup)
    host.put("/proc/77/status", "Name:\tjupyter\nPPid:\t70\n")
    assert described(host) == [f"container {name} has a GPU"]
