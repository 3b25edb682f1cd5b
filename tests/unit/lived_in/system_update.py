# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernels of a lived-in host, and the system update that brings a new kernel and a new release of the driver.

use_prebuilt_modules(host)  # otherwise DKMS builds them
system_update(host)
host.boot()  # without a driver, unless NEW_KERNEL is in host.kernels.modules

The packages relate as those in tests/real/packages/stock_archives.py, which names the sources.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.fake import RELEASE
from tests.unit.fakes import boot_machines
from tests.unit.fakes.driver_archives import Deb

NEW_KERNEL = "6.8.0-90-generic"
NEXT_KERNEL = "6.8.0-94-generic"
KERNEL_VERSIONS = {RELEASE: "6.8.0-88.89", NEW_KERNEL: "6.8.0-90.91", NEXT_KERNEL: "6.8.0-94.96"}
DRIVER_UPDATES = {570: "570.195.03", 580: "580.126.09"}
MENU = "/boot/grub/grub.cfg"


class Module(NamedTuple):
    version: str
    flavour: str
    path: str


def kernel_packages(release):
    version = KERNEL_VERSIONS[release]
    needs = {
        f"linux-image-{release}": "",
        f"linux-headers-{release}": "",
        "linux-image-generic": f"linux-image-{release}",
        "linux-headers-generic": f"linux-headers-{release}",
        "linux-generic": f"linux-image-generic (= {version}), linux-headers-generic (= {version})",
    }
    return [Deb(name, version, depends) for name, depends in needs.items()]


def prebuilt_packages(release, series, driver):
    """Return a kernel's open module for a series such as "570-server", and the metapackage that follows it."""
    name, version = f"linux-modules-nvidia-{series}-open", KERNEL_VERSIONS[release]
    same = f"(= {driver}-0ubuntu0.24.04.1)"
    provides = {"Provides": f"nvidia-dkms-{series}-open {same}"}
    return [
        Deb(f"{name}-{release}", version, f"linux-image-{release}, nvidia-kernel-common-{series} {same}"),
        Deb(f"{name}-generic", version, f"{name}-{release} (= {version})", fields=provides),
    ]


