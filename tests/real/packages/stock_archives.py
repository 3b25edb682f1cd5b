# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The repositories of six distributions and of NVIDIA, with empty packages that have the real dependencies.

Each distribution has the kernel of its stock image and the next one. `image` has what the image comes with, and
`previous` what a distribution may have dropped since. `earlier` is the archive on the day of the image.
"""

from __future__ import annotations

import hashlib
import shutil
import tempfile
from pathlib import Path

from tests.real import install
from tests.real.packages import repositories
from tests.real.packages.repositories import (
    KERNEL,
    LOCK_PLUGIN,
    NEW,
    NEWER,
    NEXT_KERNEL,
    PLUGINS,
    Deb,
    RpmBuilder,
    red_hat_driver,
    ubuntu_driver,
    write_debs,
)
from tests.real.packages.tools import Chroot, stable_tools

EARLY_595, LATE_595, LATEST = "595.58.03", "595.91.07", "610.43.02"
UBUNTU_KERNELS = {"6.8.0-87-generic": "6.8.0-87.88", "6.8.0-88-generic": "6.8.0-88.89"}
DEBIAN_KERNELS = {"6.12.107+deb13-amd64": "6.12.107-1", "6.12.117+deb13-amd64": "6.12.117-1"}
PROXMOX_KERNELS = ("6.17.2-1", "6.17.4-1")
AMAZON_KERNELS = ("6.12.40-63.114.amzn2023", "6.12.46-66.121.amzn2023")
SUSE_KERNELS = ("6.4.0-150600.21", "6.4.0-150600.23.47")
TOOLKIT = ("nvidia-container-toolkit", "1.18.1-1")


def ubuntu_kernel(release):
    """Return a kernel's packages and its metapackages, as packages.ubuntu.com lists them."""
    version = UBUNTU_KERNELS[release]
    own = {
        f"linux-modules-{release}": "",
        f"linux-image-{release}": f"linux-modules-{release}",
        f"linux-modules-extra-{release}": f"linux-modules-{release}",
        f"linux-headers-{release}": "",
    }
    metapackages = {
        "linux-image-generic": f"linux-image-{release}, linux-modules-extra-{release}",
        "linux-headers-generic": f"linux-headers-{release}",
        "linux-generic": f"linux-image-generic (= {version}), linux-headers-generic (= {version})",
    }
    return [[Deb(name, version, depends) for name, depends in part.items()] for part in (own, metapackages)]


def signed_module(release, driver):
    """Return Ubuntu's signed module and its metapackage, from packages.ubuntu.com and apt's errors in bug reports."""
    name, version = "linux-modules-nvidia-580-server-open", UBUNTU_KERNELS[release]
    common = "nvidia-kernel-common-580-server"
    return (
        Deb(f"{name}-{release}", version, f"linux-image-{release}, {common} (<= {driver}-1), {common} (>= {driver})"),
        Deb(f"{name}-generic", version, f"{name}-{release} (= {version}), {common} (>= {driver})"),
    )


def build_ubuntu(folder):
    old, new = UBUNTU_KERNELS
    (old_kernel, old_metapackages), (new_kernel, metapackages) = map(ubuntu_kernel, UBUNTU_KERNELS)
    driver = ubuntu_driver(NEWER)
    fabric = [package for package in driver if "fabric" in package.name]
    restricted = [*(it for it in driver if it not in fabric), signed_module(old, NEW)[0], *signed_module(new, NEWER)]
    write_debs(folder / "image", [*old_kernel, *old_metapackages])
    write_debs(folder / "main", [*old_kernel, *new_kernel, *metapackages, Deb("dkms", "3.0.11-1")])
    write_debs(folder / "restricted", restricted)
    write_debs(folder / "multiverse", fabric)
    write_debs(folder / "previous", ubuntu_driver(NEW))
    write_debs(folder / "earlier", [*old_kernel, *old_metapackages, *ubuntu_driver(NEW), *signed_module(old, NEW)])


def build_debian(folder):
    """The relations are those of trixie's index: the headers depend on their kernel."""
    kernels = [
        [
            Deb(f"linux-image-{release}", version),
            Deb("linux-image-amd64", version, f"linux-image-{release} (= {version})"),
            Deb(f"linux-headers-{release}", version, f"linux-image-{release} (= {version})"),
            Deb("linux-headers-amd64", version, f"linux-headers-{release} (= {version})"),
        ]
        for release, version in DEBIAN_KERNELS.items()
    ]
    write_debs(folder / "image", kernels[0][:2])
    write_debs(folder / "previous", kernels[0][::2])
    write_debs(folder / "main", [*kernels[1], Deb("dkms", "3.2.2-1")])
    write_debs(folder / "earlier", [*kernels[0], Deb("dkms", "3.2.2-1")])
    write_debs(folder / "contrib", [Deb("nvidia-support", "20240109+1")])


def proxmox_packages(part, version):
    """Return the "kernel" or the "headers", as debian/control.in of pve-kernel relates them."""
    series, own = f"proxmox-{part}-6.17", f"proxmox-{part}-{version}-pve"
    return [Deb(own, version), Deb(series, version, own), Deb(f"proxmox-default-{part}", "2.0.1", series)]


