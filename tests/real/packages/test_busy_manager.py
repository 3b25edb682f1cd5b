# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Another program holds one of the package manager's locks while bcd runs a command."""

from __future__ import annotations

import fcntl
import os
from types import SimpleNamespace

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import package_lock
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.real.packages.managers import on

FRONTEND, DATABASE = "/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock"
LISTS, ARCHIVES = "/var/lib/apt/lists/lock", "/var/cache/apt/archives/lock"
PACKAGE = "nvidia-utils-570-server"


class Installer:
    """Holds a lock until bcd has waited for `seconds`. It stands in for the clock, so no time passes."""

    def __init__(self, path, seconds):
        path.parent.mkdir(parents=True, exist_ok=True)
        self.lock = os.open(path, os.O_RDWR | os.O_CREAT)
        fcntl.lockf(self.lock, fcntl.LOCK_EX)
        self.now, self.seconds = 0, seconds

    def clock(self):
        return self.now

    def sleep(self, _seconds):
        self.now += 300
        if self.now >= self.seconds:
            os.close(self.lock)


@pytest.fixture
def act(manager, monkeypatch):
    """Return a function that runs a command as bcd's step, with the real manager in its chroot."""

    def run_program(_path, argv, *_options):
        done = manager.run(*argv)
        return Answer(done.returncode, done.stdout, done.stderr)

    def act(command, installer, **options):
        monkeypatch.setattr(machine.Host, "clock", staticmethod(installer.clock))
        monkeypatch.setattr(machine.Host, "sleep", staticmethod(installer.sleep))
        machine.Host().act(run(tuple(command.split()), "Change packages", **options))

    monkeypatch.setattr(machine, "run_program", run_program)
    monkeypatch.setattr(machine.Host, "which", lambda _host, name: f"/usr/bin/{name}")
    monkeypatch.setattr(machine.Host, "file", lambda _host, _path: None)
    if manager.name == "apt":
        manager.check("apt-get", "update")
    return act


@pytest.mark.parametrize(
    ("distribution", "lock", "command"),
    [
        ("ubuntu", FRONTEND, f"apt-mark hold {PACKAGE}"),
        ("ubuntu", DATABASE, "dpkg --configure -a"),
        ("ubuntu", LISTS, "apt-get update"),
        ("ubuntu", ARCHIVES, f"apt-get -y install {PACKAGE}"),
        ("ubuntu", FRONTEND, f"apt-get -y -o DPkg::Lock::Timeout=1 install {PACKAGE}"),
        pytest.param("el10", "/var/lib/rpm/.rpm.lock", "dnf -y install dkms", marks=pytest.mark.matrix),
    ],
)
def test_the_command_succeeds_once_the_lock_is_free(manager, act, lock, command):
    installer = Installer(manager.path(lock), seconds=300)
    act(command, installer)
    assert installer.now == 300


@on(matrix=["sles"])
def test_zypper_waits_for_the_process_that_its_lock_names(manager, act):
    manager.write("/run/zypp.pid", "4242\n")
    manager.write("/proc/4242/cmdline", "zypper\0")
    installer = SimpleNamespace(clock=lambda: 0, sleep=lambda _seconds: manager.write("/run/zypp.pid", ""))
    assert manager.run("zypper", "addlock", "dkms").returncode == 7
    act("zypper addlock dkms", installer)
    assert manager.locked() == {"dkms"}


@on("ubuntu")
def test_the_wait_ends_with_an_error_that_names_the_process(manager, act):
    installer = Installer(manager.path(FRONTEND), seconds=3600)
    with pytest.raises(StepFailed, match=f"after 600 seconds: .* pid {os.getpid()}. Run again when it has finished"):
        act("dpkg --configure -a", installer, ok=(0, 2))
    os.close(installer.lock)


def test_apt_mark_is_repeated_if_a_locked_dpkg_closes_its_pipe(monkeypatch):
    """The real one ends like that only when dpkg wins a race."""
    answers = iter([Answer(-13, ""), Answer(0, "")])
    monkeypatch.setattr(package_lock, "RETRY_SECONDS", 0)
    command = ("apt-mark", "hold", PACKAGE)
    assert package_lock.run_when_unlocked(machine.Host(), lambda: next(answers), command, 600).rc == 0


@on("ubuntu")
def test_another_error_is_not_retried(manager, act):
    installer = Installer(manager.path(LISTS), seconds=300)
    with pytest.raises(StepFailed, match="Unable to locate package"):
        act("apt-get -y install unknown", installer)
    assert installer.now == 0
    os.close(installer.lock)
