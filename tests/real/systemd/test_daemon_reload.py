# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No reload of systemd takes a GPU from a container, with real podman and runc. The tests run in their order."""

from __future__ import annotations

import json

import pytest

from tests.real.systemd.host_state import unit_property

SERVICE = "bcd-agent.service"
FIND = """
import sys
sys.path.insert(0, "/usr/lib/bcd/bcd.pyz")
from bcd.engine.host import Host
from bcd.tenants.device_rules import cut_off_scopes
print(*cut_off_scopes(Host()))
"""


@pytest.fixture(scope="module")
def scopes(host):
    """Containers without a GPU, with one through CDI, and with one that is added as NVIDIA's hook adds it."""
    host.run("mkdir -p /srv/rootfs; cp /usr/bin/busybox /srv/rootfs/; mknod -m 666 /dev/nvidia0 c 195 0")
    start = "podman run -d --network=none --ulimit=host --name={} {} --rootfs /srv/rootfs:O /busybox sleep inf"
    options = {
        "plain": "",
        "monitor": "--volume=/dev:/dev",
        "cdi": "--device=example.com/gpu=a",
        "hook": "--volume=/dev/nvidia0:/dev/nvidia0:dev",
    }
    device = {"name": "a", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}
    host.write("/etc/cdi/a.json", json.dumps({"cdiVersion": "0.5.0", "kind": "example.com/gpu", "devices": [device]}))
    found = {name: f"libpod-{host.run(start.format(name, it)).stdout.strip()}.scope" for name, it in options.items()}
    host.run(f"echo 'c 195:0 rw' >/sys/fs/cgroup/devices/machine.slice/{found['hook']}/devices.allow")
    assert has_gpu(host, "hook")
    return found


def has_gpu(host, name):
    """An open that the cgroup allows finds no driver behind the node."""
    host.run("systemd-run --wait --slice=machine.slice true")  # a reload takes effect when a neighbour starts
    return "No such device" in host.run(f"podman exec {name} /busybox cat /dev/nvidia0", check=False).stderr


def test_the_services_are_installed_and_removed_without_a_reload(host, root, scopes):
    assert (run := root.play("enroll")).rc == 0, run.messages
    host.run("for it in bcd-helper.socket bcd-agent.timer; do systemctl is-enabled $it; systemctl is-active $it; done")
    host.run(f"echo '# an earlier release' >>/etc/systemd/system/{SERVICE}")
    run = root.play("enroll", bcd_helper_state="absent")
    assert run.rc == 0, run.messages
    assert scopes["hook"] in str(run.tasks) + run.messages
    assert host.run("find /etc/systemd -name 'bcd-helper*'").stdout == ""
    assert has_gpu(host, "hook")


def test_the_device_plugin_is_installed_but_not_changed(host, root, scopes):
    def role(**variables):
        return {"ansible.builtin.include_role": {"name": "bettercompute.bcd.bcd_device_plugin"}, "vars": variables}

    tasks = [role(), role(), role(bcd_device_plugin_gpu_resource="example.com/new")]
    run = root.play([{"hosts": "all", "gather_facts": False, "tasks": tasks}])
    checks = [task["status"] for task in run.tasks if "can take effect" in task["task"]]
    assert (checks, scopes["hook"] in run.messages) == (["ok", "ok", "failed"], True), run.messages
    assert "example.com/new" not in host.read("/etc/systemd/system/bcd-device-plugin.service")
    assert has_gpu(host, "hook")


def test_exactly_the_containers_that_a_reload_cuts_off_are_found(host, scopes):
    assert host.run("python3", "-c", FIND).stdout.split() == [scopes["hook"]]
    host.run("systemctl daemon-reload")
    assert (has_gpu(host, "cdi"), has_gpu(host, "hook")) == (True, False)


def test_the_reload_follows_once_the_container_has_ended(host, root, scopes):
    host.run(f"podman rm --force --time=0 hook; touch /etc/systemd/system/{SERVICE}")
    assert unit_property(host, SERVICE, "NeedDaemonReload") == "yes"
    assert (run := root.play("enroll", bcd_enroll_helper=False)).rc == 0, run.messages
    assert unit_property(host, SERVICE, "NeedDaemonReload") == "no"