class Kernels:
    """The files that follow from the kernels' packages. `modules` has the `Module` of each kernel that has one.

    `default` boots next. DKMS builds for every kernel with headers, except for those in `failing_builds`.
    """

    def __init__(self, host):
        self.host = host
        self.running = self.default = RELEASE
        self.installed = [boot_machines.FIRST, boot_machines.SECOND]  # the base fake's, which no package has
        self.modules, self.failing_builds = {}, set()
        self.diverted = set()
        host.programs["dpkg-divert"] = self._divert
        host.programs.update({"modinfo": self._modinfo, "dkms": self._dkms, "update-grub": self._update_grub})

    def follow_packages(self):
        host = self.host
        installed = [release for release in KERNEL_VERSIONS if f"linux-image-{release}" in host.apt.installed]
        if installed != self.installed:
            self._change_kernels(installed)
        for module in self.modules.values():
            host.files.pop(module.path, None)
        self.modules = {}
        for path in [path for path in host.files if path.startswith("/var/lib/dkms/nvidia/")]:
            del host.files[path]
        if source := host.version_of("nvidia-dkms"):
            host.put(f"/var/lib/dkms/nvidia/{source}/source", "")
        for release in installed:
            host.files.pop(f"/lib/modules/{release}/build/Makefile", None)
            if f"linux-headers-{release}" in host.apt.installed:
                host.put(f"/lib/modules/{release}/build/Makefile", "")
            if module := self._built_module(release) or self._prebuilt_module(release):
                self.modules[release] = module
                host.put(module.path, "")
        self._show_module()

    def boot(self):
        if self.default != self.running:
            self.running = self.default
            self._show_module()
        self.host.put("/proc/cmdline", f"{boot_machines.next_line(self.host)}\n")
        self.host.put("/proc/sys/kernel/osrelease", f"{self.running}\n")

    def _change_kernels(self, installed):
        host = self.host
        for release in set(self.installed) - set(installed):
            for path in [path for path in host.files if release in path]:
                del host.files[path]
        for release in set(installed) - set(self.installed):
            for name in ("dep", "builtin", "order"):
                text = host.text(f"/lib/modules/{self.running}/modules.{name}")
                host.put(f"/lib/modules/{release}/modules.{name}", text or "")
            host.put(f"/boot/vmlinuz-{release}", "image")
            host.put(f"/boot/initrd.img-{release}", "image")
            if release != self.running:
                host.put("/run/reboot-required", "*** System restart required ***\n")
                requesters = host.text("/run/reboot-required.pkgs") or ""
                host.put("/run/reboot-required.pkgs", f"{requesters}linux-image-{release}\n")
        self.installed = installed
        self._update_grub(host, ())

    def _update_grub(self, host, argv):
        """List the installed kernels, the newest first, with the arguments that the base fake finds."""
        answer = boot_machines.update_grub(host, argv)
        arguments = re.search(r"\tlinux\t\S+ (.*)", host.text(MENU))[1]
        lines = ["### BEGIN /etc/grub.d/10_linux ###"]
        listed = [release for release in self.installed if release not in self.diverted]
        for release in reversed(listed):
            lines += ["menuentry 'Ubuntu' {", f"\tlinux\t/boot/vmlinuz-{release} {arguments}"]
            if host.exists(f"/boot/initrd.img-{release}"):
                lines.append(f"\tinitrd\t/boot/initrd.img-{release}")
            lines.append("}")
        host.put(MENU, "\n".join((*lines, "### END /etc/grub.d/10_linux ###", "")))
        self.default = listed[-1]
        return answer

    def _divert(self, host, argv):
        aside, image = argv[-2:]
        host.files[aside] = host.files.pop(image)
        self.diverted.add(image.removeprefix("/boot/vmlinuz-"))
        return Answer(0, "")

    def _built_module(self, release):
        version = self.host.version_of("nvidia-dkms")
        if not version or release in self.failing_builds or f"linux-headers-{release}" not in self.host.apt.installed:
            return None
        flavour = "open" if self.host.version_of("nvidia-dkms.*-open") else "proprietary"
        return Module(version, flavour, f"/lib/modules/{release}/updates/dkms/nvidia.ko.zst")

    def _prebuilt_module(self, release):
        for name, package in self.host.apt.installed.items():
            if name.startswith("linux-modules-nvidia-") and name.endswith(release):
                version = re.search(r"\(= ([\d.]+)", package.depends)[1]
                return Module(version, "open", f"/lib/modules/{release}/kernel/nvidia-{version[:3]}/nvidia.ko")
        return None

    def _show_module(self):
        machine = self.host.machine
        machine.disk, machine.disk_flavour, _path = self.modules.get(self.running, (None, "proprietary", ""))

    def _dkms(self, _host, argv):
        assert argv[1] in ("autoinstall", "install"), argv
        self.follow_packages()
        if argv[-1] not in self.modules:
            return Answer(11, "", f"Error! Bad return status for module build on kernel: {argv[-1]} (x86_64)\n")
        return Answer(0, "")

    def _modinfo(self, _host, argv):
        release = argv[argv.index("-k") + 1] if "-k" in argv else self.running
        module = self.modules.get(release)
        if argv[-1] != "nvidia" or module is None:
            return Answer(1, "", f"modinfo: ERROR: Module {argv[-1]} not found.\n")
        licence = "Dual MIT/GPL" if module.flavour == "open" else "NVIDIA"
        fields = {"filename": module.path, "version": module.version, "license": licence}
        if "-F" in argv:
            return Answer(0, fields.get(argv[argv.index("-F") + 1], "") + "\n")
        return Answer(0, "".join(f"{name + ':':16}{value}\n" for name, value in fields.items()))


def _series(host):
    prefix = "nvidia-kernel-common-"
    return next(name.removeprefix(prefix) for name in host.apt.installed if name.startswith(prefix))


def use_prebuilt_modules(host):
    """Replace DKMS with Ubuntu's modules, which ubuntu-drivers prefers. The driver must be from Ubuntu's archive."""
    series = _series(host)
    module, metapackage = prebuilt_packages(RELEASE, series, host.machine.library)
    host.apt.offer([module, metapackage])
    host.apt.set_up([[metapackage.name, f"nvidia-dkms-{series}-open-"]])


def publish_updates(host, driver=True):
    """Add the new kernel to the archive and, with `driver`, the branch's next release, which its module then needs."""
    version = host.machine.library
    host.apt.offer(kernel_packages(NEW_KERNEL))
    if driver:
        version = DRIVER_UPDATES[int(version[:3])]
        host.apt.offer(host.driver_packages(version))
    if host.version_of("linux-modules-nvidia"):
        host.apt.offer(prebuilt_packages(NEW_KERNEL, _series(host), version))


def system_update(host, driver=True):
    """Publish the updates, and run `apt-get dist-upgrade`."""
    publish_updates(host, driver)
    host.apt.upgrade()
