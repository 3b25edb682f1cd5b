# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`patch` and `reboot_now` beside real programs in real logins, services and containers, on a host without a GPU."""

from __future__ import annotations

import json
import re
import sys

import pytest

from tests.real.busybox import IMAGE, busybox_image
from tests.real.container import Container, root_with, wait_until
from tests.real.patching import CODE, is_patched, patch, publish_update

PACKAGES = (
    *("docker.io", "docker-cli", "docker-compose", "openssh-server", "libpam-systemd", "cron", "postgresql"),
    *("tmux", "vim-tiny", "make", "rsync"),
)
# The packages are only unpacked, so this does what their scripts would.
SET_UP = """
groupadd -f docker; groupadd -f crontab
for user in sshd postgres; do getent passwd $user || useradd --system $user; done
useradd --create-home --password '*' --shell /bin/bash --groups docker ana
chmod 755 /root  # the bound Python may be below it
echo 'session optional pam_systemd.so' >>/etc/pam.d/common-session
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
cp /etc/ssh/ssh_host_ed25519_key.pub /etc/key.pub
printf 'UsePAM yes\\nAuthorizedKeysFile /etc/key.pub\\n' >/etc/ssh/sshd_config
echo '127.0.0.1 train' >>/etc/hosts
mkdir -p /var/spool/cron/crontabs /var/log/postgresql
ln -s /usr/lib/postgresql/*/bin/pgbench /usr/lib/postgresql/*/bin/initdb /usr/lib/postgresql/*/bin/postgres /opt
pg_createcluster "$(ls /usr/lib/postgresql)" main -- --auth=trust --no-sync
systemctl unmask systemd-logind
systemctl daemon-reload
systemctl enable --now docker ssh cron postgresql
docker load --input=/opt/busybox.tar
"""
SSH = ("ssh", "-i", "/etc/ssh/ssh_host_ed25519_key", "-o", "StrictHostKeyChecking=no", "ana@127.0.0.1")
SPIN = "while :; do :; done"
FILES = {
    "/etc/cron.d/site": "* * * * * ana flock -n /tmp/lock md5sum /dev/zero\n",
    "/srv/main.py": "while True:\n    sum(range(10**6))\n",
    "/srv/Makefile": "all: $(shell seq 20000)\n%:\n\thead -c 900k /dev/urandom | gzip >/dev/null\n",
    "/srv/play.yml": "- hosts: localhost\n  gather_facts: false\n  tasks: [{ping: , with_sequence: end=9999}]\n",
    "/srv/sql": "SELECT count(*) FROM generate_series(1, 2000);\n",
    "/usr/lib/systemd/system/dpkg-db-backup.service.d/slow.conf": f"[Service]\nExecStartPre=sh -c '{SPIN}'\nNice=19\n",
}
DATABASE = {
    "image": IMAGE,
    "pull_policy": "never",
    "network_mode": "host",
    "user": "1000",
    "stop_signal": "SIGQUIT",
    "tmpfs": ["/tmp:mode=1777"],
    "volumes": [f"{path}:{path}:ro" for path in ("/usr", "/lib", "/lib64", "/opt", "/etc/passwd")],
    "command": ["/bin/sh", "-c", "/opt/initdb -NU postgres /tmp/db && exec /opt/postgres -D /tmp/db -k /tmp -p 5433"],
}
IN_TMUX = (
    "vim.tiny /srv/main.py",
    "top -d 0.1",
    "",
    "ssh train",
    "/opt/venv/bin/python -m ansible playbook /srv/play.yml",
)
JOBS = (
    "python3.13 main.py in a login of user ana",
    "make in a login of user ana",
    "rsync in a login of user ana",
    "sha256sum in service checksum.service",
    "md5sum in service cron.service",
    "in container once",
)
REBOOT_NOW = """
import json
from plugins.module_utils.engine.cached_host import CachedHost
from plugins.module_utils.engine.host import Host
from plugins.module_utils.operations.clients.running import Declarations, find_running_work
print(json.dumps(find_running_work(CachedHost(Host()), Declarations(), ())))
"""


