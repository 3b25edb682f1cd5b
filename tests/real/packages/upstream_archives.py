# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Repositories with drivers 580 and 620, in each of the variants of `driver_620`, and AlmaLinux's signed module.

nvidia-driver-common follows nvidia-driver.spec of negativo17 for branch 610. AlmaLinux's names are from its wiki, and
their relations are assumed to be those that kmodtool writes. A daemon's rpm owns the program of the old name, which it
obsoletes (exact), replaces through a transitional package (minimum), or ignores (loose).
"""

from __future__ import annotations

import json
import shutil
import tempfile
from pathlib import Path

from tests.real import install
from tests.real.packages.repositories import KMODS, NEWER, RpmBuilder, red_hat_driver, repositories, write_debs
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes import driver_620, driver_archives
from tests.unit.fakes.driver_620 import DAEMONS, LIBRARIES, NEW_DKMS, R620, R620_UPDATE, SERVICES
from tests.unit.fakes.driver_archives import R580, Deb

GPUCOMP = "libnvidia-gpucomp"
R535 = "535.261.03"


def _cached(name, build):
    usual = repositories()

    def build_in_chroot(folder):
        with tempfile.TemporaryDirectory() as scratch:
            builder = RpmBuilder(Chroot(Path(scratch), stable_tools(), usual))
            shutil.copytree(usual / "base", builder.chroot.path("/out/base"))
            build(builder)
            shutil.copytree(builder.chroot.path("/out"), folder, dirs_exist_ok=True)

    sources = [Path(path).read_text() for path in (__file__, driver_620.__file__, driver_archives.__file__)]
    return install.cached(name, (usual.name, *sources), build_in_chroot)


def debs(variant):
    """Return the folder with the repositories `ubuntu` and `nvidia`."""

    def build(builder):
        write_debs(builder.chroot.path("/out/ubuntu"), driver_620.ubuntu_debs())
        write_debs(builder.chroot.path("/out/nvidia"), driver_620.nvidia_debs(variant))

    return _cached(f"debs-620-{variant}", build)


def debian_12():
    """Return the folder with the repositories `debian` and `nvidia`, with the names that bcd installs."""

    def build(builder):
        tools = ("firmware-nvidia-gsp", "nvidia-smi", "libcuda1", "libnvidia-ml1", "nvidia-cuda-mps")
        own = [Deb(name, f"{R535}-1", f"libnvidia-ml1 (= {R535}-1)") for name in tools]
        own += [Deb("dkms", "3.0.10-8"), Deb("nvidia-open-kernel-dkms", f"{R535}-1", "dkms", "nvidia-module")]
        write_debs(builder.chroot.path("/out/debian"), own)
        nvidia = [
            Deb("dkms", NEW_DKMS),
            Deb("nvidia-kernel-open-dkms", f"{R620}-1", "dkms (>= 3.1.8)", "nvidia-module"),
            Deb("nvidia-driver-cuda", f"{R620}-1", f"libnvidia-ml1 (= {R620}-1), libcuda1 (= {R620}-1)"),
            *(Deb(name, f"{R620}-1") for name in ("libnvidia-ml1", "libcuda1")),
        ]
        write_debs(builder.chroot.path("/out/nvidia"), nvidia)

    return _cached("debs-debian-12", build)


def _driver_rpms(version):
    """Return the spec tags of a driver. No package requires 580's gpucomp by its name."""
    packages, same = red_hat_driver(version), f"= 3:{version}"
    if version == R580:
        packages[GPUCOMP] = [f"Provides: {GPUCOMP}.so.{version}"]
        packages["nvidia-driver-cuda-libs"].append(f"Requires: {GPUCOMP}.so.{version}")
        packages["cuda-drivers"] = [f"Requires: nvidia-driver-cuda {same}, {KMODS['dkms']} {same}"]
        packages["nvidia-open"] = [f"Requires: nvidia-driver-cuda {same}, {KMODS['open']} {same}"]
        return packages
    merged = ("libnvidia-ml", "libnvidia-cfg", GPUCOMP)
    packages["nvidia-driver-common"] = [f"Provides: {name} {same}\nObsoletes: {name} < 3:{version}" for name in merged]
    packages["nvidia-driver-cuda-libs"] = [f"Requires: nvidia-driver-common {same}"]
    return {name: tags for name, tags in packages.items() if name not in (*merged, KMODS["dkms"])}


