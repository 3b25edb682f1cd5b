# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's patch commands with its inventory, on a server with real apt and Docker."""

from __future__ import annotations

import json
import shlex
import sys
from contextlib import contextmanager

import pytest

from tests.manual import readme_command
from tests.real.container import CHECKOUT, REBOOT_REQUEST, root_with, wait_until
from tests.real.docker.test_gpu_server import (
    DRIVER,
    IMAGE,
    NEXT_BRANCH,
    SET_UP,
    Project,
    assert_serves,
    bare_host,
    boot_id,
    publish_cuda,
    snapshot,
)
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import OPEN, Driver

PATCH = readme_command("patch")
PREVIEW = [*PATCH, "--check"]
UPDATE = Driver("595.71.05", OPEN)
DCGM = "4.5.3-1"
SERVERS = {"model": ("--gpus=all", "--label=bcd.dev/workload=server", "--restart=unless-stopped"), "database": ()}
IDLE = "trap exit TERM; while :; do sleep 1; done"
WRAPPER = f"""[Unit]
After=docker.service
[Service]
ExecStart=docker run --rm --name=wrapped --network=none --gpus=all \\
    --label=bcd.dev/workload=server {IMAGE} sh -c '{IDLE}'
[Install]
WantedBy=multi-user.target
"""
COLLECTION = "/usr/share/ansible/collections/ansible_collections/bettercompute/bcd"
ACCOUNTS = """
useradd --create-home --password '*' admin
printf 'admin ALL=(ALL) NOPASSWD: ALL\\nDefaults !fqdn\\n' >/etc/sudoers.d/admin
chmod 755 /root  # the bound Python may be below it
"""
SSH_KEYS = """
getent passwd sshd || useradd --system sshd
ssh-keygen -q -t ed25519 -N '' -f /etc/key; install -o admin -m 600 /etc/key /home/admin/key
"""
SSHD = """
mkdir -p /run/sshd
/usr/sbin/sshd -f /dev/null -h /etc/key -o AuthorizedKeysFile=/etc/key.pub -o 'Subsystem sftp internal-sftp'
"""
TO_ITSELF = {"ansible_host": "127.0.0.1", "ansible_host_key_checking": False, "ansible_private_key_file": "~/key"}


@contextmanager
def outdated_server(folder, **options):
    """Yield the project of a server in service, whose mirror has since got a driver and another package."""
    with bare_host(folder, **options) as host:
        project = Project(folder / "project", host)
        project.run(SET_UP)
        for name, arguments in SERVERS.items():
            host.run("docker", "run", "-d", f"--name={name}", "--network=none", *arguments, IMAGE, "sh", "-c", IDLE)
        publish_cuda(folder / "debian13/x86_64", (DRIVER, UPDATE, NEXT_BRANCH), DCGM)
        yield project


def running(host):
    return set(host.run("docker ps --format={{.Names}}").stdout.split())


def assert_patched(host, *others):
    assert_serves(host, UPDATE)
    assert DCGM in host.run("dpkg-query --show datacenter-gpu-manager-4-cuda13").stdout
    assert "nvidia-kernel-open-dkms" in host.run("apt-mark showhold").stdout
    assert running(host) == {*SERVERS, *others}


@pytest.mark.matrix  # test_readme.py patches a server in CI
def test_a_preview_a_patch_and_a_run_that_reboots_nothing(tmp_path):
    with outdated_server(tmp_path) as project:
        host = project.host
        before = snapshot(host)

        preview = project.run(PREVIEW)
        assert f"driver {DRIVER.version} to {UPDATE.version}" in preview
        assert "container model" in preview
        assert snapshot(host) == before

        assert "Patched and verified (1)" in project.run(PATCH)
        assert boot_id(host) != before["boot"]
        assert_patched(host)

        patched = snapshot(host)
        assert "Up to date (1)" in project.run(PATCH)
        assert snapshot(host) == patched


@pytest.mark.parametrize("connection", ["local", pytest.param("ssh", marks=pytest.mark.matrix)])
def test_the_server_patches_itself_and_leaves_the_reboot_to_its_owner(tmp_path, connection):
    binds = {COLLECTION: CHECKOUT, "/opt/venv": sys.prefix}
    if sys.base_prefix != "/usr":
        binds[sys.base_prefix] = sys.base_prefix
    is_ssh = connection == "ssh"
    with outdated_server(tmp_path, binds=binds, root=root_with("ssh", "openssh-server") if is_ssh else None) as project:
        host = project.host
        host.run(ACCOUNTS + (SSH_KEYS + SSHD if is_ssh else ""))
        host.write("/etc/systemd/system/wrapped.service", WRAPPER)
        host.run("systemctl enable --now wrapped")
        wait_until(lambda: "wrapped" in running(host), "the service's container")
        host.write(
            "/usr/local/bin/ansible-playbook", '#!/bin/sh\nexec /opt/venv/bin/python -m ansible playbook "$@"\n', 0o755
        )
        variables = json.loads((project.folder / "host_vars/gpu-01.json").read_text())
        del variables["ansible_connection"], variables["ansible_user"]
        host.write("/home/admin/host_vars/gpu-01.json", json.dumps({**variables, **TO_ITSELF}))
        host.write("/home/admin/gpus.yml", (project.folder / "gpus.yml").read_text())

        def run(command):
            output = host.run(f"cd; {shlex.join(command)} -c {connection} 2>&1", user="admin").stdout
            print(output)
            return " ".join(output.split())

        assert "Reboot it yourself" in run(PATCH)
        assert not host.exists(REBOOT_REQUEST)
        assert running(host) == {"database"}

        host.reboot()
        try:
            wait_until(lambda: running(host) == {*SERVERS, "wrapped"}, "the servers to start without a run")
        finally:
            print(host.run("journalctl -b -u bcd-resume -u wrapped; systemctl list-jobs; docker ps -a").stdout)
        if is_ssh:
            host.run(SSHD)
        assert "Verified without another reboot (1)" in run(PATCH)
        assert_patched(host, "wrapped")
        assert host.run("find /etc/systemd/system /var/lib/bcd-hostconfig -name '*resume*'").stdout == ""
        assert unit_property(host, "bcd-resume", "ActiveState") == "inactive"
