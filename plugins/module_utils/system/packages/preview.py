# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the real resolver what a transaction would do, and judge that before it runs."""

from __future__ import annotations

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import NamedTuple

from ...engine.plan import History
from ...engine.unit_names import NVIDIA_DRIVER
from ...errors import NotKnownYet, sentence
from . import apt, dnf, zypper
from .backends import backend_for
from .locks import FABRIC_MANAGER_PACKAGES, FABRIC_MANAGER_SERVICE, IMEX_SERVICE
from .model import Package, Packages, Transaction, Wanted, describe_packages, is_driver_version, parse_dpkg, upstream

KERNELS = re.compile(
    r"linux-image-(unsigned-)?\d.*|(proxmox|pve)-kernel-\d.*-pve(-signed)?"
    r"|kernel(\d[\d.]*|-(64k|debug|rt|uek|uek64k|lt|ml))?(-core)?"
    r"|kernel-(default|azure|64kb|coco|kvmsmall|longterm)(-base)?"
)
X_SERVERS = re.compile(r"xserver-xorg-core|xorg-x11-server(-Xorg)?")
# The packages with the driver's kernel module or compute libraries. Its tools may have a version of their own.
DRIVER_CORE = re.compile(
    r"(kmod-)?nvidia-.*(dkms|kmp-).*|libnvidia-(compute|ml).*|libcuda1|nvidia-driver(-open|-cuda(-libs)?)?"
    r"|nvidia-(kernel|kmod)-common.*|nvidia-compute-G0\d"
)
# The packages that stop or restart a service when they come, change or go.
SERVICES = {
    FABRIC_MANAGER_SERVICE: re.compile(f"{FABRIC_MANAGER_PACKAGES.pattern}|nvlsm"),
    IMEX_SERVICE: re.compile(r"nvidia-imex(-\d+)?"),
    "containerd.service": re.compile(r"(moby-)?containerd(\.io)?"),
    "docker.service": re.compile(r"docker(-ce|\.io)?|moby-engine"),
    "kubelet.service": re.compile(r"kubelet"),
}
NEEDS_ROOT = re.compile(r"(superuser|root) privileges", re.IGNORECASE)


class Order(NamedTuple):
    """One transaction, as it is asked of the package manager. `install` explains the fields.

    `unlocks` and `any_stream` mean that steps before it will lift locks or enable a module stream.
    """

    wanted: tuple[Wanted, ...]
    to_remove: tuple[str, ...] = ()
    swaps: bool = False
    lift: str = ""
    unlocks: bool = False
    any_stream: bool = False
    preferences: str = ""

    def command(self, observed: Packages, dependencies: tuple[Wanted, ...] = ()) -> tuple[str, ...]:
        """Return the command that runs the transaction."""
        if self.swaps:
            return dnf.swap(self.wanted[0], self.to_remove[0])
        backend = backend_for(observed.manager)
        # zypper keeps several versions of a kernel module package, so the other driver's has to be named.
        superseded = tuple(
            f"{name}={observed.version(name)}"
            for name, version in self.wanted
            if observed.manager == "zypper"
            and "-kmp-" in name
            and upstream(observed.version(name) or version) != upstream(version)
        )
        program, *arguments = backend.install((*self.wanted, *dependencies), (*self.to_remove, *superseded))
        return (program, *(backend.lift(self.lift) if self.lift else ()), *arguments)

    def download_command(self, observed: Packages, found: Transaction) -> tuple[str, ...]:
        """Return the command that only downloads the previewed packages. No lock, stream or pin has to move first."""
        incoming = tuple(Wanted(package.name, package.version) for package in found.incoming)
        if not incoming:
            return ()
        if observed.manager == "apt":
            return apt.download(incoming, found.outgoing)
        if observed.manager == "zypper":
            return zypper.download(incoming)
        return (*self._replace(swaps=False).command(observed), "--downloadonly", *self.dnf_options(observed))

    def dnf_options(self, observed: Packages) -> tuple[str, ...]:
        """Return the options with which dnf resolves the transaction as if the steps before it had run."""
        unlocked = dnf.ALL_VERSIONS5 if observed.manager == "dnf5" else dnf.ALL_VERSIONS
        return (*unlocked * self.unlocks, *dnf.ANY_STREAM * self.any_stream)


def preview(observed: Packages, history: History, order: Order) -> Transaction | None:
    """Return what the transaction would do. Only check mode can get None: after a pending step, or without root."""
    try:
        found = _resolve(observed, history, order)
    except NotKnownYet:
        return None
    if not found.problem:
        return found
    problem = f"{observed.manager} cannot install {describe_packages(order.wanted)}: {sentence(found.problem)}"
    return None if NEEDS_ROOT.search(problem) else Transaction(problem=problem)


