# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A GPU server in memory whose packages, module files and modprobe.d are those of a real Debian root."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes import driver_machine
from tests.unit.fakes.driver_machine import DriverMachine

PROGRAMS = ("apt-get", "apt-cache", "apt-mark", "dpkg", "dpkg-query", "dkms", "modinfo")
REAL_PATHS = (
    *("/usr/lib/x86_64-linux-gnu/", "/lib/modules", "/var/lib/dkms", "/var/lib/dpkg/"),
    *("/etc/alternatives/", "/etc/modprobe.d/nvidia", "/etc/nvidia/"),
)
OPTIONS = "/etc/modprobe.d/bcd.conf"


class RealCommands(DriverMachine):
    """Runs `programs` in the root, reads `paths` from it, and reports a failed command as a real host does."""

    act = Host.act

    def __init__(self, distribution, repo, debian, programs, paths):
        self.debian, self.paths = debian, paths
        super().__init__(distribution, repo)
        self.programs.update(dict.fromkeys(programs, lambda _host, argv: self.in_root(*argv)))
        self.release = debian.kernel
        self.put("/proc/sys/kernel/osrelease", f"{self.release}\n")
        self.put(f"/lib/modules/{self.release}/build/Makefile", "")

    def in_root(self, *argv):
        done = self.debian.run(*argv)
        return Answer(done.returncode, done.stdout, done.stderr)

    def _spawn(self, argv, timeout, stdin, extra=None, _in_background=False):
        self._change(" ".join(argv))
        return self._call(argv)

    def _output(self, *argv):
        answer = self.in_root(*argv)
        return None if answer.rc else answer.out

    def read(self, path):
        return self._output("cat", path) if path.startswith(self.paths) else super().read(path)

    def read_at(self, path, offset, size):
        if not path.startswith(self.paths):
            return super().read_at(path, offset, size)
        return bytes.fromhex(self._output("od", "-An", "-v", "-tx1", path) or "")[offset : offset + size]

    def exists(self, path):
        return self._output("test", "-e", path) is not None if path.startswith(self.paths) else super().exists(path)

    def link(self, path):
        return self._output("readlink", "-n", path) if path.startswith(self.paths) else super().link(path)

    def names(self, path):
        if not path.startswith(self.paths):
            return super().names(path)
        return tuple((self._output("ls", path) or "").split())


class DracutHost(RealCommands):
    """Real dracut sees the files of the kernel-modules unit."""

    CONFIG = "/etc/dracut.conf.d/bcd.conf"

    def __init__(self, debian):
        super().__init__("debian", {}, debian, ("env", "dracut", "lsinitrd"), ("/usr/lib/dracut/",))

    def in_root(self, *argv):
        for path in (OPTIONS, self.CONFIG):
            self.debian.write(path, self.text(path) or "")
        return super().in_root(*argv)


class DebianHost(RealCommands):
    """The kernel loads the file that the real modprobe picks. `inserted` has each module's insmod line."""

    def __init__(self, debian):
        super().__init__("debian", {}, debian, PROGRAMS, REAL_PATHS)
        self.inserted = {}
        self.programs["modprobe"] = lambda _host, argv: self._modprobe(argv)
        self.add_service("nvidia-persistenced", "enabled")

    def _modprobe(self, argv):
        self.debian.write(OPTIONS, self.text(OPTIONS) or "")
        answer = self.in_root(*argv)
        if answer.rc or "--dry-run" in argv:
            return answer
        for line in answer.out.splitlines():
            path = line.split()[1]
            fields = dict(row.split(":", 1) for row in self.in_root("modinfo", path).out.splitlines() if ":" in row)
            name, version = fields["name"].strip(), fields.get("version", "").strip()
            if not name.startswith("nvidia") or name in self.loaded:
                continue
            if name == "nvidia":
                flavour = "proprietary" if fields["license"].strip() == "NVIDIA" else "open"
                self.module_files[self.release] = f"{version} {flavour}"
                self.links["/usr/lib64/nvidia"] = version  # the services in memory look for their library
            self.inserted[name] = line
            driver_machine.modprobe(self, ("modprobe", name))
        return answer
