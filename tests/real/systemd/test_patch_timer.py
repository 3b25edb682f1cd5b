# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's timer under real systemd. The container is the controller, and its hosts are simulated."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.manual import commands
from tests.real.container import CHECKOUT, Container, wait_until
from tests.unattended import project_files

EXAMPLES = CHECKOUT / "docs/examples/systemd"
SERVICE, TIMER = "bcd-patch.service", "bcd-patch.timer"
UNITS, PROJECT, PYTHON = "/etc/systemd/system", "/srv/fleet", "/opt/venv/bin/python"
COLLECTION = "/usr/share/ansible/collections/ansible_collections/bettercompute/bcd"
FROM_PIPX = "/home/ansible/.local/bin/ansible-playbook"
CONFIGURATION = f"""\
[defaults]
connection_plugins = {COLLECTION}/tests/sim/connection_plugins
[connection]
pipelining = true
"""
ENABLE = commands("getting-started: Patch the server", "systemctl")[0]


@pytest.fixture(scope="module")
def host():
    """A controller with the example's units, account and directory. The tests run in their order."""
    interpreter = Path(sys.base_prefix)
    binds = {COLLECTION: CHECKOUT, "/opt/venv": sys.prefix}
    if interpreter != Path("/usr"):
        binds[str(interpreter)] = interpreter
    with Container("controller", binds) as running:
        running.run("chmod", "o+x", *interpreter.parents)
        running.run(f"useradd --create-home ansible; install -d -o ansible {PROJECT}")
        running.write(FROM_PIPX, f'#!/bin/sh\nexec {PYTHON} -m ansible playbook "$@"\n', 0o755)
        running.write(f"{PROJECT}/ansible.cfg", CONFIGURATION)
        running.run(
            f"cd {COLLECTION}; {PYTHON} -m tests.sim.fleet {PROJECT} --hosts a=rtx --hosts b=rtx", user="ansible"
        )
        running.run(f"mv {PROJECT}/inventory.yml {PROJECT}/gpus.yml")
        require_reboots(running)
        for unit in (SERVICE, TIMER):
            running.write(f"{UNITS}/{unit}", (EXAMPLES / unit).read_text(encoding="utf-8"))
        yield running


def require_reboots(host):
    host.run(f"for tree in {PROJECT}/trees/*; do touch $tree/run/reboot-required; done", user="ansible")


def set_window(host, is_open):
    for path, text in project_files(is_open).items():
        host.write(f"{PROJECT}/{path}", text)


def show(host, name):
    return host.run("systemctl", "show", "--value", f"--property={name}", SERVICE).stdout.strip()


def last_run(host):
    """Return the service's result, and its journal in one line."""
    host.run("journalctl --sync")
    journal = host.run("journalctl", "--unit", SERVICE, "--invocation=0", "--output=cat").stdout
    print(journal)
    return show(host, "Result"), " ".join(journal.split())


def start(host):
    host.run("systemctl", "start", SERVICE, check=False)
    return last_run(host)


def reboots(host):
    return [int(count) - 1 for count in host.run(f"awk 1 {PROJECT}/trees/*/var/lib/sim/boots").stdout.split()]


def test_systemd_accepts_the_units(host):
    verified = host.run("systemd-analyze", "verify", f"{UNITS}/{SERVICE}", f"{UNITS}/{TIMER}")
    assert verified.stdout + verified.stderr == ""


@pytest.mark.matrix
def test_outside_the_window_the_hosts_wait_and_the_service_succeeds(host):
    set_window(host, is_open=False)
    result, journal = start(host)
    assert result == "success"
    assert "Waiting (2)" in journal
    assert reboots(host) == [0, 0]


def test_the_timer_patches_each_host_once_in_the_month(host):
    set_window(host, is_open=True)
    previous_run = show(host, "InvocationID")
    host.write(f"{UNITS}/{TIMER}.d/now.conf", "[Timer]\nOnCalendar=\nOnActiveSec=1\nAccuracySec=1\n")
    host.run(*ENABLE)
    wait_until(lambda: show(host, "InvocationID") != previous_run, "the timer")
    wait_until(lambda: show(host, "ActiveState") != "activating", "the run", 600)

    result, journal = last_run(host)
    assert result == "success"
    assert "and verified (2)" in journal

    require_reboots(host)
    result, _journal = start(host)
    assert result == "success"
    assert reboots(host) == [1, 1]


@pytest.mark.matrix
def test_a_failed_urgent_patch_fails_the_service(host):
    host.run(f"echo bcd_patch_since: $(date --iso-8601=seconds) >{PROJECT}/group_vars/all/urgent.yml")
    host.write(f"{PROJECT}/tasks/patch.yml", "- ansible.builtin.command: /bin/false\n")
    host.write(f"{PROJECT}/group_vars/all/tasks.yml", "bcd_patch_tasks: tasks/patch.yml\n")
    result, journal = start(host)
    assert result == "exit-code"
    assert "Your patch tasks failed" in journal
    assert reboots(host) == [1, 1]