@pytest.fixture
def host():
    binds = {**CODE, "/opt/venv": sys.prefix}
    if sys.base_prefix != "/usr":
        binds[sys.base_prefix] = sys.base_prefix
    with Container(root=root_with("jobs", *PACKAGES), cgroup_v2=True, binds=binds) as running:
        running.write("/opt/busybox.tar", busybox_image())
        for path, text in FILES.items():
            running.write(path, text)
        running.run(SET_UP)
        publish_update(running)
        yield running


def log_in(host, command):
    host.run(*SSH, f"{command} </dev/null >/dev/null 2>&1 &")


def start_healthy_programs(host):
    host.run("docker compose -p shop -f - up --detach", stdin=json.dumps({"services": {"db": DATABASE}}))
    wait_until(lambda: ":5433" in host.run("ss -ltn").stdout, "the database in Compose")
    for port in (5432, 5433):  # the clients stand for other machines, so they run in no login or service
        host.run(
            f"setsid -f /opt/pgbench -h 127.1 -p {port} -nU postgres -T900 -f /srv/sql postgres >/srv/{port}.log 2>&1"
        )
    host.run("systemctl start --no-block dpkg-db-backup")
    host.run(*SSH, "tmux new -d")
    for command in IN_TMUX:
        host.run(*SSH, f"tmux new-window \\; send-keys '{command}' Enter")
    wait_until(lambda: host.run("pgrep -f 'ansible playboo[k]'", check=False).stdout, "Ansible")


def start_jobs(host):
    host.run("truncate -s 1G /srv/large; systemd-run --unit=checksum sha256sum /dev/zero")
    host.run("docker", "run", "--rm", "-d", "--name=once", "--network=none", IMAGE, "/bin/sh", "-c", SPIN)
    for command in (
        "python3 /srv/main.py",
        "make -f /srv/Makefile",
        "rsync --bwlimit=3M /srv/large copy",
    ):
        log_in(host, command)
    wait_until(lambda: host.run("pgrep md5sum", check=False).stdout, "cron")


def end_jobs(host):
    host.run("rm /etc/cron.d/site; systemctl stop checksum; docker kill once; pkill -x 'md5sum|make|rsync'")
    host.run("pkill", "-f", "^python3 /srv/main.py")


def running_work(host):
    return json.loads(host.run("cd /opt/bcd; python3 -B -", stdin=REBOOT_NOW).stdout)


@pytest.mark.matrix  # it keeps every core busy for minutes; CI has tests/unit/lived_in/test_what_a_reboot_ends.py
def test_the_host_is_patched_once_its_jobs_have_ended(host):
    start_healthy_programs(host)
    start_jobs(host)

    skipped = patch(host, bcd_maintenance_drain_timeout=0)
    names = running_work(host)

    assert skipped.rc == 2
    assert skipped.outages == []
    assert len(names) == len(JOBS), "\n".join((*names, host.run("ps -eo pid,time,cgroup,args").stdout))
    for job in JOBS:
        assert job in skipped.output
        assert job in " ".join(names)
    assert re.search(r"Process \d+ of user ana uses \d+% of a core", skipped.output)

    end_jobs(host)
    assert running_work(host) == []
    assert host.run("ss -Htnp").stdout.count('"pgbench"') == 2, host.run("cat /srv/*.log").stdout
    for name in ("pgbench", "vim.tiny", "top", "ssh", "tmux: server"):
        assert host.run("pgrep", "-x", name).stdout
    assert host.run("pgrep -f 'ansible playboo[k]'").stdout
    assert host.run("systemctl is-active dpkg-db-backup", check=False).stdout == "activating\n"

    patched = patch(host, bcd_maintenance_stable_time=2)

    assert patched.rc == 0, patched.output
    assert patched.outages == [{host.name}]
    assert is_patched(host)
    assert "shop-db-1" in host.run("docker ps").stdout
