# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name the package that gives the next kernel a module of the running one. Distributions split a kernel's modules."""

from __future__ import annotations

from ...engine.host import Host
from ...system.distribution import distribution
from ...system.kernel.modules import running_release

DPKG_INFO = "/var/lib/dpkg/info"


def advise_package(host: Host, release: str, path: str) -> str:
    """Return how to get a module for a kernel. `path` is its file in the running one, or "" if it is built in.

    The package is the one that matches the file's owner. If that is installed, the module may have moved to the
    distribution's extra package.
    """
    distro = distribution(host)
    command = ""
    if distro.family == "debian":
        command = _apt_command(host, release, path, has_extra_package=distro.is_ubuntu)
    elif distro.family in ("rhel", "fedora"):
        command = _dnf_command(host, release, path)
    return f"Run `{command}`." if command else "Install a package that has it for that kernel, if there is one."


def _apt_command(host: Host, release: str, path: str, *, has_extra_package: bool) -> str:
    running = running_release(host)
    lists = [name for name in host.names(DPKG_INFO) if name.endswith(f"{running}.list")]
    owners = [name for name in lists if path and f"{path}\n" in (host.read(f"{DPKG_INFO}/{name}") or "")]
    packages = [name.removesuffix(f"{running}.list") + release for name in owners]
    if has_extra_package:
        packages.append(f"linux-modules-extra-{release}")
    for package in packages:
        if ".ko" not in (host.read(f"{DPKG_INFO}/{package}.list") or ""):  # a removed package keeps an empty list
            return f"apt-get install {package}"
    return ""


def _dnf_command(host: Host, release: str, path: str) -> str:
    version, _plus, variant = release.partition("+")  # as in 5.14.0-570.el9.aarch64+64k
    names = [f"kernel-{variant}-modules-extra" if variant else "kernel-modules-extra"]
    if path:
        owner = host.ask(("rpm", "--query", "--file", "--queryformat", "%{NAME}\n", path))
        if owner.rc != 0 or not owner.out.startswith("kernel"):  # another vendor's, with versions of its own
            return ""
        base = owner.out.split()[0].partition("-modules")[0].removesuffix("-core")  # such as kernel-uek
        names = [owner.out.split()[0], f"{base}-modules-extra"]
    for name in names:
        if host.ask(("rpm", "--query", f"{name}-{version}")).rc != 0:
            return f"dnf install {name}-{version}"
    return ""
