# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A slow step is printed before it ends: over a real sshd with real sudo, on a local connection, and by `bcd`.

Ansible runs inside the container that it converges. The step is a stand-in for modprobe that waits for the test.
"""

from __future__ import annotations

import json
import shlex
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import CHECKOUT, Container, root_with, wait_until

MODPROBE = """#!/bin/sh
case "$*" in *--dry-run*|*--show*) exit;; esac
for _ in $(seq "$(cat /run/tenths)"); do [ -e /run/finish ] || sleep 0.1; done
mkdir /sys/module/slow; echo 0 >/sys/module/slow/refcnt
"""
SETUP = """
mount -t tmpfs tmpfs /sys/module
getent passwd sshd || useradd --system sshd
useradd --create-home admin; echo admin:sesame | chpasswd
printf 'admin ALL=(ALL) ALL\\nDefaults !fqdn, logfile=/run/sudo.log\\n' >/etc/sudoers.d/admin
ssh-keygen -q -t ed25519 -N '' -f /etc/key; install -o admin -m 600 /etc/key /home/admin/key
mkdir -p /run/sshd
chmod 755 /root  # the bound Python may be below it
/usr/sbin/sshd -f /dev/null -h /etc/key -E /run/sshd.log -o LogLevel=VERBOSE -o AuthorizedKeysFile=/etc/key.pub \\
    -o ListenAddress=127.0.0.1 -o 'Subsystem sftp internal-sftp'
"""
COLLECTION = "/usr/share/ansible/collections/ansible_collections/bettercompute/bcd"
VENV = "/opt/venv"  # not its own path, which the container would hide if it is below /tmp
UNITS = {"kernel-modules": {"load": ["slow"]}}
VARIABLES = {
    "ansible_host": "127.0.0.1",
    "ansible_host_key_checking": False,
    "ansible_private_key_file": "/home/admin/key",
    "ansible_become_password": "sesame",
    "ansible_python_interpreter": "/usr/bin/python3",
    "bcd_converge_units": UNITS,
}
AS_JSON = ("ANSIBLE_STDOUT_CALLBACK=sim_json", f"ANSIBLE_CALLBACK_PLUGINS={COLLECTION}/tests/sim/callback_plugins")
MODULE = {"bettercompute.bcd.kernel_modules": {"load": ["slow"]}}
ROLE = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge"}}
LINE = "In progress: Load kernel module slow"


@pytest.fixture(scope="module")
def container():
    binds = {COLLECTION: CHECKOUT, VENV: sys.prefix}
    if sys.base_prefix != "/usr":
        binds[sys.base_prefix] = sys.base_prefix
    with Container(binds=binds, root=root_with("ssh", "openssh-server")) as started:
        started.write("/usr/local/sbin/modprobe", MODPROBE, mode=0o755)
        started.run(SETUP)
        yield started


@pytest.fixture
def host(container):
    container.run("rm -rf /run/finish /sys/module/slow /home/admin/errors; echo 900 >/run/tenths; : >/run/sshd.log")
    return container


def playbook(host, what, *options):
    """Return the command that runs a shipped playbook, or one task."""
    path = f"bettercompute.bcd.{what}"
    if isinstance(what, dict):
        path = "/srv/play.yml"
        host.write(path, json.dumps([{"hosts": "all", "gather_facts": False, "tasks": [what]}]))
    python = f"{VENV}/bin/python"
    return [python, "-m", "ansible", "playbook", "-bi", "node,", "-e", json.dumps(VARIABLES), *options, path]


def run_until_printed(host, command, line, user="admin"):
    """Run the command, let its step finish once the line is on standard error, and return its standard output."""
    host.run("touch /home/admin/errors", user="admin")
    with ThreadPoolExecutor() as pool:
        run = pool.submit(host.run, f"cd; {shlex.join(command)} 2>/home/admin/errors", user=user, check=False)
        wait_until(lambda: run.done() or line in host.read("/home/admin/errors"), "the line")
        had_ended = host.exists("/sys/module/slow")
        host.run("touch /run/finish")
    done, errors = run.result(), host.read("/home/admin/errors")
    assert done.returncode == 0, done.stdout + errors
    assert errors.count(line) == 1, errors
    assert not had_ended
    assert host.exists("/sys/module/slow")
    assert not host.exists("/run/bcd-running-step")
    return done.stdout


def test_converge_over_ssh_needs_no_second_login_or_sudo(host):
    run_until_printed(host, playbook(host, "converge"), f"node: {LINE}")
    assert host.read("/run/sshd.log").count("Accepted publickey") <= 1
    assert "running-step" not in host.read("/run/sudo.log")


@pytest.mark.matrix
def test_a_module_on_a_local_connection_leaves_the_json_intact(host):
    output = run_until_printed(host, ["env", *AS_JSON, *playbook(host, MODULE, "-c", "local")], f"node: {LINE}")
    assert json.loads(output)["stats"]["node"]["changed"] == 1


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("what", "options"),
    [(MODULE, ("-e", "bcd_program_pass=false")), (ROLE, ("-c", "local")), ("rollout", ())],
    ids=["module", "role", "rollout"],
)
def test_other_entry_points(host, what, options):
    run_until_printed(host, playbook(host, what, *options), f"node: {LINE}")


@pytest.mark.matrix
@pytest.mark.parametrize("keywords", [{"no_log": True}, {"vars": {"ansible_ssh_args": "-C"}}])
def test_no_log_and_ssh_without_multiplexing_print_nothing(host, keywords):
    host.write("/run/tenths", "110")
    done = host.run(*playbook(host, {**ROLE, **keywords}), user="admin")
    assert host.exists("/sys/module/slow")
    assert LINE not in done.stdout + done.stderr


@pytest.mark.matrix
def test_a_converged_host_gets_one_command(host):
    host.run("touch /run/finish")
    host.run(*playbook(host, "converge"), user="admin")
    host.write("/run/sshd.log", "")
    quiet = "PYTHONWARNINGS=ignore:DSA is deprecated"  # ansible-core 2.22 imports it from cryptography 51
    assert host.run("env", quiet, *playbook(host, "converge"), user="admin").stderr == ""
    assert host.read("/run/sshd.log").count("Starting session") == 1


@pytest.mark.matrix
@pytest.mark.parametrize("user", ["root", "admin"], ids=["root", "helper"])
def test_bcd_converge(host, user):
    if not host.exists("/usr/local/sbin/bcd"):
        enrolment = {"bcd_enroll_agent": False, "bcd_config_members": ["admin"]}
        host.run(*playbook(host, "enroll", "-e", json.dumps(enrolment)), user="admin")
    host.write("/srv/spec.json", json.dumps({"host": UNITS}))
    output = run_until_printed(host, ["bcd", "converge", "--json", "--spec", "/srv/spec.json"], f"bcd: {LINE}", user)
    assert json.loads(output)["host"]["changed"]
