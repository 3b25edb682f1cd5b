# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An HGX server in memory that has booted a stock image, with the distribution's real package manager.

Its kernels, modules, programs and services follow from the packages that the manager has installed.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.openpgp import read_keys
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages import repositories as vendor
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import upstream, version_key
from tests.gpu import persistenced
from tests.gpu.fake import PROGRAMS
from tests.real.packages.hosts import administer, attach
from tests.real.packages.managers import Manager, kernel_module
from tests.real.packages.mirror import MANAGED_FILES
from tests.real.packages.repositories import KERNEL, NEW, NEWER, NEXT_KERNEL
from tests.real.packages.stock_archives import UBUNTU_KERNELS, archives
from tests.unit.fakes.whole_host import WholeHost, load

SECURE_BOOT = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c"
QUERIES = {"dpkg-query", "apt-cache", "-qa", "-C", "search", "showmanual", "-s", "--assumeno", "--dry-run"}
UPDATES = {
    "apt": ("apt-get update", "apt-get -y dist-upgrade"),
    "dnf": ("dnf makecache", "dnf -y upgrade"),
    "zypper": ("zypper --non-interactive refresh", "zypper --non-interactive update"),
}
SIGNED_DRIVERS = {**dict(zip(UBUNTU_KERNELS, (NEW, NEWER))), f"{KERNEL}.x86_64": NEW, f"{NEXT_KERNEL}.x86_64": NEWER}


class Image(NamedTuple):
    """`like` is the distribution of `Manager` with the same package manager, and `cuda` NVIDIA's folder and key."""

    like: str
    os_release: str
    sources: tuple[str, ...]
    cuda: tuple[str, str] = ("", "")


IMAGES = {
    "ubuntu": Image(
        "ubuntu", "ID=ubuntu\nVERSION_ID=24.04\n", ("main", "restricted", "multiverse"), ("ubuntu2404", "3bf863cc.pub")
    ),
    "debian": Image(
        "ubuntu", "ID=debian\nVERSION_ID=13\n", ("main", "previous", "contrib"), ("debian13", "8793F200.pub")
    ),
    "rocky": Image("el9", "ID=rocky\nVERSION_ID=9.6\n", ("main", "previous", "epel"), ("rhel9", "D42D0685.pub")),
    "amazon": Image("el9", "ID=amzn\nID_LIKE=fedora\nVERSION_ID=2023\n", ("main",), ("amzn2023", "D42D0685.pub")),
    "suse": Image("sles", "ID=sles\nVERSION_ID=15.6\n", ("main",)),
}
IMAGES["proxmox"] = IMAGES["debian"]


def trust_test_key(monkeypatch):
    """Pin the key of the test repositories wherever the collection pins one of NVIDIA's."""
    [fingerprint] = read_keys((archives() / "key.asc").read_text())
    monkeypatch.setattr(vendor, "TOOLKIT_FINGERPRINT", fingerprint)
    for name, (file, _fingerprint) in vendor.CUDA_KEYS.items():
        monkeypatch.setitem(vendor.CUDA_KEYS, name, (file, fingerprint))


