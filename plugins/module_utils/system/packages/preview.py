# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the real resolver what a transaction would do, and judge that before it runs."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase

from ...engine.plan import History
from ...engine.unit_names import NVIDIA_DRIVER
from ...errors import NotKnownYet
from ...formats.command_output import last_lines, shorten_lists, with_output
from .backends import backend_for
from .locks import FABRIC_MANAGER_PACKAGES, FABRIC_MANAGER_SERVICE, IMEX_SERVICE
from .model import (
    Order,
    Package,
    Packages,
    Transaction,
    Wanted,
    describe_packages,
    is_driver_version,
    upstream,
)

KERNELS = re.compile(
    r"linux-image-(unsigned-)?\d+\.\d+\.\d.*|(proxmox|pve)-kernel-\d.*-pve(-signed)?"
    r"|kernel(\d[\d.]*|-(64k|debug|rt|uek|uek64k|lt|ml))?(-core)?"
    r"|kernel-(default|azure|64kb|coco|kvmsmall|longterm)(-base)?"
)
X_SERVERS = re.compile(r"xserver-xorg-core|xorg-x11-server(-Xorg)?")
# The packages with the driver's kernel module or compute libraries. Its tools may have a version of their own.
DRIVER_CORE = re.compile(
    r"(kmod-)?nvidia-.*(dkms|kmp-).*|libnvidia-(compute|ml).*|libcuda1|nvidia-driver(-open|-common|-cuda(-libs)?)?"
    r"|nvidia-(kernel|kmod)-common.*|nvidia-compute-G0\d"
)
# The packages that stop or restart a service when they come, change or go.
SERVICES = {
    FABRIC_MANAGER_SERVICE: re.compile(f"{FABRIC_MANAGER_PACKAGES.pattern}|nvidia-fabricmanager-direct|nvlsm"),
    IMEX_SERVICE: re.compile(r"nvidia-imex(-\d+|-direct)?"),
    "containerd.service": re.compile(r"(moby-)?containerd(\.io)?"),
    "docker.service": re.compile(r"docker(-ce|\.io)?|moby-engine"),
    "kubelet.service": re.compile(r"kubelet"),
}
NEEDS_ROOT = re.compile(r"(superuser|root) privileges", re.IGNORECASE)


def preview(observed: Packages, history: History, order: Order) -> Transaction | None:
    """Return what the transaction would do. Only check mode can get None: after a pending step, or without root."""
    try:
        found = backend_for(observed.manager).resolve(observed, order, history)
    except NotKnownYet:
        return None
    if not found.problem:
        return found
    cause = f"{observed.manager} cannot install {shorten_lists(describe_packages(order.wanted))}"
    problem = with_output(cause, last_lines(found.problem))
    return None if NEEDS_ROOT.search(problem) else Transaction(problem=problem)


def objection(
    found: Transaction,
    observed: Packages,
    history: History,
    wanted: tuple[Wanted, ...],
    may_go: tuple[str, ...],
    may_add_kernel: bool,
    removal_advice: Callable[[list[str]], str] | None = None,
) -> str:
    """Return why the transaction must not run, as the end of a sentence that begins "It would", or ""."""
    named = dict(wanted)

    def foreign(names: Iterable[str]) -> list[str]:
        return [name for name in names if name not in named and not any(fnmatchcase(name, glob) for glob in may_go)]

    if removed := foreign(name for name in found.outgoing if name in found.removed):
        if removal_advice and (advice := removal_advice(removed)):
            return f"remove {', '.join(removed)}. {advice}"
        return f"remove {', '.join(removed)}. Remove them manually if they are not needed, or fix the package sources."
    backend = backend_for(observed.manager)
    held = backend.overridden_locks(history)
    if names := foreign(package.name for package in found.incoming if package.name in held):
        unhold = " ".join(backend.unhold(tuple(names)))
        return f"change {', '.join(names)}, locked outside bcd. To allow the change, run {unhold}."
    if missed := _other_versions(found, named):
        return (
            f"bring {_listed(missed)}, which belongs to another driver version than the requested one. Pin the "
            "driver's version in the package manager, or set the version that its repository prefers instead of branch."
        )
    kernels = _unnamed(found, KERNELS, wanted)
    if kernels and not may_add_kernel:
        fix = "Update the host's kernel and boot it first"
        if observed.unit == NVIDIA_DRIVER:
            fix += ", or set allow_new_kernel (allowNewKernel in a section)"
        return f"add a kernel: {_listed(kernels)}. {fix}."
    return ""


def _other_versions(found: Transaction, named: dict[str, str]) -> list[Package]:
    """Return the driver's packages that come at a version that was not asked for. Other units must change none."""
    requested = {upstream(version) for version in named.values() if is_driver_version(version)}
    candidates = (*found.upgraded, *found.downgraded)
    if requested:
        candidates = found.incoming
    return [
        package
        for package in candidates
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
    sentences = []
    if servers := _unnamed(found, X_SERVERS, wanted):
        sentences.append(f"The packages bring an X server ({_listed(servers)}), which a GPU host rarely needs.")
    if kernels := _unnamed(found, KERNELS, wanted):
        sentences.append(f"The packages bring a kernel ({_listed(kernels)}), which the host may boot next.")
    return " ".join(sentences)


def _unnamed(found: Transaction, names: re.Pattern[str], wanted: tuple[Wanted, ...]) -> list[Package]:
    return [
        package for package in found.installed if names.fullmatch(package.name) and package.name not in dict(wanted)
    ]


def _listed(packages: Iterable[Package], between: str = " ") -> str:
    return ", ".join(f"{package.name}{between}{package.version}" for package in sorted(packages))