def build_proxmox(folder):
    old, new = PROXMOX_KERNELS
    write_debs(folder / "image", proxmox_packages("kernel", old))
    write_debs(folder / "previous", proxmox_packages("headers", old)[:2])
    write_debs(folder / "main", [*proxmox_packages("kernel", new), *proxmox_packages("headers", new)])
    write_debs(folder / "contrib", [Deb("dkms", "3.2.2-1"), Deb("nvidia-support", "20240109+1")])


def nvidia_debs(is_ubuntu):
    """Yield NVIDIA's packages from 590 on.

    The names are from its installation guide. Its forum shows that the metapackages accept later versions, and a bug
    report that libnvidia-compute needs one exact nvidia-persistenced. The rest follows its older packaging, and the
    pin's text its guide; neither was compared with the packages.
    """
    for version in (EARLY_595, LATE_595, LATEST):
        same, later = f"(= {version}-1)", f"(>= {version})"
        display = f"xserver-xorg-video-nvidia {same}"
        ubuntu = {
            "nvidia-open": f"nvidia-driver-open {later}",
            "nvidia-driver-open": f"libnvidia-compute {same}, nvidia-dkms-open {same}, {display}",
            "libnvidia-compute": f"nvidia-persistenced {same}",
            "nvidia-dkms-open": f"dkms (>= 3.1.8), nvidia-kernel-source-open {same}, nvidia-kernel-common {same}",
            "nvidia-kernel-source-open": "",
            "nvidia-kernel-common": "",
        }
        debian = {
            "nvidia-open": f"nvidia-driver {later}, nvidia-driver-cuda {later}, nvidia-kernel-open-dkms {later}",
            "nvidia-driver": display,
            "nvidia-driver-cuda": f"libnvidia-ml1 {same}, nvidia-persistenced {same}",
            "nvidia-kernel-open-dkms": "dkms, nvidia-support",
            "libnvidia-ml1": "",
        }
        both = {"xserver-xorg-video-nvidia": "xserver-xorg-core", "nvidia-persistenced": "", "nvidia-fabricmanager": ""}
        for name, depends in {**(ubuntu if is_ubuntu else debian), **both}.items():
            yield Deb(name, f"{version}-1", depends)
    for branch in ("595", "610"):
        pin = f"Package: *nvidia*\nPin: version {branch}*\nPin-Priority: 1000\n"
        files = {"/etc/apt/preferences.d/nvidia-driver-pin": pin}
        yield Deb(f"nvidia-driver-pinning-{branch}", f"{branch}-1", slot="nvidia-driver-pinning", files=files)
    yield Deb("xserver-xorg-core", "21.1.16-1")
    if is_ubuntu:
        yield Deb("dkms", "1:3.2.1-1ubuntu2")


def red_hat_kernel(version):
    """Return the spec tags of a kernel's packages, from kernel.spec of CentOS Stream 9."""
    release = f"{version}.x86_64"

    def part(name, *needs):
        requires = (f"Requires: {need}-uname-r = {release}" for need in needs)
        return [f"Provides: installonlypkg(kernel), {name}-uname-r = {release}", *requires]

    return {
        "kernel": part("kernel", "kernel-core", "kernel-modules", "kernel-modules-core"),
        "kernel-core": part("kernel-core", "kernel-modules-core"),
        "kernel-modules-core": part("kernel-modules-core", "kernel-core"),
        "kernel-modules": part("kernel-modules", "kernel-core"),
        "kernel-devel": part("kernel-devel"),
        "kernel-devel-matched": [f"Requires: kernel-devel = {version}, kernel-core = {version}"],
    }


def amazon_kernel(version):
    """Return the packages that the EKS image's recipe names. Their relations are assumed to be like Red Hat's."""
    alone = "Provides: installonlypkg(kernel)"
    return {
        "kernel6.12": [alone],
        "kernel6.12-devel": [f"{alone}, kernel-devel-uname-r = {version}.x86_64"],
        "kernel6.12-modules-extra": [alone, f"Requires: kernel6.12 = 1:{version}, kernel6.12-modules-extra-common"],
        "kernel6.12-modules-extra-common": [],
    }


def build_red_hat(builder):
    plugin = (builder.chroot.tools / "usr/lib/python3/dist-packages/dnf-plugins/versionlock.py").read_text()
    for repository in ("rocky/main", "amazon/main"):
        builder.build(repository, "4.3.0-13", {LOCK_PLUGIN: []}, {f"{PLUGINS}/versionlock.py": plugin})
    old = red_hat_kernel(KERNEL)
    builder.build("rocky/image", KERNEL, {name: tags for name, tags in old.items() if "devel" not in name})
    builder.build("rocky/previous", KERNEL, old)
    builder.build("rocky/main", NEXT_KERNEL, red_hat_kernel(NEXT_KERNEL))
    # From dkms.spec of Fedora and EPEL.
    builder.build("rocky/epel", "3.2.2-1", {"dkms": ["Requires: (kernel-devel-matched if kernel-core)"]})
    builder.build("amazon/main", "3.2.2-1", {"dkms": []})
    for version in AMAZON_KERNELS:
        builder.build("amazon/main", f"1:{version}", amazon_kernel(version))
    builder.build("amazon/image", f"1:{AMAZON_KERNELS[0]}", {"kernel6.12": ["Provides: installonlypkg(kernel)"]})
    for driver in (NEWER, LATE_595):
        builder.build("nvidia/rpm", f"3:{driver}-1.el9", red_hat_driver(driver))
        builder.build("nvidia/rpm", f"{driver}-1", {"nvidia-fabricmanager": []})
    builder.build("toolkit/rpm", TOOLKIT[1], {TOOLKIT[0]: []})


