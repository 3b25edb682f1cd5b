# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give new kernels their headers and the driver's module.

On apt, a metapackage brings the headers with each new kernel. dnf upgrades an installed kernel-devel along with the
kernel. Kernels that were installed without their headers get them here.

Only `hold: true` requires that. Any other host is tried once in a boot, with its package index as it is, and gets a
warning if that fails: it may be offline.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.predicted_host import deferred
from ...engine.step import Effect, Step
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import StepFailed, join_texts
from ...nvidia.driver import module_file_names
from ...nvidia.packages.choice import kernel_images
from ...nvidia.packages.kernel_lock import uses_dkms
from ...system.boot.kernel_files import SET_ASIDE
from ...system.boot.next_kernel import next_kernel
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import InstallRequest, install_packages
from ...system.packages.kernel_marks import mark_steps, pending_marks
from ...system.packages.model import Offer, Package, Packages, Wanted, version_key
from ...system.packages.probe import detect_manager, probe_packages
from ...system.packages.proxmox import headers_source_advice
from .kernel_packages import PROXMOX, find_headers, headers_package
from .packages import dkms_build
from .settings import Settings
from .target import MODULE_NAMES

GROUP = "headers"
ATTEMPT = "prepare for new kernels"  # the step group and the try, if the headers are not required
FIRST_INSTALL = "install the first driver's headers"  # a follow-up
KERNEL_PACKAGES = ("linux-image-*", "linux-headers-*", "proxmox-*kernel*", "proxmox-*headers*")
PROXMOX_METAPACKAGE = re.compile(r"proxmox-default-kernel|proxmox-kernel-(\d+\.\d+)")
WITHOUT_HEADERS = re.compile(r"-dbg(sym)?$|^extra-|-signed-template$")  # metapackages that are not kernels


class Kernel(NamedTuple):
    """An installed kernel that is newer than the running one. `has_module` may raise on use in check mode."""

    release: str
    has_headers: bool
    has_module: bool


class Kernels(NamedTuple):
    """The kernels' packages, the running release, and the kernels that may boot next."""

    packages: Packages
    running: str
    newer: tuple[Kernel, ...]
    may_add_kernel: bool
    is_required: bool


def has_module(host: Host, kernel: str) -> bool:
    """Return whether a kernel has a module file of the driver."""
    return any(host.ask(("modinfo", "-k", kernel, name)).rc == 0 for name in module_file_names(host, MODULE_NAMES))


def probe_kernels(host: Host, settings: Settings, known: Mapping[str, Package], history: History) -> Kernels | None:
    """Read the kernels of a DKMS driver. With the `known` packages of both, a complete host needs no query."""
    if not uses_dkms(known):
        return None
    distro = distribution(host)
    running = running_release(host)
    is_required = bool(settings.hold) and not running.endswith(PROXMOX)
    newer = _newer_kernels(host, running)
    packages = Packages(detect_manager(host, distro), distro, installed=known)
    is_complete = all(kernel.has_headers for kernel in newer) and not _missing_metapackages(packages, running)
    if not is_complete:
        packages = probe_packages(host, kernel_globs(host) or ("dkms",), UNIT)
    is_asked = bool(settings.hold) or FIRST_INSTALL in history.follow_ups
    may_add_kernel = is_asked and settings.allow_new_kernel is not False
    return Kernels(packages, running, newer, may_add_kernel, is_required)


def kernel_globs(host: Host) -> tuple[str, ...]:
    """Return the globs of the kernels' packages that `probe_kernels` has to know."""
    return KERNEL_PACKAGES if distribution(host).family == "debian" else ()


def _newer_kernels(host: Host, running: str) -> tuple[Kernel, ...]:
    """A kernel that was removed leaves its folder behind, but not its modules.order."""
    return tuple(
        Kernel(name, host.exists(f"/lib/modules/{name}/build"), deferred(has_module, host, name))
        for name in host.names("/lib/modules")
        if version_key(name) > version_key(running)
        and host.exists(f"/lib/modules/{name}/modules.order")
        and not _is_given_up(host, name)
    )


def _is_given_up(host: Host, release: str) -> bool:
    """Return whether the site has set the kernel aside, or a patch has recorded that the host does without it."""
    from ...system.maintenance.patch_record import read_record  # not for a converged pass

    if host.exists(SET_ASIDE + release):
        return True
    with suppress(StepFailed):  # maintenance reports a damaged record
        record = read_record(host)
        is_abandoned = version_key(release) <= version_key(record.canary.abandoned_kernel)
        is_left_out = any(name.endswith(release) for group in record.last.left_out for name in group["packages"])
        return (is_abandoned or is_left_out) and boots_another(host, release)
    return False


def boots_another(host: Host, release: str) -> bool:
    """Return whether the default kernel is known not to be this one."""
    return next_kernel(host) not in (None, release)


def plan_headers(builder: PlanBuilder, kernels: Kernels, history: History) -> None:
    """Plan the missing headers, or else the missing modules, in their own step group."""
    with builder.group(GROUP if kernels.is_required else ATTEMPT):
        missing = _missing_metapackages(kernels.packages, kernels.running)
        if kernels.is_required:
            _require_headers(builder, kernels, missing, history)
        elif not kernels.packages.distribution.image:
            _attempt_headers(builder, kernels, missing, history)


def _require_headers(builder: PlanBuilder, kernels: Kernels, missing: list[Wanted], history: History) -> None:
    missing = _without_new_kernels(builder, kernels, missing, history)
    if missing or not all(kernel.has_headers for kernel in kernels.newer):
        _install_headers(builder, kernels, missing, history)
    else:
        builder.add(*_builds(kernels))


