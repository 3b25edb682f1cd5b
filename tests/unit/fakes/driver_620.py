# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Driver 620 in NVIDIA's repository for Ubuntu, and an HGX server whose Fabric Manager and IMEX follow its packages.

The names are from install.sh of NVIDIA/gpu-driver-container, and the first versions from users' listings of the index.
The later versions are made up. The relations are not confirmed, so `VARIANTS` has the plausible ones:

* minimum: a daemon needs its library from some version on, and the old name is transitional.
* exact: a daemon needs one version of its library, which needs the driver of that version.
* loose: the packages have no dependencies, and only the pin or the module stream selects the daemon.
"""

from __future__ import annotations

import re

from tests.unit.fakes import nvswitch_host
from tests.unit.fakes.driver_archives import PIN_FILE, R580, Deb, nvidia_driver, pinning, ubuntu_archive
from tests.unit.fakes.packaged_host import PackagedHost

VARIANTS = ("minimum", "exact", "loose")
R620, R620_UPDATE, R625 = "620.70.06", "620.80.02", "625.10.01"
DAEMONS = {R620: "2.0.0.rel106-1", R620_UPDATE: "2.0.0.rel120-1", R625: "2.1.0.rel7-1"}  # released with each driver
FABRIC, IMEX = SERVICES = ("nvidia-fabricmanager", "nvidia-imex")
LIBRARIES = {FABRIC: "libnvidia-fmdrv", IMEX: "libnvidia-imex"}
NEW_DKMS = "1:3.4.3-1ubuntu1"


def _daemons(version, variant):
    build = f"{version}-1ubuntu1"
    for service in SERVICES:
        library, slot = f"{LIBRARIES[service]}1", f"{service}-any"
        needs = {"minimum": f"{library} (>= {version[:3]})", "exact": f"{library} (= {build})", "loose": ""}[variant]
        yield Deb(f"{service}-direct", DAEMONS[version], needs, slot, fields={"Replaces": slot})
        yield Deb(library, build, f"libnvidia-compute (= {build})" if variant == "exact" else "")
        if variant == "minimum" and version == R620:
            yield Deb(service, "620-1", f"{service}-direct")


def _open_driver(version):
    """Yield a driver without a proprietary module, and without Fabric Manager and IMEX."""
    for package in nvidia_driver(version):
        if package.name == "cuda-drivers":
            yield package._replace(depends=f"nvidia-open (>= {version})")
        elif package.name in ("nvidia-dkms", "nvidia-driver"):
            yield Deb(package.name, package.version, f"{package.name}-open (= {package.version})")
        elif package.name not in (*SERVICES, "nvidia-kernel-source"):
            yield package


def nvidia_debs(variant):
    """Yield drivers 580 and 620, the daemons of a later branch, dkms, and the metapackages of CUDA 12.4."""
    packages = [*nvidia_driver(R580), *_open_driver(R620), *_open_driver(R620_UPDATE), pinning("580"), pinning("620")]
    for package in packages:
        if variant == "loose" and "pinning-620" in package.name:
            pin = f"{package.files[PIN_FILE]}\nPackage: nvidia-*-direct\nPin: version 2.0.*\nPin-Priority: 1000\n"
            yield package._replace(files={**package.files, PIN_FILE: pin})
        else:
            yield package._replace(depends=re.sub("^dkms", "dkms (>= 3.1.8)", package.depends))
    for version in DAEMONS:
        yield from _daemons(version, variant)
    yield Deb("dkms", NEW_DKMS)
    yield Deb("nvlsm", "2025.10.12-1")
    yield Deb("cuda-drivers", f"{R580}-0ubuntu1", f"cuda-drivers-580 (= {R580}-0ubuntu1)")
    yield Deb("cuda", "12.4.1-1", "cuda-runtime-12-4, cuda-toolkit-12-4")
    yield Deb("cuda-runtime-12-4", "12.4.1-1", "cuda-libraries-12-4, cuda-drivers (>= 550.54.15)")
    yield Deb("cuda-toolkit-12-4", "12.4.1-1")
    yield Deb("cuda-libraries-12-4", "12.4.1-1")


def ubuntu_debs():
    return ubuntu_archive([R580])


class Switched:
    """A mixin for a `DriverMachine`. A daemon starts only with the loaded driver's library, and in its own branch."""

    def add_switches(self):
        self.put("/sys/bus/pci/devices/0000:f0:00.0/vendor", "0x10de\n")
        self.put("/sys/bus/pci/devices/0000:f0:00.0/class", "0x068000\n")
        self.put("/sys/bus/pci/devices/0000:f0:00.0/device", "0x22a3\n")
        self.board = nvswitch_host.Board()
        self.programs["nvidia-smi"] = lambda _host, argv: nvswitch_host.nvidia_smi(self.board, argv)
        return self

    def start_job(self):
        self.board.apps = [4242]
        self.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")

    def boot(self, boot_id="next-boot"):
        self.board.apps = []
        super().boot(boot_id)

    def show_services(self):
        for service in SERVICES:
            if any(name.startswith(service) for name in self.packages):
                self.add_service(service, "enabled")
            elif self.enablement(service) != "not-found":
                self.stop(service)
                self.services.disable(f"{service}.service")
                del self.files[f"/usr/lib/systemd/system/{service}.service"]

    def can_start(self, service):
        daemon = self.packages.get(f"{service}-direct")
        if daemon is None:
            return super().can_start(service)
        libraries = [it.partition("-")[0] for name, it in self.packages.items() if name.startswith(LIBRARIES[service])]
        return daemon.startswith("2.0.") and bool(libraries) and libraries == self.running.split()[:1]


class SwitchedHost(Switched, PackagedHost):
    def show_packages(self, _installed=None):
        super().show_packages()
        self.show_services()
