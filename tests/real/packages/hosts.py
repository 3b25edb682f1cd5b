# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hosts in memory whose package manager is a real one."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT as DRIVER
from tests.real.packages.managers import driver_versions, kernel_module
from tests.unit.fakes import promises
from tests.unit.fakes.driver_machine import STAMP, DriverMachine
from tests.unit.fakes.fake_host import find_file

ZYPP_CONF = "/etc/zypp/zypp.conf"
CHANGES_PACKAGES = {"install", "swap", "remove", "purge", "--purge", "-e"}
PACKAGER_PIN = "/etc/apt/preferences.d/bcd-driver-packager.pref"
PRIVATE = "/var/cache/bcd-patch-"


def attach(host, manager, on_change=lambda installed: None):
    """Give a host in memory a real package manager. `on_change` gets the installed packages after a transaction."""

    def program(_host, argv):
        for path in [path for path in host.files if path.startswith(PRIVATE)]:
            manager.write(path, host.text(path))
        if host.exists(PACKAGER_PIN):
            manager.write(PACKAGER_PIN, host.text(PACKAGER_PIN))
        elif manager.read(PACKAGER_PIN):
            manager.write(PACKAGER_PIN, "")
        done = manager.run_for(argv, host.text, host.put)
        if CHANGES_PACKAGES & set(argv) and not {"-s", "--assumeno", "--dry-run"} & set(argv):
            on_change(manager.installed())
        return Answer(done.returncode, done.stdout, done.stderr)

    other_answer = host.answer

    def answer(question):
        if question.argv[0] not in manager.programs and "zypper" not in question.argv:
            return other_answer(question)
        for name, text in question.files:
            manager.write(f"/tmp/{name}", text)
        argv = tuple(re.sub(r"\{([\w.]+)\}$", r"/tmp/\1", word) if question.files else word for word in question.argv)
        return program(host, argv) if question.files else host.ask(argv)

    host.programs.update(dict.fromkeys(manager.programs, program), find=find_file)
    host.answer = answer
    _share_files(host, manager, program)
    if manager.name == "zypper":
        host.put(ZYPP_CONF, manager.read(ZYPP_CONF))
    host.put("/etc/os-release", manager.distribution.os_release)
    host.files.pop(STAMP, None)
    if manager.name == "dnf5":
        host.links["/usr/bin/dnf"] = "dnf5"
    return host


def _share_files(host, manager, program):
    """Let the host see the manager's /etc, and the private folder of a patch."""
    call = host._call
    exists = host.exists

    def shared_call(argv):
        if argv[:2] == ("find", "/etc"):
            out = subprocess.check_output(("find", manager.path("/etc"), *argv[2:]), text=True)
            return Answer(0, out.replace(str(manager.root), ""))
        if argv[0] == "rm" and argv[-1].startswith(PRIVATE):
            shutil.rmtree(manager.path(argv[-1]))
            host.files = {path: file for path, file in host.files.items() if not path.startswith(PRIVATE)}
            return Answer(0, "")
        return program(host, argv) if argv[0] in ("cp", "env") and PRIVATE in " ".join(argv) else call(argv)

    host._call = shared_call
    host.exists = lambda path: exists(path) or (path.startswith(PRIVATE) and manager.path(path).exists())


def administer(host, command):
    """Run a package manager's command as the administrator would."""
    argv = tuple(shlex.split(command))
    answer = host.programs[argv[0]](host, argv)
    assert answer.rc == 0, answer


class GpuHost(DriverMachine):
    """A GPU server whose driver files follow from the installed packages.

    As on RHEL, installing the driver builds the module for the running kernel, but installing headers builds nothing.
    """

    def __init__(self, manager, kernel=""):
        super().__init__("ubuntu" if manager.name == "apt" else "rocky9", {})
        self.real = manager
        self.module = None
        self.files.pop(f"/lib/modules/{self.release}/build/Makefile")
        self._run_kernel(kernel or manager.distribution.kernel)
        if manager.name == "apt":
            self.put(f"/lib/modules/{self.release}/build/Makefile", "")
        attach(self, manager, self._show_packages)

    def boot_kernel(self, release):
        self._run_kernel(release)
        self.boot(release)

    def _run_kernel(self, release):
        self.release = release
        self.put("/proc/sys/kernel/osrelease", f"{release}\n")
        self.put(f"/lib/modules/{release}/modules.order", "")

    def _show_packages(self, installed):
        for name, version in installed:
            if name.startswith("kernel") and name.endswith("-devel"):
                flavour = "+64k" if "64k" in name else ""
                self.put(f"/lib/modules/{version}.x86_64{flavour}/build/Makefile", "")
            if name == "dkms":
                self.programs["dkms"] = lambda _host, argv: self._build(argv[argv.index("-k") + 1])
        if kernel_module(installed) != self.module:
            self.module = kernel_module(installed)
            self.module_files.clear()
            self._build(self.release)
        for version in driver_versions(pair for pair in installed if "-kmp-" not in pair[0]):
            self.links["/usr/lib64/libnvidia-ml.so.1"] = f"libnvidia-ml.so.{version}"
            self.put(f"/usr/lib64/libnvidia-ml.so.{version}", "")

    def _build(self, release):
        if self.module and (self.real.name == "zypper" or self.exists(f"/lib/modules/{release}/build")):
            self.module_files[release] = " ".join(self.module)
        return Answer(0, "")


def converge(host, settings, unit=DRIVER):
    """Converge a unit, check that a second run changes nothing, and return the first outcome."""
    outcome = promises.converge_unit(unit, host, settings)
    assert outcome.state == "converged", outcome.failure.message if outcome.failure else outcome.pending
    promises.second_pass_is_quiet(unit, host, settings)
    return outcome
