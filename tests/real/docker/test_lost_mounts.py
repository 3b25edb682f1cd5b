# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A reboot under real Docker loses a nofail mount, and would lose one by hand. Folders of a disk stand in for both."""

from __future__ import annotations

import pytest

from tests.real.container import SHUTDOWN, run_with_reboots
from tests.real.docker.host import DockerHost
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix
DISK = "/var/lib/containers"
SETUP = f"""
ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown
mkdir -p {DISK}/models {DISK}/share/sets {DISK}/kept /models /srv/share /kept /scratch
echo '{DISK}/kept /kept none bind' >/etc/fstab
echo '{DISK}/share /srv/share none bind,nofail,x-systemd.requires=nas.service' >>/etc/fstab
mount --all; mount --bind {DISK}/models /models; mount -t tmpfs tmpfs /scratch
touch /models/weights /srv/share/sets/images; ln -s srv/share/sets /sets
docker volume create --opt type=none --opt o=bind --opt device=/srv/share/sets sets
"""
FREE = {
    "llm": "--volume=/models:/data",
    "database": "--volume=/kept:/data --volume=/scratch:/scratch --volume=own:/own --volume=/var/lib/docker:/docker:ro",
    "restarts": "--volume=/srv/share:/data --restart=always",
}
BLOCKED = {
    "above": "--mount=type=bind,source=/srv,target=/data",
    "below": "--volume=/srv/share/sets:/data",
    "link": "--volume=/sets:/data",
    "volume": "--volume=sets:/data",
}
SETTINGS = {"request": "disks", "stable_time": 1, "ready_timeout": 2}
BY_HAND = "A reboot would lose mount /models, which fstab does not mount, for container llm."


@pytest.fixture
def host():
    with DockerHost() as running:
        running.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        running.write("/etc/systemd/system/nas.service", "[Service]\nType=oneshot\nExecStart=test -e /run/nas\n")
        running.run(SETUP)
        for name, options in {**FREE, **BLOCKED}.items():
            running.docker_run(name, "--stop-signal=KILL", "--label=bcd.dev/workload=server", *options.split())
        yield running


def reboot(host, *options):
    variables = {f"bcd_reboot_{name}": value for name, value in SETTINGS.items()}
    run = run_with_reboots(lambda: Login(host).play("reboot", *options, **variables), host)
    print(run.messages)
    return run


def running_names(host):
    return set(host.run("docker ps --format={{.Names}}").stdout.split())


def test_both_are_named_and_the_other_containers_start(host):
    assert BY_HAND in reboot(host).messages
    assert running_names(host) == {*FREE, *BLOCKED}

    host.run(f"echo '{DISK}/models /models none bind' >>/etc/fstab")
    run = reboot(host)
    assert run.rc == 2
    assert "Running without /srv/share: container restarts." in run.messages
    assert running_names(host) == set(FREE)
    assert host.run("ls /srv/share").stdout == ""

    host.run("touch /run/nas; systemctl start srv-share.mount; docker restart restarts")
    assert "nothing is left to do" in reboot(host).messages
    assert running_names(host) == {*FREE, *BLOCKED}
    assert host.docker_exec("llm", "ls /data") == "weights\n"
    assert host.docker_exec("volume", "ls /data") == "images\n"


def test_a_mount_from_a_boot_script_is_no_obstacle(host):
    script = f"[Service]\nType=oneshot\nExecStart=mount --bind {DISK}/models /models\n"
    host.write("/etc/systemd/system/local.service", f"{script}[Install]\nWantedBy=multi-user.target\n")
    host.run("systemctl enable local; sed -i /srv.share/d /etc/fstab; docker rm --force restarts")
    host.run("docker", "rm", "--force", *BLOCKED)
    reboot(host, "-e", "bcd_reboot_ignore_lost=mounts")

    assert "Rebooted and verified (1)" in reboot(host, "-e", "bcd_reboot_request=again").messages
    assert host.docker_exec("llm", "ls /data") == "weights\n"
