# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""NVIDIA's packages for Debian, with their real names and dependencies and with stand-ins inside.

NVIDIA's repository and Debian's non-free archive differ in package names, module names and library paths. The modules
come prebuilt, whereas the real packages build them with DKMS.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from tests.real.systemd.apt_repository import File, Package

PROGRAMS = Path(__file__).parent / "programs"
LIBRARIES = "/usr/lib/x86_64-linux-gnu"
SONAME = "libnvidia-ml.so.1"
MODULES = ("nvidia", "nvidia-uvm", "nvidia-modeset", "nvidia-drm")
OPEN, PROPRIETARY = "open", "proprietary"
KERNEL_PACKAGES = {PROPRIETARY: "nvidia-kernel-dkms", OPEN: "nvidia-kernel-open-dkms"}


class Driver(NamedTuple):
    version: str
    flavour: str


class Contents(NamedTuple):
    """The kernel's release, the module files of each driver by name, and the program that plays persistenced."""

    kernel: str
    modules: dict[Driver, dict[str, bytes]]
    daemon: bytes


def nvidia_repository(contents):
    """Return the packages of NVIDIA's own repository, for all the drivers."""
    packages = [_headers(contents.kernel), toolkit()]
    for driver in contents.modules:
        [other] = (name for flavour, name in KERNEL_PACKAGES.items() if flavour != driver.flavour)
        packages.append(_kernel_modules(contents, KERNEL_PACKAGES[driver.flavour], driver, "-1", "nvidia", other))
    versions = sorted({driver.version for driver in contents.modules})
    for version in versions:
        full = f"{version}-1"
        either = " | ".join(f"{name} (= {full})" for name in KERNEL_PACKAGES.values())
        both = f"nvidia-driver (= {full}), nvidia-driver-cuda (= {full})"
        tools = ", ".join(f"{name} (= {full})" for name in ("libnvidia-ml1", "nvidia-persistenced", "nvidia-modprobe"))
        smi = (_program("nvidia-smi"),)
        packages += [
            _meta("nvidia-driver", full, f"nvidia-driver-cuda (= {full}), {either}"),
            _meta("nvidia-open", full, f"{both}, {KERNEL_PACKAGES[OPEN]} (= {full})"),
            _meta("cuda-drivers", full, f"{both}, {KERNEL_PACKAGES[PROPRIETARY]} (= {full})"),
            Package("nvidia-driver-cuda", full, smi, {"Depends": tools, **_replaces("nvidia-smi")}),
            Package("nvidia-kernel-support", full),
            Package("nvidia-modprobe", full, (_program("nvidia-modprobe"),)),
            _library(full, version, LIBRARIES),
            _persistenced(contents, full),
        ]
    return packages + [_branch_pin(branch) for branch in sorted({version.split(".")[0] for version in versions})]


def debian_repository(contents, driver):
    """Return the packages of Debian's archive, where the module is nvidia-current and nvidia-smi is a package."""
    version = driver.version
    full = f"{version}-2"
    link = File(f"{LIBRARIES}/{SONAME}", link=f"nvidia/current/{SONAME}")
    needs = {"Depends": f"libnvidia-ml1 (= {full})"}
    return [
        _headers(contents.kernel),
        _kernel_modules(contents, "nvidia-kernel-dkms", driver, "-2", "nvidia-current", "nvidia-open-kernel-dkms"),
        _meta("nvidia-driver", full, f"nvidia-smi (= {full}), nvidia-kernel-dkms (= {full}), nvidia-persistenced"),
        Package("nvidia-kernel-support", full),
        Package("nvidia-smi", full, (_program("nvidia-smi"),), {**needs, **_replaces("nvidia-driver-cuda")}),
        Package("nvidia-cuda-mps", full, fields=needs),
        Package("libcuda1", full),
        Package("nvidia-modprobe", f"{version}-1", (_program("nvidia-modprobe"),)),
        _library(full, version, f"{LIBRARIES}/nvidia/current", link),
        _persistenced(contents, f"{version}-1"),
    ]


def _meta(name, full, depends):
    return Package(name, full, fields={"Depends": depends})


def _replaces(name):
    return {"Conflicts": name, "Replaces": name}


def _program(name):
    return File(f"/usr/bin/{name}", (PROGRAMS / name).read_bytes(), mode=0o755)


def _branch_pin(branch):
    """Return the package that keeps apt on one branch. It conflicts with that of any other branch."""
    name = "nvidia-driver-pinning"
    text = f"Package: *nvidia* cuda-drivers*\nPin: version {branch}.*\nPin-Priority: 1000\n"
    file = File(f"/etc/apt/preferences.d/{name}-{branch}", text.encode())
    return Package(f"{name}-{branch}", f"{branch}-1", (file,), {"Provides": name, **_replaces(name)})


def _headers(kernel):
    folder = f"/usr/src/linux-headers-{kernel}"
    files = (File(f"{folder}/Makefile"), File(f"/usr/lib/modules/{kernel}/build", link=folder))
    return Package(f"linux-headers-{kernel}", "1", files)


def _kernel_modules(contents, name, driver, revision, prefix, conflicts):
    full = f"{driver.version}{revision}"
    folder = f"/usr/lib/modules/{contents.kernel}/updates/dkms"
    built = contents.modules[driver]
    files = tuple(File(f"{folder}/{module.replace('nvidia', prefix)}.ko", built[module]) for module in MODULES)
    scripts = {
        "postinst": f"#!/bin/sh\ndepmod {contents.kernel}\n",
        "postrm": f'#!/bin/sh\n[ "$1" != remove ] || depmod {contents.kernel}\n',
    }
    fields = {"Depends": f"nvidia-kernel-support (= {full}), nvidia-modprobe", **_replaces(conflicts)}
    return Package(name, full, files, fields, scripts)


def _library(full, version, folder, *more):
    name = f"libnvidia-ml.so.{version}"
    files = (File(f"{folder}/{name}", b"not a library\n"), File(f"{folder}/{SONAME}", link=name), *more)
    return Package("libnvidia-ml1", full, files)


def _persistenced(contents, full):
    """Return a package that enables and starts its service, as debhelper's scripts do."""
    unit = "nvidia-persistenced.service"
    text = "[Service]\nExecStart=/usr/bin/nvidia-persistenced\n\n[Install]\nWantedBy=multi-user.target\n"
    files = (
        File("/usr/bin/nvidia-persistenced", contents.daemon, mode=0o755),
        File(f"/usr/lib/systemd/system/{unit}", text.encode()),
    )
    scripts = {
        "postinst": f'#!/bin/sh -e\n[ "$1" = configure ] || exit 0\nsystemctl --quiet enable {unit}\n'
        f"systemctl restart {unit} || true\n",
        "prerm": f'#!/bin/sh\n[ "$1" != remove ] || systemctl --quiet disable --now {unit}\n',
    }
    return Package("nvidia-persistenced", full, files, scripts=scripts)


def toolkit():
    programs = (_program(name) for name in ("nvidia-cdi-hook", "nvidia-container-runtime", "nvidia-ctk"))
    settings = File("/etc/nvidia-container-runtime/config.toml", (PROGRAMS / "toolkit-config.toml").read_bytes())
    return Package("nvidia-container-toolkit", "1.18.1-1", (*programs, settings))
