# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NVIDIA's package repositories, with the keys that sign them."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import NVIDIA_DRIVER
from ...system.distribution import Distribution
from ...system.packages.model import Packages
from ...system.packages.repository import Repository, check_repository
from ...system.packages.source_files import ManagedSource, debian_architecture, find_turned_off

DRIVER_SOURCE = ManagedSource(NVIDIA_DRIVER, "bcd-nvidia-driver", "NVIDIA driver")
CUDA = "https://developer.download.nvidia.com/compute/cuda/repos"
CUDA_ARCHITECTURES = {"x86_64": "x86_64", "aarch64": "sbsa"}
DEB_KEY = ("3bf863cc.pub", "EB693B3035CD5710E231E123A4B469963BF863CC")
RPM_KEY = ("D42D0685.pub", "610C7B14E068A878070DA4E99CD0A493D42D0685")
# The key's file and fingerprint, by repository. Where one is missing, the user has to give it.
CUDA_KEYS = {
    **dict.fromkeys(("debian12", "ubuntu2204", "ubuntu2404"), DEB_KEY),
    "debian13": ("8793F200.pub", "02182E60104FCDC26EAE1B8597A5D4CB8793F200"),
    "ubuntu2604": ("60DF8A40.pub", "14BAFBC7562AD710CA04E69905FBB6DA60DF8A40"),
    **dict.fromkeys(("rhel8", "rhel9", "amzn2023", "sles15", "opensuse15"), RPM_KEY),
    "suse16": ("3A8B5622.pub", "CF65941A859D4B4E6870F188736A284B3A8B5622"),
    "rhel10": ("CDF6BA43.pub", ""),
}
TOOLKIT = "https://nvidia.github.io/libnvidia-container"
TOOLKIT_FINGERPRINT = "C95B321B61E88C1809C4F759DDCAE044F796ECB0"


def driver_repository(distribution: Distribution) -> Repository:
    """Return the CUDA repository, which has the driver and Fabric Manager. It is empty if NVIDIA has none."""
    name = _cuda_name(distribution)
    if not (name and distribution.major and distribution.arch in CUDA_ARCHITECTURES):
        return Repository()
    url = f"{CUDA}/{name}/{CUDA_ARCHITECTURES[distribution.arch]}/"
    key, fingerprint = CUDA_KEYS.get(name, ("", ""))
    return Repository(url, key and url + key, fingerprint)


def find_driver_source_off(host: Host, packages: Packages, history: History) -> str:
    """Return the file that turns off the driver's applied repository, or NVIDIA's if none is set. Otherwise ""."""
    setting = check_repository(NVIDIA_DRIVER, history.applied.get(NVIDIA_DRIVER, {})) or Repository()
    repository = setting.completed_by(driver_repository(packages.distribution))
    return find_turned_off(host, DRIVER_SOURCE, repository, packages)


def _suse_prefix(distribution: Distribution) -> str:
    if distribution.major >= 16:
        return "suse"
    if distribution.id == "opensuse-leap" and distribution.arch == "x86_64":
        return "opensuse"
    return "sles"


def _cuda_name(distribution: Distribution) -> str:
    if distribution.id == "ubuntu":
        return f"ubuntu{distribution.version.replace('.', '')}"
    if distribution.id in ("sles", "sles_sap", "opensuse-leap"):
        return f"{_suse_prefix(distribution)}{distribution.major}"
    if distribution.id in ("debian", "fedora", "amzn"):
        return f"{distribution.id}{distribution.major}"
    return f"rhel{distribution.major}" if distribution.family == "rhel" else ""


def toolkit_repository(distribution: Distribution) -> Repository:
    """Return the Container Toolkit's repository. Not all of its rpm packages are signed, but its metadata is."""
    folder = (
        f"deb/{debian_architecture(distribution)}" if distribution.family == "debian" else f"rpm/{distribution.arch}"
    )
    return Repository(f"{TOOLKIT}/stable/{folder}/", f"{TOOLKIT}/gpgkey", TOOLKIT_FINGERPRINT, signs_metadata=True)
