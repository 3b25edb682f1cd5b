# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An Ubuntu GPU host whose driver follows from the packages of `driver_archives`, with `deb_apt` or a real apt."""

from __future__ import annotations

import re

from tests.unit.fakes.driver_machine import DriverMachine


class PackagedHost(DriverMachine):
    """Its package manager must call `show_packages` after each transaction."""

    def __init__(self):
        super().__init__("ubuntu", {})

    def shell(self, command):
        argv = tuple(command.split())
        answer = self.programs[argv[0]](self, argv)
        assert answer.rc == 0, answer
        return answer.out

    def set_up(self, commands):
        for specs in commands:
            self.shell(f"apt-get -y install {' '.join(specs)}")
        self.boot()
        return self

    def show_packages(self, _installed=None):
        rows = self.shell(r"dpkg-query -W -f ${db:Status-Abbrev}|${Package}:${Architecture}|${Version}\n")
        found = re.findall(r"(?m)^.i \|(\S+?)(?::all|:amd64)?\|(\S+)$", rows)
        self.packages = dict(found)
        self.module_files.clear()
        self.links.pop("/usr/lib64/libnvidia-ml.so.1", None)
        for name, version in found:
            driver = version.partition("-")[0]
            if name.startswith("nvidia-kernel-source"):
                self.module_files[self.release] = f"{driver} {'open' if 'open' in name else 'proprietary'}"
            if name.startswith("libnvidia-compute") and ":" not in name:
                self.links["/usr/lib64/libnvidia-ml.so.1"] = f"libnvidia-ml.so.{driver}"
                self.put(f"/usr/lib64/libnvidia-ml.so.{driver}", "")
            if name.startswith("nvidia-fabricmanager"):
                self.add_service("nvidia-fabricmanager", "enabled")

    def locked(self):
        return set(re.findall(r"(?m)^h. (\S+)", self.shell(r"dpkg-query -W -f ${db:Status-Abbrev}${Package}\n")))

    def driver_packages(self):
        """Return the versions by name, without Ubuntu's firmware, which is meant to stay after a change."""
        return {name: it for name, it in self.packages.items() if not re.match(r"nvidia-firmware.*\.", name)}
