# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Real needrestart in automatic mode, as on Ubuntu Server 24.04. The tests depend on each other, in their order."""

from __future__ import annotations

import pytest

from tests.real.container import root_with
from tests.real.systemd.driver_state import loaded_driver
from tests.real.systemd.gpu_container import gpu_container
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import LIBRARIES, SONAME

pytestmark = pytest.mark.matrix

SERVER = f"""
import mmap, os, signal, socket
gpu = os.open("/dev/nvidia0", os.O_PATH)
library = mmap.mmap(os.open("{LIBRARIES}/{SONAME}", os.O_RDONLY), 0, mmap.MAP_PRIVATE, mmap.PROT_READ | mmap.PROT_EXEC)
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
signal.pause()
"""
SERVICE = "[Service]\nType=notify\nExecStart=/usr/bin/python3 /opt/server.py\n"
DROP_IN = "/etc/needrestart/conf.d/zz-bcd-nvidia.conf"
NEW_DRIVER = {"nvidia-driver": {"branch": "590"}, "container-toolkit": {}}


@pytest.fixture(scope="module")
def host():
    with gpu_container(root=root_with("needrestart", "needrestart")) as container:
        container.write("/etc/needrestart/conf.d/site.conf", "$nrconf{restart} = 'a';\n")
        container.write("/opt/server.py", SERVER)
        container.write("/etc/systemd/system/model-server.service", SERVICE)
        yield container


def server_pid(host):
    assert unit_property(host, "model-server", "ActiveState") == "active"
    return unit_property(host, "model-server", "MainPID")


def install_another_package(host):
    host.run("DEBIAN_FRONTEND=noninteractive apt-get --yes --reinstall install nvidia-kernel-support")


def test_an_installation_restarts_no_outdated_service(host, root):
    assert root.converge({"nvidia-driver": {"branch": "580"}}).state == "CONVERGED"
    host.run("systemctl start model-server")
    before = server_pid(host)
    host.run("NEEDRESTART_SUSPEND=1 apt-get --yes --reinstall install libnvidia-ml1")
    run = root.converge({"nvidia-driver": {"branch": "580"}, "container-toolkit": {}})
    assert "Install nvidia-container-toolkit" in str(run.steps)
    assert server_pid(host) == before


def test_a_gpu_service_keeps_its_pid_through_a_driver_change_and_the_next_update(host, root):
    before = server_pid(host)
    run = root.converge(NEW_DRIVER, "-e", "bcd_converge_spare_driver=false")
    assert list(run.pending["nvidia-driver"]) == ["RebootRequired"]
    assert server_pid(host) == before

    install_another_package(host)
    assert server_pid(host) == before


def test_needrestart_restarts_services_again_once_the_driver_is_loaded(host, root):
    host.run("systemctl stop model-server")
    run = root.converge(NEW_DRIVER)
    assert run.state == "CONVERGED", run.message
    assert loaded_driver(host).version == "590.44.01"
    host.run("systemctl start model-server")
    before = server_pid(host)
    host.run("DEBIAN_FRONTEND=noninteractive apt-get --yes --reinstall install libnvidia-ml1")
    assert server_pid(host) != before


def test_removing_the_unit_removes_the_drop_in(host, root):
    assert f"Remove {DROP_IN}" in root.converge({"nvidia-driver": "unmanaged"}).steps["nvidia-driver"]
    host.run(f"test ! -e {DROP_IN}")
