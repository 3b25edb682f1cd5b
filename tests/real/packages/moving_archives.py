# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The repositories of Ubuntu, Debian and Rocky month by month, with a kernel each month and a driver each quarter.

A month's folder has the distribution's `os`, NVIDIA's `nvidia`, and the site's `mirror` of that. Ubuntu and Debian drop
superseded versions, while Rocky and NVIDIA keep them. The packages relate as in `stock_archives`, but later versions
are invented.
"""

from __future__ import annotations

import hashlib
import re
import shutil
import tempfile
from pathlib import Path

from tests.real import install
from tests.real.packages.repositories import LOCK_PLUGIN, PLUGINS, RpmBuilder, red_hat_driver, write_debs
from tests.real.packages.stock_archives import red_hat_kernel
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes.driver_archives import Deb, canonical_driver, nvidia_driver, pinning, retired

YEAR = 12  # the month after it has a driver, but no kernel
BRANCHES = {"ubuntu": ("580", "595"), "debian": ("595", "610"), "rocky": ("580", "595")}
CUDA_PACKAGES = ("cuda-toolkit-13-2", "datacenter-gpu-manager-4-cuda13")
TOOLKIT = "nvidia-container-toolkit"
UNUSED = r"-(gl|decode|encode|fbc1|imex|nscq)\b|^xserver|^nvlink|nvsdm|^cuda-drivers"  # left out to save time
KEYRING_FILES = {
    "/etc/apt/sources.list.d/cuda.list": "deb [signed-by=/repositories/key.asc] file:/repositories/nvidia ./\n",
    "/etc/apt/preferences.d/cuda-repository-pin-600": "Package: *\nPin: release l=NVIDIA CUDA\nPin-Priority: 600\n",
}
SIGN = """
trap 'gpgconf --kill all' EXIT
gpg="gpg --batch --quiet --passphrase="
$gpg --quick-generate-key vendor@example.com rsa2048 sign never
find /out -path '*/nvidia/*.rpm' |
    xargs -r rpmsign --define '_gpg_name vendor@example.com' --define '__gpg /usr/bin/gpg' --addsign
