# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The real nvidia-persistenced with Ubuntu's unit file, and the order of the boot. The tests depend on each other."""

from __future__ import annotations

import pytest

from tests.gpu.persistenced import UBUNTU
from tests.real import install
from tests.real.container import wait_until
from tests.real.systemd.gpu_container import gpu_container
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import PROGRAMS

pytestmark = pytest.mark.matrix

DAEMON = "nvidia-persistenced.service"
UNITS = {"nvidia-driver": {"branch": "550", "open": False}, "gpu-settings": {"powerLimitWatts": 500}}
SCHEDULERS = ("kubelet", "rke2-agent", "snap.microk8s.daemon-kubelite", "slurmd")
SCHEDULER = "[Service]\nType=oneshot\nExecStart=cp /run/gpu/watts /run/gpu/%N\n[Install]\nWantedBy=multi-user.target\n"
# The daemon turns the mode on by opening the GPU through this library.
LIBRARY = """
#include <fcntl.h>
#include <stdlib.h>
int nvCfgGetPciDevices(int *count, int **devices) { *devices = calloc(4, sizeof(int)); return *count = 1; }
int nvCfgOpenPciDevice(void) { return creat("/run/gpu/persistent", 0666) >= 0; }
int nvCfgCloseDevice(void) { return 1; }
int nvCfgEnableUVMPersistence(void) { return 0; }
int nvCfgDisableUVMPersistence(void) { return 0; }
"""
SETUP = """
apt-get update; apt-get --yes install nvidia-driver; modprobe nvidia
systemctl disable --now nvidia-persistenced; useradd --system nvidia-persistenced
echo 'd /run/gpu 0777' >/etc/tmpfiles.d/gpu.conf; systemd-tmpfiles --create gpu.conf
"""


def mock_library():
    def build(folder):
        install.system_packages("gcc", "libc6-dev")
        (folder / "cfg.c").write_text(LIBRARY)
        install.run("gcc", "-shared", "-fPIC", "-o", folder / "cfg.so", folder / "cfg.c")

    return (install.cached("nvidia-cfg-mock", LIBRARY, build) / "cfg.so").read_bytes()


@pytest.fixture(scope="module")
def host():
    """A host whose daemon runs as packaged. The service `udev-rule` wants it, as Ubuntu's udev rule does."""
    package = install.debian_files("nvidia-persistenced", "trixie", "nvidia-persistenced")
    with gpu_container("debian") as host:
        host.run(SETUP)
        host.write("/usr/bin/nvidia-persistenced", (package / "usr/bin/nvidia-persistenced").read_bytes(), 0o755)
        host.write("/usr/lib/x86_64-linux-gnu/libnvidia-cfg.so.1", mock_library())
        host.write("/usr/local/sbin/nvidia-smi", (PROGRAMS / "nvidia-smi-settings").read_text(), 0o755)
        host.write(f"/usr/lib/systemd/system/{DAEMON}", UBUNTU)
        for name in SCHEDULERS:
            host.write(f"/etc/systemd/system/{name}.service", SCHEDULER)
        host.run("systemctl", "enable", *(f"{name}.service" for name in SCHEDULERS))
        host.run(f"systemd-run --unit=udev-rule -p Wants={DAEMON} -p After={DAEMON} sleep infinity")
        yield host


def converge(root):
    run = root.converge(UNITS, "-e", "bcd_converge_max_disruption=none")
    assert run.rc == 0, run.messages
    assert run.state == "CONVERGED", run.messages
    return run


def test_a_job_is_not_disturbed(host, root):
    before = unit_property(host, DAEMON, "InvocationID")
    assert unit_property(host, DAEMON, "ActiveState") == "active"
    assert not host.exists("/run/gpu/persistent")
    host.run("systemd-run --scope --unit=docker-job sleep infinity >/dev/null 2>&1 </dev/null &")
    wait_until(lambda: unit_property(host, "docker-job.scope", "ActiveState") == "active", "the job")
    converge(root)
    assert host.exists("/run/gpu/persistent")
    assert host.read("/run/gpu/watts") == "500\n"
    assert unit_property(host, DAEMON, "InvocationID") == before
    # Other units would answer a needed reload with a restart.
    assert [unit_property(host, name, "NeedDaemonReload") for name in (DAEMON, "containerd")] == ["yes", "no"]


def test_an_idle_host_loads_the_drop_in(host, root):
    host.run("systemctl stop docker-job.scope")
    assert converge(root).steps == {"nvidia-driver": ["Reload systemd's unit files (daemon-reload)"]}
    host.run(f"systemctl stop udev-rule; rm /run/gpu/persistent; systemctl restart {DAEMON}")
    assert unit_property(host, DAEMON, "StopWhenUnneeded") == "no"
    assert host.exists("/run/gpu/persistent")


def test_the_limit_is_back_before_the_schedulers_start(host):
    host.reboot()
    assert [host.read(f"/run/gpu/{name}") for name in SCHEDULERS] == ["500\n"] * len(SCHEDULERS)
    assert unit_property(host, DAEMON, "ActiveState") == "active"
    assert host.run("stat -c %U /run/gpu/persistent").stdout == "nvidia-persistenced\n"