def _resolve(observed: Packages, history: History, order: Order) -> Transaction:
    if observed.manager == "apt":
        return apt.simulate(history, order.wanted, order.to_remove, order.preferences)
    command = order.command(observed)
    if observed.manager == "zypper":
        question = zypper.preview_query(command, observed.configuration if order.unlocks else None)
        return zypper.parse_preview(history.ask(*question))
    question = dnf.preview_query(command, *order.dnf_options(observed))
    return dnf.parse_preview(history.ask(*question))


def objection(
    found: Transaction,
    observed: Packages,
    history: History,
    wanted: tuple[Wanted, ...],
    may_go: tuple[str, ...],
    may_add_kernel: bool,
) -> str:
    """Return why the transaction must not run, as the end of a sentence that begins "It would", or ""."""
    named = dict(wanted)

    def foreign(names: Iterable[str]) -> list[str]:
        return [name for name in names if name not in named and not any(fnmatchcase(name, it) for it in may_go)]

    if removed := foreign(name for name in found.outgoing if name in found.removed):
        return f"remove {', '.join(removed)}. Remove them manually if they are not needed, or fix the package sources."
    if observed.manager == "apt":
        held = {package.name for package in parse_dpkg(history.ask(apt.QUERY_ALL).out) if package.held}
        if names := foreign(package.name for package in found.incoming if package.name in held):
            unhold = " ".join(apt.unhold(tuple(names)))
            return f"change {', '.join(names)}, locked outside bcd. To allow the change, run {unhold}."
    if missed := _other_versions(found, named):
        return (
            f"bring {_listed(missed)}, which belongs to another driver version than the requested one. Pin the "
            "driver's version in the package manager, or choose the version that its repository prefers."
        )
    kernels = _unnamed(found, KERNELS, wanted)
    if kernels and not may_add_kernel:
        option = ", or set allow_new_kernel (allowNewKernel in a section)" * (observed.unit == NVIDIA_DRIVER)
        return f"add a kernel: {_listed(kernels)}. Update the host's kernel and boot it first{option}."
    return ""


def _other_versions(found: Transaction, named: dict[str, str]) -> list[Package]:
    """Return the driver's packages that come at a version that was not asked for. Other units must change none."""
    requested = {upstream(version) for version in named.values() if is_driver_version(version)}
    return [
        package
        for package in (found.incoming if requested else (*found.upgraded, *found.downgraded))
        if DRIVER_CORE.fullmatch(package.name)
        and is_driver_version(package.version)
        and upstream(package.version) not in requested
    ]


def interrupted_services(names: Iterable[str]) -> tuple[str, ...]:
    """Return the services that a change to these packages may stop or restart."""
    names = tuple(names)
    return tuple(service for service, pattern in SERVICES.items() if any(map(pattern.fullmatch, names)))


def describe(found: Transaction | None, manager: str) -> str:
    """Describe the whole transaction in a sentence."""
    if found is None:
        return f"What else {manager} installs or removes is known only to root, once the earlier steps have run."
    parts = {
        "installs": _listed(found.installed),
        "upgrades": _listed(found.upgraded, " to "),
        "downgrades": _listed(found.downgraded, " to "),
        "removes": ", ".join(sorted(found.outgoing)),
    }
    clauses = "; ".join(f"{verb} {packages}" for verb, packages in parts.items() if packages)
    return f"The {manager} transaction {clauses or 'changes no other package'}."


def as_diff(found: Transaction, observed: Packages) -> tuple[str, str, str]:
    """Return the transaction for `Step.diff`. An old version is known only of the unit's own packages."""
    replaced = sorted((*found.outgoing, *(package.name for package in (*found.upgraded, *found.downgraded))))
    before = "".join(f"{name} {observed.version(name)}".strip() + "\n" for name in replaced)
    after = "".join(f"{package.name} {package.version}\n" for package in sorted(found.incoming))
    return f"packages ({observed.manager})", before, after


def warning(found: Transaction, wanted: tuple[Wanted, ...]) -> str:
    """Return a warning if the transaction adds an X server, or a kernel that is allowed but was not asked for."""
    added = {
        "an X server ({}), which a GPU host rarely needs": _unnamed(found, X_SERVERS, wanted),
        "a kernel ({}), which the host may boot next": _unnamed(found, KERNELS, wanted),
    }
    return " ".join(f"The packages bring {what.format(_listed(it))}." for what, it in added.items() if it)


def _unnamed(found: Transaction, names: re.Pattern[str], wanted: tuple[Wanted, ...]) -> list[Package]:
    return [
        package for package in found.installed if names.fullmatch(package.name) and package.name not in dict(wanted)
    ]


def _listed(packages: Iterable[Package], between: str = " ") -> str:
    return ", ".join(f"{package.name}{between}{package.version}" for package in sorted(packages))
