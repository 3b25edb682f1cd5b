# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NVIDIA's package names by distribution, release and repository.

The sets are for GPU servers, and omit desktop packages where the packaging allows it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ...system.distribution import Distribution
from ...system.packages.model import Package, upstream

TOOLKIT = ("nvidia-container-toolkit",)
PIN = "nvidia-driver-pinning-"  # followed by a branch or a version
NVIDIAS_REVISION = "-(0ubuntu1|[1-9](ubuntu[0-9])?)$"  # of its debs for Ubuntu; apt reads this expression too

# The packagers. Their packages cannot be mixed. A rollout's record stores these names.
NVIDIA = "NVIDIA's packages"
DEBIAN = "Debian's packages"
UBUNTU_SERVER = "Ubuntu's server packages"
UBUNTU_DESKTOP = "Ubuntu's desktop packages"
ALMALINUX = "AlmaLinux's packages"

# Its signed module and that one's metapackage. A kernel that is not locked needs their rebuilds.
ALMALINUX_MODULE, ALMALINUX_METAPACKAGE = LOCKED_WITH_KERNEL = ("kmod-nvidia-open", "nvidia-open-kmod")

# The packages of each optional component. `successor_names` gives their names in a branch.
COMPONENTS = {
    "video": {
        "ubuntu": ("libnvidia-encode", "libnvidia-decode"),
        "debian": ("libnvidia-encode1", "libnvcuvid1"),
        "rhel": ("nvidia-driver-cuda-libs",),
        "suse": ("nvidia-video-G06",),
    },
    "graphics": {
        "ubuntu": ("libnvidia-gl", "libnvidia-common", "libnvidia-extra"),
        "debian": ("nvidia-driver-libs", "nvidia-vulkan-icd"),
        "rhel": ("nvidia-driver-libs",),
        "suse": ("nvidia-gl-G06",),
    },
    "display": {
        "ubuntu": ("xserver-xorg-video-nvidia", "libnvidia-fbc1"),
        "debian": ("xserver-xorg-video-nvidia",),
        "rhel": ("xorg-x11-nvidia",),
        "suse": ("nvidia-video-G06",),
    },
}
# The packages that exist for nvidia-smi. On Ubuntu, NVIDIA ships it with its library from branch 580 on.
SMI_PACKAGES = ("nvidia-utils", "nvidia-smi", "nvidia-driver-cuda", "nvidia-compute-utils-G06")


class PackageSet(NamedTuple):
    """The packages of one driver flavour and branch in one kind of repository.

    driver: packages that carry the driver's version.
    beside: companions that may have versions of their own.
    parts: dependencies that apt would take at their newest version, so they are named at the driver's if they exist.
    module: the package with the signed module for the kernel.
    follows: the name prefix of the metapackages that install the module for future kernels.
    first: a pinning package to install before the others.
    stream: a module stream to enable.
    prebuilt: the distribution builds and signs the kernel module.
    hold: only a package hold keeps the host on the branch.
    conflicts: packages of the other flavour, which are removed in the same transaction.
    desktop: a metapackage that includes another set and an X server. It is preferred only if it is installed.
    """

    repository: str
    driver: tuple[str, ...]
    beside: tuple[str, ...] = ()
    parts: tuple[str, ...] = ()
    module: str = ""
    follows: str = ""
    first: str = ""
    stream: str = ""
    prebuilt: bool = False
    hold: bool = False
    conflicts: tuple[str, ...] = ()
    desktop: bool = False
    packager: str = NVIDIA


def component_packages(distribution: Distribution, components: Iterable[str]) -> tuple[str, ...]:
    """Return the packages of optional components, without a branch."""
    family = "ubuntu" if distribution.is_ubuntu else distribution.family.replace("fedora", "rhel")
    return tuple(dict.fromkeys(name for component in components for name in COMPONENTS[component].get(family, ())))


def smi_packages(distribution: Distribution, packager: str, branch: str) -> tuple[str, ...]:
    """Return the package that adds nvidia-smi to a driver, without a branch, or () if none is needed."""
    of_ubuntu, of_debian, of_nvidia, of_suse = SMI_PACKAGES
    if distribution.is_ubuntu:
        return () if packager == NVIDIA and int(branch) >= 580 else (of_ubuntu,)
    if distribution.family == "suse":
        return (of_suse,)
    return (of_debian,) if packager == DEBIAN else (of_nvidia,)