def _build_daemons(builder, version, variant):
    folder = f"cuda/{version[:3]}"
    driver = [f"Requires: nvidia-driver-common = 3:{version}"] if variant == "exact" else []
    builder.build(folder, f"3:{version}-1.el9", dict.fromkeys(LIBRARIES.values(), driver))
    for service, library in LIBRARIES.items():
        tags = {
            "minimum": [f"Requires: {library} >= 3:{version[:3]}"],
            "exact": [f"Requires: {library} = 3:{version}", f"Obsoletes: {service} < 620"],
            "loose": [],
        }
        builder.build(folder, DAEMONS[version], {f"{service}-direct": tags[variant]}, {f"/opt/{service}": version})


def _add_streams(builder):
    shutil.copytree(builder.chroot.path("/out/cuda"), builder.chroot.path("/out/cuda-streams"))
    module = {"name": "nvidia-driver", "version": 1, "context": "c0ffee", "arch": "x86_64", "summary": "Driver"}
    module.update(description="Driver", license={"module": ["MIT"]})
    text = ""
    for branch in ("580", "620", "625"):
        query = f"rpm -qp --qf '%{{NAME}}-%{{EPOCHNUM}}:%{{VERSION}}-%{{RELEASE}}.%{{ARCH}} ' /out/cuda/{branch}/*/*"
        module.update(stream=f"{branch}-open", artifacts={"rpms": builder.chroot.check("sh", "-c", query).split()})
        text += f"---\ndocument: modulemd\nversion: 2\ndata: {json.dumps(module)}\n...\n"
    builder.chroot.write("/tmp/modules.yaml", text)
    builder.chroot.check("modifyrepo_c", "--mdtype=modules", "/tmp/modules.yaml", "/out/cuda-streams/repodata")


def rpms(variant):
    """Return the folder with the repositories that `Manager` expects for dnf."""

    def build(builder):
        for version in (R580, R620, R620_UPDATE):
            builder.build(f"cuda/{version[:3]}", f"3:{version}-1.el9", _driver_rpms(version))
        for service in SERVICES:
            builder.build("cuda/580", f"{R580}-1", {service: []}, {f"/opt/{service}": R580})
        for version in DAEMONS:
            _build_daemons(builder, version, variant)
        if variant == "minimum":
            builder.build("cuda/620", "620-1", {service: [f"Requires: {service}-direct"] for service in SERVICES})
        builder.build("cuda", "12.4.1-1", {"cuda": ["Requires: cuda-toolkit, cuda-drivers"], "cuda-toolkit": []})
        builder.chroot.check("createrepo_c", "/out/cuda")
        _add_streams(builder)

    return _cached(f"rpms-620-{variant}", build)


def _build_signed_module(builder, repository, version, release):
    module = [f"Provides: nvidia-kmod = 3:{version}", f"Requires: nvidia-kmod-common >= 3:{version}"]
    packages = {"kmod-nvidia-open": module, "nvidia-open-kmod": [f"Requires: kmod-nvidia-open = {version}-{release}"]}
    builder.build(repository, f"{version}-{release}", packages)


def almalinux():
    """Return the folder with NVIDIA's repositories, AlmaLinux's `signed`, and a later `rebuild` of its module."""

    def build(builder):
        for name in ("cuda", "cuda-streams"):
            shutil.copytree(repositories() / name, builder.chroot.path(f"/out/{name}"))
        for version in (R580, NEWER):
            programs = {name: tags for name, tags in red_hat_driver(version).items() if name not in KMODS.values()}
            builder.build("signed", f"3:{version}-1.el9", programs)
            _build_signed_module(builder, "signed", version, "1.el9")
        _build_signed_module(builder, "rebuild", R580, "2.el9")
        for name in ("signed", "rebuild"):
            builder.chroot.check("createrepo_c", f"/out/{name}")

    return _cached("rpms-almalinux", build)