class ImageManager(Manager):
    """The package manager of an image. It finds NVIDIA's repositories in local folders.

    To save time, it answers a repeated query from memory until a file is changed or another command runs.
    """

    def __init__(self, root, name):
        self.folder, self.image, self.answers = name, IMAGES[name], {}
        super().__init__(root, self.image.like)
        self.distribution = self.distribution._replace(os_release=self.image.os_release)
        self.write("/etc/apt/sources.list", "")
        for path in self.path("/etc").glob("**/*.repo"):
            path.unlink()
        self.write("/etc/dpkg/dpkg.cfg", "force-unsafe-io\n")
        self._install_image()

    def _install_image(self):
        self.repositories = archives()
        command = "dpkg -i {}/*.deb" if self.name == "apt" else "rpm -i {}/*/*.rpm"
        self.check("sh", "-c", command.format(f"/repositories/{self.folder}/image"))

    def write(self, inside, text):
        if text != self.read(inside):
            self.answers.clear()
            super().write(inside, text)

    def run(self, *argv):
        if QUERIES.isdisjoint(argv):
            self.answers.clear()
            return super().run(*argv)
        if argv not in self.answers:
            self.answers[argv] = super().run(*argv)
        return self.answers[argv]

    def enable(self, source):
        """Add one of the distribution's own repositories."""
        path = f"/repositories/{self.folder}/{source}"
        if self.name == "apt":
            self.write(f"/etc/apt/sources.list.d/{source}.list", f"deb [trusted=yes] file:{path} ./\n")
        else:
            folder = "/etc/zypp/repos.d" if self.name == "zypper" else "/etc/yum.repos.d"
            self.write(f"{folder}/{source}.repo", f"[os-{source}]\nname={source}\nbaseurl=file://{path}\ngpgcheck=0\n")

    def run_for(self, argv, read, write):
        cuda = self.folder.replace("proxmox", "debian") if self.name == "apt" else "rpm"
        local = {
            f"{vendor.CUDA}/{self.image.cuda[0]}/x86_64/": f"nvidia/{cuda}",
            f"{vendor.TOOLKIT}/stable/deb/amd64/": "toolkit/deb",
            f"{vendor.TOOLKIT}/stable/rpm/x86_64/": "toolkit/rpm",
        }
        for path in filter(read, MANAGED_FILES):
            text = read(path)
            for url, folder in local.items():
                text = text.replace(url, f"file:///repositories/{folder}")
            self.write(path, text)
        return super().run_for(argv, read, write)