def ubuntu_packager(name: str, version: str) -> str:
    """Return who built a driver package for Ubuntu.

    Up to 580 NVIDIA uses the desktop names too, with a revision such as 0ubuntu1 instead of 0ubuntu0.24.04.1.
    """
    series = re.search(r"-(\d{3})(-server)?(?![\d.])", name)
    if series is None:
        return NVIDIA
    if series[2]:
        return UBUNTU_SERVER
    if int(series[1]) < 590 and re.search(NVIDIAS_REVISION, version):
        return NVIDIA
    return UBUNTU_DESKTOP


def suse_generation(branch: str) -> str:
    return "G06" if int(branch) < 590 else "G07"


def driver_globs(distribution: Distribution) -> tuple[str, ...]:
    """Return the names and globs of all packages that can belong to an installed driver."""
    if distribution.family == "debian":
        driver = ("nvidia-*", "libnvidia-*", "cuda-drivers*", "linux-modules-nvidia-*", "libcuda1", "firmware-nvidia-*")
        return (*driver, "linux-*") if distribution.is_ubuntu else driver
    if distribution.family == "suse":
        return ("nvidia-*", "nv-prefer-*")
    return ("nvidia-*", "kmod-nvidia*", "libnvidia-*", "cuda-drivers*")


def branch_markers(distribution: Distribution) -> tuple[str, ...]:
    """Return packages that have the same name in every branch, so that their versions show the offered branches."""
    if distribution.is_ubuntu:
        return ("libnvidia-compute",)
    if distribution.family == "debian":
        return ("nvidia-driver-cuda", "nvidia-smi")
    if distribution.family == "suse":
        return ("nvidia-compute-utils-G06", "nvidia-compute-utils-G07")
    return ("nvidia-driver-cuda",)


def driver_sets(
    distribution: Distribution, branch: str, is_open: bool, kernel: str, signed: bool
) -> tuple[PackageSet, ...]:
    """Return the package sets of a branch and flavour, in order of preference.

    `kernel` is the running kernel's release. `signed` means that Secure Boot is on, so signed modules come first.
    """
    if distribution.family == "debian":
        if distribution.is_ubuntu:
            return (*_ubuntu(branch, is_open, kernel, signed), *_nvidia_ubuntu(branch, is_open))
        return (*_nvidia_debian(branch, is_open), _debian(is_open))
    return (
        _suse(branch, is_open, kernel) if distribution.family == "suse" else (_red_hat(distribution, branch, is_open),)
    )


def library_sets(distribution: Distribution, branch: str) -> tuple[PackageSet, ...]:
    """Return the sets with CUDA's and NVML's libraries that need no kernel module, in order of preference.

    They have nvidia-smi too, except on rpm systems, where its package requires the module. All of SUSE's do.
    """
    if distribution.is_ubuntu:
        series = {UBUNTU_SERVER: f"-{branch}-server", UBUNTU_DESKTOP: f"-{branch}"}
        series[NVIDIA] = f"-{branch}" if int(branch) < 590 else ""
        return tuple(
            PackageSet(
                packager,
                tuple(stem + suffix for stem in ("libnvidia-compute", *smi_packages(distribution, packager, branch))),
                packager=packager,
            )
            for packager, suffix in series.items()
        )
    if distribution.family == "debian":
        libraries = ("libcuda1", "libnvidia-ml1")
        return tuple(
            PackageSet(packager, smi_packages(distribution, packager, branch), parts=libraries, packager=packager)
            for packager in (NVIDIA, DEBIAN)
        )
    if distribution.family == "suse":
        return ()
    stream = _red_hat(distribution, branch, is_open=True).stream
    parts = ("libnvidia-ml", "nvidia-driver-NVML")  # one of them, before branch 610
    return (PackageSet(NVIDIA, ("nvidia-driver-cuda-libs",), parts=parts, stream=stream),)


def archive_advice(distribution: Distribution) -> str:
    """Return a sentence on the components of Debian's or Ubuntu's archive that the driver needs, or ""."""
    if distribution.family != "debian":
        return ""
    names = (
        "restricted, universe and multiverse" if distribution.is_ubuntu else "contrib, non-free and non-free-firmware"
    )
    return f"If apt's sources lack the components {names}, add them and run apt-get update."


