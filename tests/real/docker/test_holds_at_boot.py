# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Containers that start at boot get a whole hold, on a host without the agent. The tests run in their order.

The container may have no cgroup controllers, so the slice has no limits here. tests/lab/test_slices.py has them.
"""

from __future__ import annotations

import pytest

from tests.real.busybox import IMAGE
from tests.real.nvidia.container_gpus import MACHINE
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import LIBRARIES
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix

GPU = MACHINE.cards[1].uuid
DEVICE = f"bcd.dev/gpu={GPU}"
HOLD = {"allocation_id": "serve", "binding": "BINDING_HOLD", "devices": [GPU], "limits": {}, "env": ["TOKEN=dummy"]}
ENV_FILE = "/run/bcd/allocations/serve.env"
PROGRAM = "/var/lib/bcd-hostconfig/restore-holds.py"
OLD_LIBRARY, NEW_LIBRARY = (f"{LIBRARIES}/libnvidia-ml.so.{version}" for version in ("550.90.07", "550.163.01"))
QUADLET = f"""\
[Container]
ContainerName=quadlet
Rootfs=/srv/rootfs:O
Exec=/busybox sleep 1000
AddDevice={DEVICE}
EnvironmentFile={ENV_FILE}
Network=none
PodmanArgs=--ulimit=host --stop-timeout=0
[Install]
WantedBy=multi-user.target
"""
# A toolkit has had this order, with which a service between it and Docker makes a cycle.
REFRESH = "[Unit]\nAfter=multi-user.target\n[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"


def assert_runs(host, name):
    assert name in host.run("docker ps --format={{.Names}}").stdout.split(), host.run("journalctl -b -u docker").stdout


def test_a_hold_is_bound_only_once_docker_has_cdi(host):
    host.write(OLD_LIBRARY, "")
    host.run("mv /usr/bin/podman /opt")
    host.docker_run("web", "--restart=always", "--stop-timeout=0")
    units = {"container-toolkit": {}}
    result = Login(host).play("converge", bcd_converge_units=units, bcd_devices_assignments=[HOLD]).result
    if host.version == 26:
        assert result["bound"] == []
        assert "Restart Docker" in result["section"]["message"]
        host.run("systemctl restart docker")
        result = Login(host).hold([HOLD], 1)
    assert result["bound"] == ["serve"]
    assert result["state"] == "converged"
    host.run("docker", "run", "--rm", "--network=none", f"--device={DEVICE}", "--entrypoint=/bin/sh", IMAGE, "-c", ":")


def test_the_module_writes_the_same_program_as_the_cached_bcd(host):
    program = host.read(PROGRAM)
    host.run("rm", PROGRAM)
    tasks = [{"bettercompute.bcd.cdi_holds": {"assignments": [HOLD]}}]
    Login(host).play([{"hosts": "all", "gather_facts": False, "tasks": tasks}], bcd_program_pass=False)
    assert host.read(PROGRAM) == program


def test_containers_start_with_the_libraries_and_device_numbers_of_this_boot(host):
    host.docker_run("held", "--restart=always", "--stop-timeout=0", f"--device={DEVICE}")
    host.docker_run("unheld", "--restart=unless-stopped", "--stop-timeout=0", "--device=nvidia.com/gpu=0")
    host.docker_run("stopped", "--restart=unless-stopped", "--stop-timeout=0", f"--device={DEVICE}")
    host.run("docker stop stopped")
    host.write("/etc/containers/systemd/models/quadlet.container", QUADLET)
    host.write("/etc/systemd/system/nvidia-cdi-refresh.service", REFRESH)
    host.run("mv /opt/podman /usr/bin; mkdir /srv/rootfs; cp /usr/bin/busybox /srv/rootfs")
    host.run("systemctl --root=/ enable nvidia-cdi-refresh; rm -r /var/cache/bcd-hostconfig")
    host.run(f"mv {OLD_LIBRARY} {NEW_LIBRARY}; sed -i 's/ c 136 / c 195 10/' /opt/gpus.sh")
    host.covered["/proc/devices"] = host.covered["/proc/devices"].replace("136", "195")
    host.reboot()
    assert unit_property(host, "bcd-holds", "ActiveState") == "active", host.run("journalctl -b -u bcd-holds").stdout
    assert unit_property(host, "bcd-alloc-serve.slice", "ActiveState") == "active"
    assert "stopped" not in host.run("docker ps").stdout
    for name in ("held", "unheld"):
        assert_runs(host, name)
        assert " 195, 100 " in host.docker_exec(name, f"ls -l /dev/nvidia-uvm {NEW_LIBRARY}")
    assert "TOKEN=dummy" in host.run("podman exec quadlet /busybox env").stdout
    for service in ("docker", "containerd", "podman-restart", "quadlet"):
        assert "bcd-holds.service" in unit_property(host, service, "After")
    journal = host.run("journalctl -b").stdout
    assert "ordering cycle" not in journal
    assert "TOKEN=dummy" not in journal


def test_a_hung_driver_does_not_stop_docker_and_is_reported(host):
    host.run("mv /usr/bin/nvidia-smi /opt/working-smi")
    host.write("/usr/bin/nvidia-smi", "#!/bin/sh\nexec sleep 1000\n", 0o755)
    host.write("/etc/systemd/system/bcd-holds.service.d/short.conf", "[Service]\nTimeoutStartSec=6\n")
    host.write("/etc/systemd/system/bcd-cdi.service.d/short.conf", "[Service]\nTimeoutStartSec=1\n")
    host.reboot()
    assert_runs(host, "web")
    assert unit_property(host, "bcd-holds", "Result") == "timeout"
    assert "TOKEN=dummy" in host.read(ENV_FILE)
    host.run("mv /opt/working-smi /usr/bin/nvidia-smi; rm -r /etc/systemd/system/bcd-*.d; systemctl daemon-reload")
    assert [condition["type"] for condition in Login(host).hold([HOLD], 1)["conditions"]] == ["HoldsNotRestored"]
    host.run("systemctl restart bcd-holds")
    assert not host.exists("/run/bcd-holds.failed")


def test_the_last_release_removes_the_service(host):
    host.run("docker rm --force held; systemctl stop quadlet")
    assert Login(host).hold([], 2)["released"] == ["serve"]
    assert host.run("find /etc /var/lib/bcd-hostconfig -name '*-holds*'").stdout == ""