for month in /out/*; do
    cd $month
    $gpg --armor --export > key.asc
    [ ! -e nvidia/Release ] || $gpg --clearsign -o nvidia/InRelease nvidia/Release
    ln -s nvidia mirror
done
"""


def driver_of(branch, month):
    return f"{branch}.{100 + (month + 2) // 3}.05"


def kernel_of(name, month):
    """Return the release of the month's kernel."""
    pattern = {"ubuntu": "6.8.0-{}-generic", "debian": "6.12.{}+deb13-amd64", "rocky": "5.14.0-570.{}.1.el9_6.x86_64"}
    return pattern[name].format(_kernel_number(month))


def _kernel_number(month):
    return 95 + min(month, YEAR)


def _ubuntu(month):
    release = kernel_of("ubuntu", month)
    abi = release.removesuffix("-generic")
    build = f"{abi}.1"
    needs = {
        f"linux-modules-{release}": "",
        f"linux-image-{release}": f"linux-modules-{release}",
        f"linux-modules-extra-{release}": f"linux-modules-{release}",
        f"linux-headers-{abi}": "",
        f"linux-headers-{release}": f"linux-headers-{abi}",
        "linux-image-generic": f"linux-image-{release}, linux-modules-extra-{release}",
        "linux-headers-generic": f"linux-headers-{release}",
        "linux-generic": f"linux-image-generic (= {build}), linux-headers-generic (= {build})",
    }
    yield from (Deb(name, build, depends) for name, depends in needs.items())
    if month > YEAR:
        build += "+1"
    for branch in BRANCHES["ubuntu"]:
        driver = driver_of(branch, month)
        module = f"linux-modules-nvidia-{branch}-server-open"
        common = f"nvidia-kernel-common-{branch}-server"
        objects = f"linux-objects-nvidia-{branch}-server-open-{release}"
        fitting = f"{common} (<= {driver}-1), {common} (>= {driver})"
        yield Deb(objects, build)
        yield Deb(f"{module}-{release}", build, f"linux-image-{release}, {objects} (= {build}), {fitting}")
        yield Deb(f"{module}-generic", build, f"{module}-{release} (= {build}), {common} (>= {driver})")
        yield from canonical_driver(driver, server=True)


def transitional_packages(month):
    """Return the packages with which Ubuntu retires its first branch, as that was in a month, for the second."""
    old, new = BRANCHES["ubuntu"]
    packages = [it for it in _ubuntu(month) if f"-{old}" in it.name and not re.search(UNUSED, it.name)]
    return retired([it for it in packages if it.fields.get("Architecture") != "i386"], new)


def _debian(month):
    release = kernel_of("debian", month)
    build = f"6.12.{_kernel_number(month)}-1"
    source = {"Source": "linux"}  # apt upgrades the packages of one source together
    yield Deb(f"linux-image-{release}", build, fields=source)
    yield Deb(f"linux-headers-{release}", build, f"linux-image-{release} (= {build})")
    for part in ("image", "headers"):
        yield Deb(f"linux-{part}-amd64", build, f"linux-{part}-{release} (= {build})", fields=source)


def _nvidia_for_debian(version):
    needs = dict.fromkeys(("libnvidia-ml1", "nvidia-persistenced", "nvidia-fabricmanager"), "")
    needs["nvidia-driver-cuda"] = f"libnvidia-ml1 (= {version}-1), nvidia-persistenced (= {version}-1)"
    needs["nvidia-kernel-open-dkms"] = "dkms"
    return [pinning(version), *(Deb(name, f"{version}-1", depends) for name, depends in needs.items())]


def _debs(name, month):
    """Return the packages of each repository in a month."""
    own, driver = (_ubuntu, nvidia_driver) if name == "ubuntu" else (_debian, _nvidia_for_debian)
    nvidia = [Deb("cuda-keyring", "1.1-1", files=KEYRING_FILES), Deb("dkms", "1:3.2.1-1"), Deb(TOOLKIT, "1.18.1-1")]
    nvidia += [Deb(package, f"13.0.{month}-1") for package in CUDA_PACKAGES]
    nvidia += map(pinning, BRANCHES[name])
    for version in _published_drivers(name, month):
        nvidia += driver(version)
    return {"os": [*own(month), Deb("dkms", "3.0.11-1"), Deb("docker.io", f"28.2.{month}-1")], "nvidia": nvidia}


def _published_drivers(name, month):
    return sorted({driver_of(branch, earlier) for branch in BRANCHES[name] for earlier in range(month + 1)})


def _write_repository(folder, packages, pool, heading):
    """Write a flat repository. Each package is built only once, in `pool`."""
    index = b""
    for package in packages:
        if package.fields.get("Architecture") == "i386" or re.search(UNUSED, package.name):
            continue
        built = pool / f"{package.name}_{package.version}"
        if not built.exists():
            write_debs(built, [package])
        shutil.copytree(built, folder, dirs_exist_ok=True)
        index += (built / "Packages").read_bytes()
    (folder / "Packages").write_bytes(index)
    (folder / "Release").write_text(f"{heading}SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} Packages\n")


def _build_debs(chroot, months):
    for month, repositories in enumerate(months):
        for repository, packages in repositories.items():
            label = "NVIDIA CUDA" if repository == "nvidia" else "Distribution"
            heading = f"Label: {label}\nDate: Thu, 01 Jan 2026 00:{month:02}:00 UTC\n"
            _write_repository(chroot.path(f"/out/{month}/{repository}"), packages, chroot.path("/pool"), heading)
    chroot.check("sh", "-ec", SIGN)


def _rpms(month):
    """Return the repository, the version and the spec tags of each build that is new in a month."""
    builds = [("nvidia", f"13.0.{month}-1", dict.fromkeys(CUDA_PACKAGES, ()))]
    if month == 0:
        builds.append(("os", "3.2.2-1", {"dkms": ["Requires: (kernel-devel-matched if kernel-core)"], "docker": []}))
        builds.append(("nvidia", "1.18.1-1", {TOOLKIT: []}))
    if month <= YEAR:
        kernel = kernel_of("rocky", month).removesuffix(".x86_64")
        builds.append(("os", kernel, red_hat_kernel(kernel)))
    for version in _published_drivers("rocky", month):
        if version not in _published_drivers("rocky", month - 1):
            builds.append(("nvidia", f"3:{version}-1.el9", red_hat_driver(version)))
            builds.append(("nvidia", f"{version}-1", {"nvidia-fabricmanager": []}))
    return builds


def _build_rpms(chroot, months):
    builder = RpmBuilder(chroot)
    plugin = (chroot.tools / "usr/lib/python3/dist-packages/dnf-plugins/versionlock.py").read_text()
    builder.build("0/os", "4.3.0-13", {LOCK_PLUGIN: []}, {f"{PLUGINS}/versionlock.py": plugin})
    for month, builds in enumerate(months):
        for repository, version, packages in builds:
            builder.build(f"{month}/{repository}", version, packages)
    chroot.check("sh", "-ec", SIGN)
    for month in range(len(months)):
        for repository in ("os", "nvidia"):
            if month:
                earlier = chroot.path(f"/out/{month - 1}/{repository}/x86_64")
                shutil.copytree(earlier, chroot.path(f"/out/{month}/{repository}/x86_64"), dirs_exist_ok=True)
            chroot.check("createrepo_c", f"/out/{month}/{repository}")
        builder.add_streams(f"{month}/nvidia", _published_drivers("rocky", month))


def moving_archive(name):
    """Return the cached folder of a distribution, which has a folder for each month from 0."""
    tools = stable_tools()
    is_rpm = name == "rocky"
    months = [_rpms(month) if is_rpm else _debs(name, month) for month in range(YEAR + 2)]

    def build(folder):
        with tempfile.TemporaryDirectory() as scratch:
            chroot = Chroot(Path(scratch), tools, folder)
            (_build_rpms if is_rpm else _build_debs)(chroot, months)
            shutil.copytree(chroot.path("/out"), folder, symlinks=True, dirs_exist_ok=True)

    return install.cached(f"moving-archive-{name}", (tools.name, months, Path(__file__).read_text()), build)
