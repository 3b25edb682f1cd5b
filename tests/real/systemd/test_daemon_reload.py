# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No reload of systemd takes a GPU from a container, with real podman and runc. The tests run in their order."""

from __future__ import annotations

import json

import pytest

from tests.real import device_filter
from tests.real.cgroups import CHARACTER_DEVICES
from tests.real.systemd.host_state import unit_property

SERVICE = "bcd-agent.service"
HOOK = "the GPUs from container hook (busybox)"
FIND = """
import sys
sys.path.insert(0, "/usr/lib/bcd/bcd.pyz")
from bcd.engine.host import Host
from bcd.tenants.device_rules import cut_off_scopes
print(*cut_off_scopes(Host()))
"""

PLUGIN = "bcd-device-plugin.service"
TENANTS = """
import sys
sys.path.insert(0, "/usr/lib/bcd/bcd.pyz")
from bcd.engine.host import Host
from bcd.nvidia.driver import DRIVER
from bcd.tenants.account import read_tenants
from bcd.tenants.model import Kind
host = Host()
host.exists = lambda path: path == DRIVER or Host.exists(host, path)
print(*(tenant.name[:12] for tenant in read_tenants(host, kinds=[Kind.GPU_CONTAINER])))
"""


@pytest.fixture(scope="module")
def scopes(host):
    """Containers without a GPU, with one through CDI, and with one that is added as NVIDIA's hook adds it."""
    host.run("mkdir -p /srv/rootfs; cp /usr/bin/busybox /srv/rootfs/; mknod -m 666 /dev/nvidia0 c 195 0")
    start = "podman run -d --network=none --ulimit=host --name={} {} --rootfs /srv/rootfs:O /busybox sleep inf"
    options = {
        "plain": "",
        "monitor": "--volume=/dev:/dev",
        "library": "--volume=/dev:/dev --volume=/usr/bin/busybox:/usr/lib/libcuda.so.550.163.01",
        "cdi": "--device=example.com/gpu=a",
        "hook": "--volume=/dev/nvidia0:/dev/nvidia0:dev",
    }
    device = {"name": "a", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}
    host.write("/etc/cdi/a.json", json.dumps({"cdiVersion": "0.5.0", "kind": "example.com/gpu", "devices": [device]}))
    found = {name: f"libpod-{host.run(start.format(name, it)).stdout.strip()}.scope" for name, it in options.items()}
    assert not has_gpu(host, "hook")
    allow_gpu(host, found["hook"])
    assert has_gpu(host, "hook")
    return found


def allow_gpu(host, scope):
    """Change a scope's device rules in the kernel without telling systemd, as NVIDIA's hook does."""
    if host.cgroup_v2:
        device_filter.allow_only(f"/proc/{host.pid}/root/sys/fs/cgroup/machine.slice/{scope}", CHARACTER_DEVICES)
    else:
        host.run(f"echo 'c 195:0 rw' >/sys/fs/cgroup/devices/machine.slice/{scope}/devices.allow")


def has_gpu(host, name):
    """An open that the cgroup allows finds no driver behind the node."""
    host.run("systemd-run --wait --slice=machine.slice true")  # a reload takes effect when a neighbour starts
    return "No such device" in host.run(f"podman exec {name} /busybox cat /dev/nvidia0", check=False).stderr


def test_the_services_are_installed_and_removed_without_a_reload(host, root, scopes):
    assert (run := root.play("enroll", bcd_enroll_helper=True)).rc == 0, run.messages
    host.run("for it in bcd-helper.socket bcd-agent.timer; do systemctl is-enabled $it; systemctl is-active $it; done")
    host.run(f"echo '# an earlier release' >>/etc/systemd/system/{SERVICE}")
    run = root.play("enroll", bcd_helper_state="absent")
    assert run.rc == 0, run.messages
    assert HOOK in str(run.tasks) + run.messages
    assert host.run("find /etc/systemd -name 'bcd-helper*'").stdout == ""
    assert has_gpu(host, "hook")


def install_plugin(root, *resources):
    role = {"ansible.builtin.include_role": {"name": "bettercompute.bcd.bcd_device_plugin"}}
    tasks = [{**role, "vars": {"bcd_device_plugin_gpu_resource": name}} for name in resources]
    return root.play([{"hosts": "all", "gather_facts": False, "tasks": tasks}])


def test_exactly_the_containers_that_were_given_a_gpu_are_tenants(host, scopes):
    expected = [scopes[name].removeprefix("libpod-")[:12] for name in ("library", "cdi", "hook")]
    assert host.run("python3", "-c", TENANTS).stdout.split() == expected


@pytest.mark.matrix
def test_the_device_plugin_is_installed_but_not_changed(host, root, scopes):
    run = install_plugin(root, "bcd.dev/gpu", "bcd.dev/gpu", "example.com/new")
    checks = [task["status"] for task in run.tasks if "can take effect" in task["task"]]
    assert checks == ["ok", "ok", "failed"], run.messages
    assert HOOK in run.messages, run.messages
    assert "example.com/new" not in host.read("/etc/systemd/system/bcd-device-plugin.service")
    assert has_gpu(host, "hook")


@pytest.mark.matrix
def test_settings_that_an_interrupted_run_wrote_fail_until_they_can_take_effect(host, root, scopes):
    host.run(f"sed -i 's|=bcd.dev/gpu |=example.com/new |' /etc/systemd/system/{PLUGIN}")
    run = install_plugin(root, "example.com/new")
    assert run.rc != 0, run.messages
    assert HOOK in run.messages, run.messages
    assert has_gpu(host, "hook") is True, run.messages


def test_exactly_the_containers_that_a_reload_cuts_off_are_found(host, scopes):
    assert host.run("python3", "-c", FIND).stdout.split() == [scopes["hook"]]
    host.run("systemctl daemon-reload")
    assert has_gpu(host, "cdi") is True
    assert has_gpu(host, "hook") is False


@pytest.mark.matrix
def test_the_device_plugin_is_restarted_once_although_that_reload_hid_the_change(host, root, scopes):
    assert unit_property(host, PLUGIN, "NeedDaemonReload") == "no"
    run = install_plugin(root, "example.com/new", "example.com/new")
    assert [task["result"]["changed"] for task in run.tasks if f"Start {PLUGIN}" in task["task"]] == [True, False]
    assert "=example.com/new" in host.run(f"cat /proc/{unit_property(host, PLUGIN, 'MainPID')}/cmdline").stdout


@pytest.mark.matrix
def test_the_reload_follows_once_the_container_has_ended(host, root, scopes):
    host.run(f"podman rm --force --time=0 hook; touch /etc/systemd/system/{SERVICE}")
    assert unit_property(host, SERVICE, "NeedDaemonReload") == "yes"
    assert (run := root.play("enroll", bcd_enroll_helper=False)).rc == 0, run.messages
    assert unit_property(host, SERVICE, "NeedDaemonReload") == "no"
