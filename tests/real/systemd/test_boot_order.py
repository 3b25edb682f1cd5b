# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site's own order of NVIDIA's services, under real systemd. Those services are stand-ins."""

from __future__ import annotations

import pytest

from tests.real.systemd.gpu_container import gpu_container
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import PROGRAMS

pytestmark = pytest.mark.matrix

DAEMON, REFRESH = "nvidia-persistenced.service", "nvidia-cdi-refresh.service"
UNITS = {
    "nvidia-driver": {"branch": "580"},
    "container-toolkit": {"runtimes": []},
    "gpu-settings": {"powerLimitWatts": 500},
}
SERVICES = (REFRESH, DAEMON, "bcd-power-limits.service", "bcd-cdi.service", "bcd-cdi-watch.service")
ONESHOT = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n[Install]\nWantedBy=multi-user.target\n"


@pytest.fixture(scope="module")
def host():
    with gpu_container() as host:
        host.run("apt-get update; apt-get --yes install nvidia-driver-pinning-580")
        host.run("apt-get --yes install nvidia-open nvidia-container-toolkit; modprobe nvidia")
        host.write("/usr/local/sbin/nvidia-smi", (PROGRAMS / "nvidia-smi-settings").read_text(), 0o755)
        host.write(f"/usr/lib/systemd/system/{REFRESH}", ONESHOT)
        host.run(f"mkdir /run/gpu; systemctl enable {REFRESH}")
        yield host


def converge(root):
    run = root.converge(UNITS)
    assert run.state == "CONVERGED", run.messages


def findings(root):
    task = {"bettercompute.bcd.host_doctor": {"fail_on": "never"}}
    [doctor] = root.play([{"hosts": "all", "gather_facts": False, "tasks": [task]}]).tasks
    return [finding for finding in doctor["result"]["findings"] if finding["check"] == "boot-order"]


def test_a_pass_follows_the_sites_order(host, root):
    converge(root)
    assert findings(root) == []
    host.write(f"/etc/systemd/system/{REFRESH}.d/order.conf", f"[Unit]\nBefore={DAEMON}\n")
    [finding] = findings(root)
    assert REFRESH in finding["message"]
    assert "Converge the host." in finding["message"]

    converge(root)
    assert "cycle" not in host.run("systemd-analyze verify --man=no default.target", check=False).stderr
    host.reboot()
    started = [int(unit_property(host, name, "InactiveExitTimestampMonotonic")) for name in SERVICES]
    assert 0 not in started
    assert started[0] < started[1] < min(started[2:])
    assert findings(root) == []


def test_the_doctor_names_an_order_that_no_pass_can_follow(host, root):
    drop_in = f"/etc/systemd/system/{DAEMON}.d/late.conf"
    host.run(f"rm -r /etc/systemd/system/{REFRESH}.d")
    host.write(drop_in, "[Unit]\nAfter=multi-user.target\n")
    [finding] = findings(root)
    assert finding["level"] == "failure"
    assert DAEMON in finding["message"]
    assert "multi-user.target" in finding["message"]

    host.run("rm", drop_in)
    assert findings(root) == []