def mismatched_packages(
    sets: tuple[PackageSet, ...], installed: Iterable[Package], version: str
) -> tuple[Package, ...]:
    """Return the sets' driver packages that are partly installed or have another version."""
    names = {name for package_set in sets for name in package_set.driver}
    driver_packages = [package for package in installed if package.name in names]
    # Several versions of a kernel module package can be installed at once.
    matching = {package.name for package in driver_packages if upstream(package.version) == version and package.whole}
    return tuple(package for package in driver_packages if package.name not in matching)


def _ubuntu(branch: str, is_open: bool, kernel: str, signed: bool) -> tuple[PackageSet, ...]:
    """Return Ubuntu's sets: the server branch with a DKMS or prebuilt module, then the desktop branch.

    Up to 580, NVIDIA's repository also uses the names without -server.
    """
    built = _ubuntu_dkms_set(UBUNTU_SERVER, branch, is_open)
    prebuilt = ubuntu_signed_set(UBUNTU_SERVER, branch, is_open, kernel)
    desktop = _ubuntu_dkms_set(UBUNTU_DESKTOP, branch, is_open)
    sets = [prebuilt, built, desktop] if signed else [built, prebuilt, desktop]
    if int(branch) < 590:
        parts = (*desktop.parts, *_nvidia_tools(branch))
        sets.append(PackageSet("NVIDIA's repository", desktop.driver, parts=parts, first=PIN + branch))
    return tuple(sets)


def _ubuntu_dkms_set(packager: str, branch: str, is_open: bool) -> PackageSet:
    flavour = "-open" if is_open else ""
    series = f"-{branch}-server" if packager == UBUNTU_SERVER else f"-{branch}"
    return PackageSet(
        "Ubuntu's archive",
        (f"nvidia-headless{series}{flavour}", f"nvidia-utils{series}", f"nvidia-compute-utils{series}"),
        parts=(f"nvidia-headless-no-dkms{series}{flavour}", *_ubuntu_dkms(series, flavour)),
        packager=packager,
    )


def ubuntu_signed_set(packager: str, branch: str, is_open: bool, kernel: str) -> PackageSet:
    """Return Ubuntu's server or desktop set with the signed module for a kernel."""
    built = _ubuntu_dkms_set(packager, branch, is_open)
    without_dkms, dkms, *parts = built.parts
    modules = dkms.replace("nvidia-dkms", "linux-modules-nvidia")
    return built._replace(
        repository="Ubuntu's archive, with its signed modules",
        driver=(without_dkms, *built.driver[1:]),
        parts=tuple(parts),
        module=f"{modules}-{kernel}",
        follows=modules,
        prebuilt=True,
    )


def _ubuntu_dkms(series: str, flavour: str) -> tuple[str, ...]:
    """Return the DKMS package of a series such as "-580-server", then its dependencies."""
    return (f"nvidia-dkms{series}{flavour}", f"nvidia-kernel-source{series}{flavour}", f"nvidia-kernel-common{series}")


def _nvidia_ubuntu(branch: str, is_open: bool) -> tuple[PackageSet, ...]:
    """Return the sets of NVIDIA's Ubuntu repository. From 590 on, a pinning package keeps the branch, not the names."""
    compute = nvidia_compute_set(branch, is_open)
    full = compute.driver[1].replace("dkms", "driver")
    metapackages = _nvidia_metapackages(branch, is_open, (full, *compute.driver, *compute.parts))
    return metapackages if int(branch) < 590 else (compute, *metapackages)


def nvidia_compute_set(branch: str, is_open: bool, with_tools: bool = False) -> PackageSet:
    """Return NVIDIA's compute-only set for Ubuntu. Older branches have nvidia-smi and MPS only `with_tools`."""
    series = f"-{branch}" if int(branch) < 590 else ""
    dkms, *parts = _ubuntu_dkms(series, "-open" if is_open else "")
    parts += _nvidia_tools(branch)
    if with_tools:
        parts += [f"nvidia-utils{series}", f"nvidia-compute-utils{series}"]
    return PackageSet(
        "NVIDIA's repository", (f"libnvidia-compute{series}", dkms), parts=tuple(parts), first=PIN + branch
    )


def _nvidia_tools(branch: str) -> tuple[str, ...]:
    """Return the dependencies of NVIDIA's driver for Ubuntu that apt would take from the newest branch."""
    return ("nvidia-modprobe", "nvidia-persistenced") if int(branch) >= 580 else ()


