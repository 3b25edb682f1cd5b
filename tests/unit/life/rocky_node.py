# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The Slurm node on Rocky Linux 9, with the driver from NVIDIA's module streams.

Only the driver's packages are dnf's. The kernels and the boot menu stay those of the base host.
"""

from __future__ import annotations

import re

from tests.unit.fakes import package_machine
from tests.unit.fakes.driver_archives import VERSIONS
from tests.unit.fakes.driver_machine import red_hat
from tests.unit.fakes.whole_host import rebuild
from tests.unit.lived_in.host import TOOLKIT
from tests.unit.lived_in.slurm_node import SlurmNode
from tests.unit.lived_in.system_update import DRIVER_UPDATES

LOCKS = "/etc/dnf/plugins/versionlock.list"
FABRIC = ("nvidia-fabricmanager", "libnvidia-nscq")
DRIVER = ("nvidia-driver-cuda", "kmod-nvidia-open-dkms", "nvidia-persistenced", *FABRIC)
RPM_OF = {
    "libnvidia-compute": "nvidia-driver-cuda",
    "nvidia-dkms": "kmod-nvidia-open-dkms",
    "nvidia-dkms.*-open": "kmod-nvidia-open-dkms",
}


def repository(*versions):
    packages = {name: list(builds) for name, builds in red_hat(*versions).items()}
    packages.update({name: [f"{version}-1" for version in versions] for name in FABRIC})
    return {**packages, TOOLKIT.name: [TOOLKIT.version]}


class RockyNode(SlurmNode):
    def __init__(self, folder):
        super().__init__(folder)
        for program in (*self.apt.programs, "update-initramfs"):
            del self.programs[program]
        self.apt.installed = {name: it for name, it in self.apt.installed.items() if name.startswith("linux-")}
        self.files = {path: file for path, file in self.files.items() if not path.startswith("/etc/apt/")}
        self.put("/etc/os-release", package_machine.OS_RELEASE["rocky9"])
        self.programs.update(rpm=package_machine.rpm, dnf=package_machine.dnf, dracut=rebuild)
        self.shelf = package_machine.Shelf(repository(*VERSIONS[1:]))
        self.shelf.streams = {"580-open": "[e]", "595-open": "", "open-dkms": "[d]"}
        loaded = repository(self.machine.loaded)
        self.shelf.installed = {name: loaded[name][0] for name in (*DRIVER, "kernel-devel", TOOLKIT.name)}

    def come(self, name, version):
        self.shelf.installed[name] = version
        self._follow_packages({})

    def version_of(self, pattern):
        if "dnf" not in self.programs:
            return super().version_of(pattern)
        if pattern.startswith("nvidia-driver-pinning-"):  # the enabled stream does that job
            return "[e]" in self.shelf.streams[f"{pattern[-3:]}-open"]
        build = self.shelf.installed.get(RPM_OF.get(pattern, pattern))
        return build and build.rpartition(":")[2].partition("-")[0]

    def locks(self):
        return {name for name in self.shelf.installed if re.search(rf"(?m)^{name}-\d+:", self.text(LOCKS) or "")}

    def upgrade(self):
        """Publish the updates, and run `dnf upgrade`."""
        self.upgrade_kernel()
        update = DRIVER_UPDATES[580]
        self.shelf.carried = repository(*VERSIONS[1:-1], update, VERSIONS[-1])
        self.shelf.refresh(whole=True)
        if self.machine.branch == 580:
            for name in sorted(set(DRIVER) - self.locks()):
                self.come(name, repository(update)[name][0])