class StockHost(WholeHost):
    """`modules` has the version and the signer of each kernel's driver module. `without` are sources that are off.

    As on the real systems, dpkg has DKMS build for every kernel with headers, and rpm only for the running one.
    """

    def __init__(self, root, name, secure_boot=False, without=(), manager=ImageManager):
        super().__init__()
        self.real, self.secure_boot, self.has_own_key = manager(root, name), secure_boot, False
        self.release, self.modules, self.dkms_driver, self.packages = "", {}, None, []
        for source in (source for source in self.real.image.sources if source not in without):
            self.real.enable(source)
        for path in [path for path in self.files if path.startswith("/lib/modules/")]:
            del self.files[path]
        key = Answer(200, (self.real.repositories / "key.asc").read_text(), "OK")
        self.sites[f"{vendor.CUDA}/{'/x86_64/'.join(self.real.image.cuda)}"] = key
        self.sites[f"{vendor.TOOLKIT}/gpgkey"] = key
        if secure_boot:
            self.put(SECURE_BOOT, "\x06\x00\x00\x00\x01")
        self.programs.update(modinfo=self._modinfo, modprobe=self._modprobe)
        attach(self, self.real, self._show_packages)
        self._show_packages(self.real.installed())
        self.boot()

    def kernels(self):
        """Return the releases of the installed kernels, the newest last."""
        releases = set()
        for name, version in self.packages:
            if re.match(r"linux-image-\d+\.\d+\.|proxmox-kernel-.*-pve", name):
                releases.add(name.split("-", 2)[2])
            elif name in ("kernel-core", "kernel6.12"):
                releases.add(f"{version}.x86_64")
            elif name in ("kernel-default", "kernel-default-base"):
                releases.add(f"{version.rpartition('.')[0]}-default")
        return sorted(releases, key=version_key)

    def default_kernel(self):
        """Return the newest kernel, as the boot loaders do."""
        return self.kernels()[-1]

    def boot(self):
        self.release = self.default_kernel()
        self.put("/proc/sys/kernel/osrelease", f"{self.release}\n")
        self._show_module()
        super().boot()

    def update_system(self, command=""):
        """Refresh the index and install every update. A new kernel's scripts run DKMS, on rpm systems too."""
        refresh, upgrade = UPDATES[self.real.name]
        before = self.kernels()
        administer(self, refresh)
        self.real.check(*(command or upgrade).split())
        self._show_packages(self.real.installed())
        for release in set(self.kernels()) - set(before):
            self._build(release)

    def _show_packages(self, installed):
        added = {name for name, version in installed if (name, version) not in self.packages}
        self.packages = installed
        for release in self.kernels():
            self.put(f"/lib/modules/{release}/modules.order", "")
        for name, version in installed:
            if re.match(r"linux-headers-\d+\.\d+\.|proxmox-headers-.*-pve|kernel.*-devel$", name):
                release = name.split("-", 2)[2] if "headers" in name else f"{version}.x86_64"
                self.put(f"/lib/modules/{release}/build/Makefile", "")
            if re.match(r"libnvidia-(compute|ml)|nvidia-compute-utils-G06", name):
                self.machine.library = upstream(version)
                self.programs["nvidia-smi"] = PROGRAMS["nvidia-smi"]
        for name in added:
            self._unpack(name)
        self._show_modules()

    def _unpack(self, name):
        if self.real.name == "apt":
            self.put(f"/var/lib/dpkg/info/{name}.list", "")
        if name == "dkms":
            self.programs["dkms"] = lambda _host, argv: self._build(argv[argv.index("-k") + 1])
        elif re.match(r"nvidia-compute-utils-\d", name):
            self.services.add("nvidia-persistenced.service", persistenced.UBUNTU)
        elif name == "nvidia-persistenced":
            self.services.add("nvidia-persistenced.service", persistenced.DEBIAN)
        elif re.match("nvidia-(fabricmanager|container-toolkit)", name):
            self.bring(name)

    def _show_modules(self):
        driver = kernel_module(it for it in self.packages if "dkms" in it[0])
        is_new, self.dkms_driver = driver != self.dkms_driver, driver
        self.modules = {release: it for release, it in self.modules.items() if it[1] == "DKMS" and not is_new}
        for release in self.kernels() if self.real.name == "apt" else [self.release] * is_new:
            self._build(release)
        for name, version in self.packages:
            for release in self.kernels():
                if name.startswith("linux-modules-nvidia") and name.endswith(release):
                    self.modules[release] = self._signed_driver(name, release), "Canonical Ltd."
                elif re.fullmatch(r"kmod-nvidia-(open|\d.*)", name) and SIGNED_DRIVERS[release] == upstream(version):
                    self.modules[release] = upstream(version), "The distribution"
                elif "-kmp-" in name and version_key(re.split("_k|-", version)[1]) <= version_key(release[:-8]):
                    self.modules[release] = upstream(version), "SUSE"
        self._show_module()

    def _signed_driver(self, _package, release):
        return SIGNED_DRIVERS[release]

    def _build(self, release):
        if self.dkms_driver and self.exists(f"/lib/modules/{release}/build"):
            self.modules[release] = self.dkms_driver[0], "DKMS"
        self._show_module()
        return Answer(0, "")

    def _show_module(self):
        self.machine.disk, self.machine.disk_flavour = self.modules.get(self.release, (None,))[0], "open"

    def _modinfo(self, _host, argv):
        module = self.modules.get(argv[2] if argv[1] == "-k" else self.release)
        if argv[-1] != "nvidia" or module is None:
            return Answer(1, "", f"modinfo: ERROR: Module {argv[-1]} not found.\n")
        return Answer(0, "version: {}\nlicense: Dual MIT/GPL\nsigner: {}\n".format(*module))

    def _modprobe(self, _host, argv):
        if argv[-1] == "nvidia" and "-r" not in argv and self.release in self.modules:
            if self.secure_boot and self.modules[self.release][1] == "DKMS" and not self.has_own_key:
                return Answer(1, "", "modprobe: ERROR: could not insert 'nvidia': Key was rejected by service\n")
            if "amzn" in self.release and ("kernel6.12-modules-extra", self.release[:-7]) not in self.packages:
                return Answer(1, "", "modprobe: ERROR: could not insert 'nvidia': Unknown symbol in module\n")
        return load(self, argv)
