# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts on which the manual's readers start, and what a run prints for them."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from tests.gpu import persistenced
from tests.gpu.fake import PROGRAMS
from tests.unit.fakes.driver_archives import Deb, nvidia_repository
from tests.unit.fakes.nvswitch_host import adapter
from tests.unit.fakes.whole_host import NVSWITCH
from tests.unit.lived_in.host import FABRIC_MANAGER, NAME, LivedInHost

PERSISTENCED = "nvidia-persistenced.service"


def pass_report(result):
    report = PassReport()
    report.add(NAME, result)
    return "\n".join(report.lines())


class NewServer(LivedInHost):
    """Ubuntu with Docker and no driver. `switches` is "pci" on an HGX H100, and "infiniband" on an HGX B200."""

    def __init__(self, product="L40S", switches=None):
        super().__init__({"docker": "28.5.1", "containerd": "1.7.24"}, [product])
        self.switched = switches is not None
        self.move_in((), [*nvidia_repository(), Deb("infiniband-diags", "50.0-2")])
        self.services.stop(PERSISTENCED)
        del self.files[f"/usr/lib/systemd/system/{PERSISTENCED}"]
        del self.programs["nvidia-smi"]
        if switches == "infiniband":
            for path in NVSWITCH:
                del self.files[path]
            adapter(self, "0000:05:00.4", "SMDL=SW_MNG")

    def _follow_packages(self, versions):
        super()._follow_packages(versions)
        if self.machine.library and "nvidia-smi" not in self.programs:
            self.programs["nvidia-smi"] = PROGRAMS["nvidia-smi"]
            self.services.add(PERSISTENCED, persistenced.UBUNTU)
        if self.version_of("nvidia-fabricmanager") and not self.services.text(FABRIC_MANAGER):
            self.services.add(FABRIC_MANAGER)


class RoleHost(LivedInHost):
    """Ubuntu after the role nvidia.nvidia_driver and two tasks of ansible.posix.sysctl.

    Sources: the defaults, tasks and files of NVIDIA/ansible-role-nvidia-driver, and ansible.posix's sysctl.py.
    """

    CANONICAL = tuple(
        f"nvidia-{name}-580-server" for name in ("headless", "utils", "headless-no-dkms", "kernel-source")
    )
    CUDA_REPOSITORY = ("cuda-drivers-580",)

    def __init__(self, packages=CANONICAL):
        super().__init__({}, ["L40S"])
        if packages == self.CUDA_REPOSITORY:
            self.move_in([packages], nvidia_repository())
            self.put("/etc/modprobe.d/blacklist-ansible.conf", "blacklist nouveau\n")
        else:
            self.move_in([packages])
        daemon = "/usr/bin/nvidia-persistenced --user root --persistence-mode --verbose"
        self.put(f"/etc/systemd/system/{PERSISTENCED}.d/override.conf", f"[Service]\nExecStart=\nExecStart={daemon}\n")
        self.put("/etc/modprobe.d/nvidia.conf", "options nvidia NVreg_DeviceFileMode=438\n")
        self.boot()
        self.put("/etc/sysctl.conf", "vm.swappiness=10\nkernel.core_pattern=/var/crash/core\n")
        self.links["/etc/sysctl.d/99-sysctl.conf"] = "/etc/sysctl.conf"
        self.put("/proc/sys/vm/swappiness", "10\n")
        self.put("/proc/sys/kernel/core_pattern", "/var/crash/core\n")
