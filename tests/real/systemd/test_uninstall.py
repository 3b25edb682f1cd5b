# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Uninstall on an enrolled host with real systemd, apt and accounts, then a system update and a boot."""

from __future__ import annotations

import re

import pytest

from tests.real.container import wait_until
from tests.real.systemd.host_state import STATE, file_listing, unit_property
from tests.real.systemd.playbooks import Login
from tests.real.systemd.test_fabric_manager_at_boot import NAME, NEW, OLD, REPAIR, host  # noqa: F401 - a fixture

pytestmark = pytest.mark.matrix
UNITS = {
    "nvidia-driver": {"branch": "580", "hold": False},
    "fabric-manager": {},
    "sysctl": {"net.ipv4.tcp_fin_timeout": 7},
}
NOT_BCDS = r"\.wants/|^/run/container/|/bcd-test-"  # the links of kept services, and the files of the test bed
FIND = "find /etc /usr/lib /usr/local /var/lib /var/cache /run -xdev -name '*bcd*' -not -path '/run/systemd/*' -prune"


def uninstall(root, *options):
    run = root.play("uninstall", "--limit=all", *options)
    assert run.rc == 0, run.messages
    return run.tasks[0]["result"]


def test_an_enrolled_host_works_without_bcd(host):  # noqa: F811
    root = Login(host)
    root.converge({"nvidia-driver": {"version": OLD}})
    run = root.play("enroll", bcd_config_authorized_keys=["ssh-ed25519 AAAA unused"])
    assert run.rc == 0, run.messages
    root.converge(UNITS)
    host.run("apt-mark hold bash; systemctl stop bcd-agent.timer bcd-agent.service; systemctl start bcd-helper")
    assert host.run("apt-mark showhold").stdout.split() == ["bash", NAME]
    assert host.exists(f"/etc/systemd/system/{REPAIR}.service")
    assert "Only root" in Login(host, "bcd").play("uninstall", "--limit=all").messages

    etc_before = file_listing(host, "/etc")
    state_before = file_listing(host, STATE)
    preview = uninstall(root, "--check")
    assert file_listing(host, "/etc") == etc_before
    assert file_listing(host, STATE) == state_before

    host.run(f"systemd-run --unit=pass flock {STATE}/lock sh -c 'touch /run/held; sleep 8; ls /etc/bcd >/run/seen'")
    wait_until(lambda: host.exists("/run/held"), "another pass to take the lock")
    result = uninstall(root)
    assert host.read("/run/seen") == "config.toml\n"
    assert result["steps"] == preview["steps"]
    assert host.run("apt-mark showhold").stdout.split() == ["bash"]
    assert host.run("getent passwd bcd; getent group bcd; pgrep -f 'sbin/bc[d]'", check=False).stdout == ""
    assert host.run("systemctl list-units --no-legend 'bcd-[ah]*' 'bcd-fabric*'").stdout == ""
    left = {path for path in host.run(FIND).stdout.split() if not re.search(NOT_BCDS, path)}
    assert left <= result["kept"].keys()
    assert uninstall(root)["changed"] is False

    host.run("apt-get --yes dist-upgrade")
    version = host.run("dpkg-query", "-W", "-f", "${Version}", NAME).stdout
    assert version == f"{NEW}-1"
    host.reboot()
    assert {unit_property(host, name, "ActiveState") for name in (NAME, "docker")} == {"active"}
    assert "bcd" not in host.run("systemctl --failed").stdout
    assert root.play("enroll").rc == 0