def _nvidia_debian(branch: str, is_open: bool) -> tuple[PackageSet, ...]:
    """Return the sets of NVIDIA's Debian repository, the headless one first. A pinning package keeps the branch."""
    kernel = "nvidia-kernel-open-dkms" if is_open else "nvidia-kernel-dkms"
    driver = ("nvidia-driver-cuda", kernel)
    return (
        PackageSet("NVIDIA's repository", driver, ("nvidia-persistenced",), first=PIN + branch),
        *_nvidia_metapackages(branch, is_open, ("nvidia-driver", *driver)),
    )


def _nvidia_metapackages(branch: str, is_open: bool, parts: tuple[str, ...]) -> tuple[PackageSet, ...]:
    """Return NVIDIA's metapackages for Debian and Ubuntu: with the branch in the name, then without.

    They accept any later version of their `parts`.
    """
    name = "nvidia-open" if is_open else "cuda-drivers"
    plain = PackageSet("NVIDIA's repository", (name,), parts=parts, first=PIN + branch, desktop=True)
    return (plain._replace(driver=(f"{name}-{branch}",)), plain)


def _debian(is_open: bool) -> PackageSet:
    """Return the set of Debian's archive, which has one branch per release and packages nvidia-smi and MPS
    separately. The flavours do not conflict, and the proprietary one is selected while its support package is there.
    """
    other = "nvidia-kernel" if is_open else "nvidia-open-kernel"
    kernel = ("nvidia-open-kernel-dkms", "firmware-nvidia-gsp") if is_open else ("nvidia-kernel-dkms",)
    tools = ("nvidia-smi", "libcuda1", "libnvidia-ml1", "nvidia-cuda-mps")
    return PackageSet(
        "Debian's archive",
        (*kernel, *tools),
        ("nvidia-persistenced",),
        conflicts=(f"{other}-dkms", f"{other}-support"),
        packager=DEBIAN,
    )


def _red_hat(distribution: Distribution, branch: str, is_open: bool) -> PackageSet:
    """Return NVIDIA's set: with module streams on RHEL 8, RHEL 9 and Amazon 2023, without on RHEL 10 and Fedora."""
    module = "kmod-nvidia-open-dkms"
    other_module = "kmod-nvidia-latest-dkms"
    if not is_open:
        module, other_module = other_module, module
    streams = distribution.has_streams
    flavour = "open" if is_open else "dkms"
    return PackageSet(
        "NVIDIA's repository",
        ("nvidia-driver-cuda", module),
        ("nvidia-persistenced",),
        stream=f"{branch}-{flavour}" if streams else "",
        hold=not streams,
        conflicts=(other_module, "nvidia-open") if not is_open else (other_module, "cuda-drivers"),
    )


def almalinux_set(distribution: Distribution, branch: str) -> PackageSet:
    """Return NVIDIA's open set with AlmaLinux's signed module in place of DKMS."""
    built = _red_hat(distribution, branch, is_open=True)
    programs, dkms = built.driver
    return built._replace(
        repository="AlmaLinux's repository",
        driver=(programs, ALMALINUX_MODULE),
        parts=(ALMALINUX_METAPACKAGE,),
        prebuilt=True,
        conflicts=(dkms, *built.conflicts),
        packager=ALMALINUX,
    )


def _suse(branch: str, is_open: bool, kernel: str) -> tuple[PackageSet, ...]:
    """Return SUSE's sets by generation and kernel flavour. Their names do not contain the branch."""
    generation = suse_generation(branch)
    flavour = kernel.rpartition("-")[2] if "-" in kernel else "default"
    utils = f"nvidia-compute-utils-{generation}"
    open_modules = (f"nvidia-open-driver-{generation}-signed-kmp", f"nvidia-open-driver-{generation}-signed-cuda-kmp")
    proprietary_module = f"nvidia-driver-{generation}-kmp"
    if not is_open:
        conflicts = tuple(f"{name}-{flavour}" for name in open_modules)
        return (
            PackageSet(
                "NVIDIA's repository", (f"{proprietary_module}-{flavour}", utils), hold=True, conflicts=conflicts
            ),
        )
    conflicts = (f"{proprietary_module}-{flavour}",)
    repositories = ("SUSE's or NVIDIA's repository", "NVIDIA's CUDA repository")
    return tuple(
        PackageSet(repository, (f"{name}-{flavour}", utils), prebuilt=True, hold=True, conflicts=conflicts)
        for name, repository in zip(open_modules, repositories)
    )
