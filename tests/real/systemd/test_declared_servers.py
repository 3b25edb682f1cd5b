# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook patch on two hosts without a GPU, the first of which runs Debian's nginx and PostgreSQL."""

from __future__ import annotations

import re

import pytest

from tests.real.container import SHUTDOWN, Container, root_with, run_playbook, run_with_reboots
from tests.real.systemd.test_system_update import publish

INSTALL = "[Install]\nWantedBy=multi-user.target\n"
IDLE = "[Service]\nExecStart=sleep inf\n"
# After a boot, it starts once the verification has begun, and takes longer than ready_timeout.
LOADS = "TimeoutStartSec=300\nExecStartPre=sh -c 'mkdir /ran && exit; until rm /run/go; do sleep 1; done; sleep 8'\n"
UNITS = {
    "app-slow.service": IDLE + LOADS + INSTALL,
    "app-queued.service": f"[Unit]\nAfter=app-slow.service\n{IDLE}{INSTALL}",
    "app-down.service": f"[Service]\nExecStart=false\n{INSTALL}",
    "app-lazy.service": IDLE,
    "app-lazy.socket": f"[Socket]\nListenStream=127.0.0.1:8000\n{INSTALL}",
}
SETUP = """
useradd --system --user-group postgres
mkdir -p /var/log/postgresql; systemd-tmpfiles --create postgresql-common.conf
pg_createcluster 17 main -- --no-sync
cd /etc/postgresql/17/main; mkdir conf.d; echo "include_dir = 'conf.d'" >>postgresql.conf
echo 'server { listen 127.0.0.1:80; }' >/etc/nginx/conf.d/site.conf
systemctl enable --now nginx postgresql app-slow app-queued app-down app-lazy.socket
systemctl start app-lazy postgresql@17-main
"""
TYPOS = "/etc/nginx/conf.d/typo.conf /etc/postgresql/17/main/conf.d/typo.conf"
DUE = "/run/reboot-required"


@pytest.fixture
def hosts():
    with Container("first", root=root_with("servers", "nginx", "postgresql")) as first, Container("second") as second:
        for host in (first, second):
            host.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
            host.run(f"ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown; touch {DUE}")
            publish(host, "agent", 1)
        for name, text in UNITS.items():
            first.write(f"/etc/systemd/system/{name}", text)
        first.run(SETUP)
        yield first, second


@pytest.fixture
def patch(hosts, tmp_path):
    (tmp_path / "verify.yml").write_text("- ansible.builtin.raw: touch /run/go\n")
    settings = {"stable_time": 1, "ready_timeout": 2, "max_unavailable": 2, "verify_tasks": f"{tmp_path}/verify.yml"}

    def run(servers=("nginx", "postgresql", "app-*")):
        variables = {f"bcd_maintenance_{name}": value for name, value in {**settings, "servers": servers}.items()}
        done = run_with_reboots(
            lambda: run_playbook("bettercompute.bcd.patch", *hosts, variables=variables, check=False), *hosts
        )
        print(done.stdout, done.stderr)
        return " ".join(done.stdout.split())

    return run


def assert_stopped(output, second):
    assert set(re.findall(r"The service (\S+)\.service", output)) == {"nginx", "postgresql@17-main"}
    assert "Failed (1): first" in output
    assert second.exists(DUE)


@pytest.mark.matrix
def test_only_the_servers_that_fail_at_the_boot_stop_the_pool(hosts, patch):
    first, second = hosts
    first.run(f"echo typo | tee {TYPOS}")
    assert_stopped(patch(), second)
    assert first.run("systemctl is-active postgresql app-lazy").stdout.split() == ["active", "inactive"]


@pytest.mark.matrix
def test_with_a_star_the_pool_stays_stopped_until_the_repair(hosts, patch):
    first, second = hosts
    first.run(f"echo typo | tee {TYPOS}")
    for _run in range(2):
        assert_stopped(patch(["*"]), second)

    first.run(f"rm {TYPOS}; systemctl start nginx postgresql@17-main")
    assert "nothing is left to do" in patch(["*"])
    assert not second.exists(DUE)


@pytest.mark.matrix
def test_a_healthy_pool_finishes(patch):
    assert "Patched and verified (2)" in patch()


@pytest.mark.matrix
def test_enabled_services_need_no_declaration(hosts, patch):
    first, second = hosts
    first.run(f"echo typo | tee {TYPOS}")
    assert_stopped(patch([]), second)