def build_prebuilt_rpms(builder):
    """Build a driver for each kernel. The precompiled kmod follows NVIDIA's spec; AlmaLinux's relations are assumed."""
    for kernel, driver, age in ((KERNEL, NEW, "old"), (NEXT_KERNEL, NEWER, "new")):
        programs = {name: tags for name, tags in red_hat_driver(driver).items() if "dkms" not in name}
        provides = f"Provides: nvidia-kmod = 3:{driver}"
        precompiled = f"kmod-nvidia-{driver}-{kernel.rpartition('.')[0]}"
        modules = {
            "signed": {"kmod-nvidia-open": [provides, f"Requires: nvidia-kmod-common = 3:{driver}"]},
            "precompiled": {precompiled: [provides, f"Requires: (kernel = {kernel} if kernel)"]},
        }
        for kind, module in modules.items():
            builder.build(f"rocky/{kind}-{age}", f"3:{driver}-1.el9", {**programs, **module})


def build_suse(builder):
    """A kmp requires the kernel symbols that it uses. It is assumed that the newer one uses a symbol of the update."""
    kmp = "nvidia-open-driver-G06-signed-kmp"
    for kernel, driver, repository in zip(SUSE_KERNELS, (NEW, NEWER), ("suse/previous", "suse/main")):
        symbols = ", ".join(f"ksym(default:since_{it[6:]}) = 1" for it in SUSE_KERNELS if it <= kernel)
        tags = [f"Provides: multiversion(kernel), {symbols}"]
        builder.build("suse/main", f"{kernel}.2", {"kernel-default": tags, "kernel-default-base": tags})
        if driver == NEW:
            builder.build("suse/image", f"{kernel}.2", {"kernel-default": tags})
        module = [f"Provides: multiversion(kernel), {kmp} = {driver}", f"Requires: {symbols}"]
        builder.build(repository, f"{driver}_k{kernel.replace('-', '_')}-1", {f"{kmp}-default": module})
        builder.build(repository, f"{driver}-1", {"nvidia-compute-utils-G06": [f"Requires: {kmp} = {driver}"]})


SIGN = """
trap 'gpgconf --kill all' EXIT
cd /out
gpg="gpg --batch --quiet --passphrase="
$gpg --quick-generate-key vendor@example.com rsa2048 sign never
$gpg --armor --export > key.asc
for folder in nvidia/ubuntu nvidia/debian toolkit/deb; do $gpg --clearsign -o $folder/InRelease $folder/Release; done
rpmsign --define '_gpg_name vendor@example.com' --define '__gpg /usr/bin/gpg' --addsign nvidia/rpm/*/*.rpm
for folder in rocky/* amazon/* suse/* nvidia/rpm toolkit/rpm; do createrepo_c $folder; done
$gpg --detach-sign --armor toolkit/rpm/repodata/repomd.xml
"""


def archives():
    """Return the cached folder of all repositories. `key.asc` signs those in `nvidia` and `toolkit`."""
    tools = stable_tools()

    def build(folder):
        with tempfile.TemporaryDirectory() as scratch:
            chroot = Chroot(Path(scratch), tools, folder)
            out, builder = chroot.path("/out"), RpmBuilder(chroot)
            build_ubuntu(out / "ubuntu")
            build_debian(out / "debian")
            build_proxmox(out / "proxmox")
            vendors = {"nvidia/ubuntu": nvidia_debs(True), "nvidia/debian": nvidia_debs(False)}
            for name, packages in {**vendors, "toolkit/deb": [Deb(*TOOLKIT)]}.items():
                write_debs(out / name, packages)
                index = (out / name / "Packages").read_bytes()
                digest = f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} Packages\n"
                label = "Label: NVIDIA CUDA\n" if name in vendors else ""
                (out / name / "Release").write_text(f"{label}Date: Thu, 01 Jan 2026 00:00:00 UTC\n{digest}")
            build_red_hat(builder)
            build_prebuilt_rpms(builder)
            build_suse(builder)
            chroot.check("sh", "-ec", SIGN)
            builder.add_streams("nvidia/rpm", (NEWER, LATE_595))
            shutil.copytree(out, folder, dirs_exist_ok=True)

    sources = [Path(path).read_text() for path in (__file__, repositories.__file__)]
    return install.cached("stock-archives", (tools.name, *sources), build)