def _attempt_headers(builder: PlanBuilder, kernels: Kernels, missing: list[Wanted], history: History) -> None:
    """Plan what is possible now, as steps that neither fail nor wait."""
    trial = PlanBuilder()
    is_planned = False
    if ATTEMPT not in history.tried and not kernels.packages.journal:
        with suppress(StepFailed):  # the index is unreadable, which the warning covers
            missing = _without_new_kernels(builder, kernels, missing, history)
            is_planned = _plan_transaction(trial, kernels, _offered_headers(kernels, missing, history), history)
        steps = trial.plan().steps if is_planned else _builds(kernels)
        # A guard that skips the transaction must skip the steps after it too.
        builder.add(*(step._replace(tries=ATTEMPT, optional=True, reloads=is_planned) for step in steps))
    if not is_planned:
        builder.add(*mark_steps(pending_marks(history)))
    if missing:
        names = " ".join(wanted.name for wanted in missing)
        problem = "New kernels will get no headers, and so no driver."
        fix = f"Run: apt-get update && apt-get install {names}"
        builder.warn(join_texts(problem, headers_source_advice(kernels.running), fix))


def _builds(kernels: Kernels) -> tuple[Step, ...]:
    return tuple(dkms_build(kernel.release) for kernel in kernels.newer if kernel.has_headers and not kernel.has_module)


def _missing_metapackages(packages: Packages, running: str) -> list[Wanted]:
    """Return the headers' metapackage for each of apt's kernel metapackages that lacks it."""
    wanted = [
        Wanted(f"linux-headers-{flavour}", version)
        for flavour, version in kernel_images(packages).items()
        if not WITHOUT_HEADERS.search(flavour)
    ]
    for name, package in packages.installed.items():
        match = PROXMOX_METAPACKAGE.fullmatch(name)
        if match and not package.held and (match[1] is None or _series(match[1]) >= _series(running)):
            wanted.append(Wanted(name.replace("kernel", "headers"), package.version))
    return [want for want in wanted if want.name not in packages.installed]


def _series(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)[:2]]


def _without_new_kernels(
    builder: PlanBuilder, kernels: Kernels, metapackages: list[Wanted], history: History
) -> list[Wanted]:
    """Leave out the metapackages that would bring a kernel unasked. Only Debian's headers depend on their kernel."""
    names = tuple(wanted.name for wanted in metapackages if wanted.name.startswith("linux-"))
    if kernels.may_add_kernel or kernels.packages.distribution.is_ubuntu or not names:
        return metapackages
    offered = offers(kernels.packages, history, names, every=False)
    skipped = [wanted for wanted in metapackages if wanted.name in names and Offer(*wanted) not in offered]
    report = builder.advise if kernels.is_required else builder.warn  # with hold, the site has chosen this
    for name, _version in skipped:
        report(
            f"Skipped {name}, which would bring a newer kernel. After the next kernel update, converge the host before "
            f"you reboot it. Or install both now: apt-get install {name}"
        )
    return [wanted for wanted in metapackages if wanted not in skipped]


def _install_headers(builder: PlanBuilder, kernels: Kernels, metapackages: list[Wanted], history: History) -> None:
    """Install the metapackages, at their kernel's version if it is offered, and the headers of each newer kernel."""
    packages = kernels.packages
    refreshed = refresh(builder, packages, history)
    found = _offered_headers(kernels, metapackages, history)
    if _plan_transaction(builder, kernels, found, history):
        return
    lacking = ", ".join(
        name for name, package in found.items() if package is None or package.name in packages.installed
    )
    if lacking:
        message = (
            f"{UNIT}: Cannot install the headers for {lacking}, so that kernel would boot without the driver. Add its "
            "headers to the repositories, or reinstall them. If a newer kernel has superseded it, run the playbook "
            "bettercompute.bcd.patch."
        )
        not_offered(builder, f"Install the headers for {lacking}", message, refreshed)


def _plan_transaction(
    builder: PlanBuilder, kernels: Kernels, found: dict[str, Wanted | None], history: History
) -> bool:
    """Return whether the installation of the headers that were found is planned."""
    wanted = tuple(filter(None, found.values()))
    if not wanted:
        return False
    usual = _usual_headers(kernels)
    effects = [Effect("file", f"/lib/modules/{release}/build/Makefile") for release in usual if found[release]]
    effects += [Effect("program", f"modinfo -k {release}", "the headers are installed") for release in usual]
    request = InstallRequest(
        unlocked=wanted, effects=tuple(effects), may_add_kernel=kernels.may_add_kernel, barrier=True
    )
    return install_packages(builder, kernels.packages, history, request).planned


def _usual_headers(kernels: Kernels) -> dict[str, Wanted]:
    """Return the usual package with the headers of each newer kernel that lacks them, by release."""
    return {
        kernel.release: package
        for kernel in kernels.newer
        if not kernel.has_headers and (package := headers_package(kernels.packages.distribution, kernel.release))
    }


def _offered_headers(kernels: Kernels, metapackages: list[Wanted], history: History) -> dict[str, Wanted | None]:
    """Return the offered headers, or None, for each kernel's release and each kernel metapackage's name."""
    packages = kernels.packages
    usual = _usual_headers(kernels)
    names = tuple(dict.fromkeys(wanted.name for wanted in (*metapackages, *usual.values())))
    offered = offers(packages, history, names, every=False) if names else ()
    found = {release: find_headers(packages, history, release, package, offered) for release, package in usual.items()}
    for wanted in metapackages:
        found[wanted.name.replace("headers", "image")] = _offered_build(wanted, offered)
    return found


def _offered_build(metapackage: Wanted, offered: tuple[Offer, ...]) -> Wanted | None:
    """Return a metapackage at its kernel's version, or else at any."""
    if Offer(*metapackage) in offered:
        return metapackage
    return Wanted(metapackage.name) if metapackage.name in dict(offered) else None
