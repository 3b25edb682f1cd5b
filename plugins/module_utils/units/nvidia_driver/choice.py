# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Choose the driver's packages from the index, and the kernel that can have them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import product
from typing import NamedTuple

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import join_texts
from ...nvidia.driver import OPEN, PROPRIETARY, version_numbers
from ...nvidia.packages.choice import (
    Choice,
    candidate_names,
    choose,
    kernel_images,
    offered_versions,
)
from ...nvidia.packages.kernel_lock import is_locked_by_site, is_prebuilt, uses_dkms
from ...nvidia.packages.lineage import continuing_sets, installed_packager
from ...nvidia.packages.module_builds import module_drivers
from ...nvidia.packages.names import NVIDIA, PackageSet, archive_advice
from ...nvidia.packages.packagers import preferred_packagers
from ...nvidia.packages.retired_branch import describe_retirement
from ...system.packages.backends import is_installed
from ...system.packages.index import not_offered, offers
from ...system.packages.model import Offer, Order, Package, Packages, Wanted, upstream, version_key
from ...system.packages.preview import KERNELS, preview
from ...system.packages.proxmox import headers_source_advice
from ...system.packages.transitional import next_branch
from .branches import installable_branches
from .companions import Companions
from .foreign import Foreign
from .kernel_packages import NewKernel, build_packages, headers_package, is_built_for_newer, newer_kernels
from .packager import describe_packagers, source_advice
from .site_choice import SiteChoice
from .successors import loses_metapackage, versions_before_change
from .target import ModuleFile, Target, branch_of

SIGNED_MODULE = re.compile(r"linux-modules-nvidia-\d.*?-(\d+\.\d+\.\d+-\d+-.+)")
ALLOW_NEW_KERNEL = "set allow_new_kernel (allowNewKernel in a section) to true"
CHOOSE_ANOTHER = "Choose one, or set repository to a source that has this driver."


class Installation(NamedTuple):
    """The driver's module file, library and packages on disk, for the running kernel `release`.

    `loaded` is the loaded driver's version, or "". `other_kernels` are the installed kernels that have a module
    file. `headers` is whether modules can be built, `signed` whether they must be signed, and `dkms` whether DKMS
    builds the driver. `foreign` is set if the driver was not installed from known packages.
    `needs_dkms` means that DKMS is missing on a distribution that has it only in EPEL, and `own_key` that the kernel
    accepts the modules that DKMS signs. Otherwise `key_steps` says how to achieve that.
    """

    release: str
    on_disk: ModuleFile | None
    library: str | None
    packages: Packages
    loaded: str = ""
    other_kernels: tuple[str, ...] = ()
    headers: bool = True
    signed: bool = False
    dkms: bool = False
    foreign: Foreign | None = None
    needs_dkms: bool = False
    own_key: bool = False
    key_steps: str = ""
    companions: Companions = Companions()
    rollback_packager: str = ""  # during a rollback, the packager to return to


def choose_packages(
    builder: PlanBuilder, target: Target, installation: Installation, history: History, refreshed: str
) -> Choice | None:
    """Return the packages to install, with those of the kernel that they need. If there are none, report why."""
    packages = installation.packages
    choice = _best_choice(target, installation, history)
    if choice is None:
        problem = "" if refreshed else _describe_no_choice(target, installation, history)  # it takes more queries
    elif is_choice_installed(packages, choice):
        return choice
    elif _would_be_rejected(installation, choice):
        problem = (
            "The kernel accepts only signed modules, and would reject the one that DKMS builds for driver "
            f"{choice.version}, so the loaded driver stays. {installation.key_steps} Or choose a driver that the "
            "distribution signs, or set mok_certificate and mok_signing_key in /etc/dkms/framework.conf to a trusted "
            "key."
        )
    elif not choice.new_kernel or target.allow_new_kernel:
        following = _next_signed_kernel(installation, choice)
        if not following:
            return choice
        if signed := _signed_choice(target, installation, history, following, choice.version):
            return choice._replace(unlocked=(*choice.unlocked, *signed.unlocked))
        fix = "Choose a branch that has one, or retry once the archive has it."
        if fitting := _signed_choice(target, installation, history, following, version=""):
            fix = f"Boot that kernel and use driver {fitting.version}, which has one."
        problem = (
            f"Driver {choice.version} has no signed module for the installed kernel {following}, which would boot next "
            f"without a driver. {fix}"
        )
    else:
        problem = (
            f"{_obstacle(target, installation, choice)}. Kernel {choice.new_kernel} can have driver {choice.version}. "
            f"To install both and wait for a reboot, {ALLOW_NEW_KERNEL}. Or update the kernel and boot it first."
        )
    current = f" (now: {installation.loaded})" if installation.loaded else ""
    retryable = choice is None or not _would_be_rejected(installation, choice)
    not_offered(builder, f"Install driver {target.description}{current}", f"{UNIT}: {problem}", refreshed, retryable)
    return None


def _describe_no_choice(target: Target, installation: Installation, history: History) -> str:
    if target.site.origins and _best_choice(target._replace(site=SiteChoice()), installation, history):
        return f"Cannot install driver {target.description}. {target.site.describe_obstacle()}"
    packages = installation.packages
    sets, offered = _offered_sets(target, installation, history, installation.release)
    if unusable := choose(sets, offered, packages, target.branch, target.version):
        fix = "Boot a kernel that the repositories provide"
        if unusable.set.prebuilt:
            fix = "Set another version instead of branch"
        return join_texts(
            f"{_obstacle(target, installation, unusable)}, and no newer kernel can have the driver.",
            f"{fix}, or add the missing packages to a repository.",
            headers_source_advice(installation.release),
        )
    has_branch = choose(sets, offered, packages, target.branch) is not None
    if not has_branch and (successor := next_branch(history.ask, (it.driver[0] for it in sets))):
        return (
            f"{describe_retirement(target.branch, successor)} Use branch {successor}, or set repository to a source "
            f"that still has branch {target.branch}."
        )
    driver = f"driver {target.description}{describe_packagers(target.packagers)}"
    problem = f"No repository on this host ({packages.distribution.words}) provides {driver}."
    if has_branch:
        versions = offered_versions(sets, offered, target.branch)
        return f"{problem} Available versions: {', '.join(versions[-4:])}. {CHOOSE_ANOTHER}"
    if target.is_default_flavour and _offers_other_flavour(target, installation, history):
        other = str(target.flavour != OPEN).lower()
        return f"{problem} To use the other kernel module, which is offered, set open: {other}."
    return f"{problem} {_advise_branches(target, installation, history)}"


def _offers_other_flavour(target: Target, installation: Installation, history: History) -> bool:
    other = target._replace(flavour=PROPRIETARY if target.flavour == OPEN else OPEN)
    sets, offered = _offered_sets(other, installation, history, installation.release)
    return choose(sets, offered, installation.packages, target.branch, target.version) is not None


def _advise_branches(target: Target, installation: Installation, history: History) -> str:
    """Name the branches that the host can have instead of the target's, or else say how to get a source."""
    packages = installation.packages
    installable = installable_branches(packages, history, installation.release, target.packagers)
    branches = [it for it in installable if it != target.branch]
    components = archive_advice(packages.distribution)
    if target.packagers:
        available = f"Available branches: {', '.join(branches)}. Set branch to one of them." if branches else ""
        if branches and NVIDIA not in target.packagers:
            return join_texts(available, components)
        return join_texts(available, source_advice(packages.distribution, target.packagers))
    if not branches:
        return join_texts("Set repository to a source that provides it, or add one to the host's image.", components)
    advice = f"Available branches: {', '.join(branches)}. {CHOOSE_ANOTHER}"
    has_driver = installation.loaded or installation.on_disk or installation.library
    if not (has_driver or history.is_image or target.version):
        advice += " With branch: auto, the host gets the newest supported one for its GPUs."
    return join_texts(advice, components)


def _best_choice(target: Target, installation: Installation, history: History) -> Choice | None:
    """Return the first choice, unless only a newer kernel keeps the requested driver or the module's metapackage."""
    if target.is_update:
        return newest_choice(target, installation, history)
    packages = installation.packages
    choices = installable_choices(target, installation, history)
    first = next(choices, None)
    if first is None or installation.library is None:
        return first
    changes_version = installation.library != first.version
    if installation.other_kernels and (changes_version or leaves_prebuilt(packages, first)):
        later = installable_choices(target, installation, history)
        if installed := next((choice for choice in later if is_choice_installed(packages, choice)), None):
            return installed
    if changes_version and loses_metapackage(first, packages, history):
        return next((it for it in choices if it.set.follows and not loses_metapackage(it, packages, history)), first)
    return first


def leaves_prebuilt(packages: Packages, choice: Choice) -> bool:
    """Return whether the choice replaces a prebuilt module with DKMS."""
    return is_prebuilt(packages.installed) and uses_dkms(dict((*choice.wanted, *choice.unlocked)))


def newest_choice(target: Target, installation: Installation, history: History) -> Choice | None:
    """Return the newest release of the installed kind of driver. A prebuilt one is for the newest possible kernel."""
    packages = installation.packages
    before = versions_before_change(packages, history)
    kernels = [NewKernel(installation.release)]
    if is_prebuilt(before):
        is_held = is_locked_by_site(packages, history)
        kernels += [it for it in newer_kernels(packages, history, installation.release) if not (is_held and it.missing)]
    packager = installed_packager(packages.distribution, before)
    for kernel in sorted(kernels, key=lambda kernel: version_key(kernel.release), reverse=True):
        for choice in _choices_for(target, installation, history, kernel, may_build=not is_prebuilt(before)):
            is_alike = packager in ("", choice.set.packager) and not (choice.set.prebuilt and uses_dkms(before))
            if is_alike and version_key(choice.version) >= version_key(installation.library or "0"):
                return choice
    return None


def _would_be_rejected(installation: Installation, choice: Choice) -> bool:
    """Return whether a working driver would make way for a module that cannot load. SUSE's enroll a key themselves."""
    is_built = not choice.set.prebuilt and installation.packages.distribution.family != "suse"
    return is_built and bool(installation.loaded) and installation.signed and not installation.own_key


def _next_signed_kernel(installation: Installation, choice: Choice) -> str:
    """Return the newest kernel with one of Ubuntu's signed modules, if the choice is for an older one."""
    found = (SIGNED_MODULE.fullmatch(name) for name in installation.packages.installed)
    own = choice.new_kernel or installation.release
    newest = max((own, *(match[1] for match in found if match)), key=version_key)
    return newest if choice.set.module and newest != own else ""


def _signed_choice(
    target: Target, installation: Installation, history: History, kernel: str, version: str
) -> Choice | None:
    """Return the driver of this version, or the newest for "", that has a signed module for a kernel, or None."""
    sets, offered = _offered_sets(target, installation, history, kernel)
    signed = tuple(package_set for package_set in sets if package_set.module)
    return choose(
        signed, offered, installation.packages, target.branch, version, module_drivers(history, sets, offered)
    )


def _obstacle(target: Target, installation: Installation, choice: Choice) -> str:
    """Say why the running kernel cannot have the chosen kind of driver, without a full stop."""
    running = installation.release
    if choice.set.prebuilt:
        return f"No signed module of driver {target.description} can be installed for the running kernel {running}"
    headers = " ".join(filter(None, headers_package(installation.packages.distribution, running) or ()))
    return (
        f"Cannot build the driver for the running kernel {running}: the repositories do not offer its headers "
        f"({headers}) as DKMS needs them"
    )


def installable_choices(target: Target, installation: Installation, history: History) -> Iterator[Choice]:
    """Yield the installable drivers, best first: for the running kernel, then for newer ones.

    If the kernel would reject what DKMS builds, the distribution's signed module is worth a newer kernel.
    """
    packages = installation.packages
    running = installation.release
    sets, offered = _offered_sets(target, installation, history, running)
    if not choose(_without_modules(sets), offered, packages, target.branch, target.version):
        return
    has_prebuilt = any(package_set.prebuilt for package_set in sets)
    needs_signed = installation.signed and not installation.own_key and has_prebuilt
    usual = choose(sets, offered, packages, target.branch, target.version)
    if not needs_signed:
        attempts = [True]
    elif usual and usual.set.prebuilt:
        # Never give up signed modules, which may be in use, only because they are for another version.
        attempts = [False]
    else:
        attempts = [False, True]
    for may_build in attempts:
        yield from _choices_for(target, installation, history, NewKernel(running), may_build)
        for kernel in newer_kernels(packages, history, running):
            yield from _choices_for(target, installation, history, kernel, may_build)


def _without_modules(sets: tuple[PackageSet, ...]) -> tuple[PackageSet, ...]:
    """Return the sets without their signed modules, to find out whether a driver is offered for any kernel."""
    return tuple(package_set._replace(module="") for package_set in sets)


def _choices_for(
    target: Target, installation: Installation, history: History, kernel: NewKernel, may_build: bool
) -> Iterator[Choice]:
    """Yield the drivers that can be installed for one kernel, each with that kernel's missing packages."""
    is_new = kernel.release != installation.release
    new_kernel = kernel.release if is_new else ""
    sets, offered = _offered_sets(target, installation, history, kernel.release)
    drivers = module_drivers(history, sets, offered)
    packages = installation.packages
    has_headers = installation.headers and not is_new
    build = build_packages(packages, history, kernel.release, has_headers) if may_build else None
    usable = tuple(package_set for package_set in sets if build is not None or package_set.prebuilt)
    packages = _with_kernel_upgrades(packages, kernel)
    older = tuple(offer for offer in offered if not is_built_for_newer(offer, kernel.release))
    for version, builds in product(_candidate_versions(target, installation, usable), (offered, older)):
        choice = choose(usable, builds, packages, target.branch, version, drivers)
        if choice is None:
            continue
        choice = choice._replace(unlocked=_unlocked_packages(choice, kernel, build), new_kernel=new_kernel)
        is_doubtful = target.allow_new_kernel or (builds != older and not is_new)
        if not (is_doubtful and _pulls_kernel(installation.packages, history, choice)):
            yield choice


def _with_kernel_upgrades(packages: Packages, kernel: NewKernel) -> Packages:
    """Predict the kernel's metapackages after the transaction, since the module's metapackage follows them."""
    upgraded = {name: Package(name, version) for name, version in kernel.missing if name in packages.installed}
    return packages._replace(installed={**packages.installed, **upgraded})


def _unlocked_packages(choice: Choice, kernel: NewKernel, build: tuple[Wanted, ...] | None) -> tuple[Wanted, ...]:
    """Return the choice's unlocked packages, the kernel's missing ones, and those for a `build` if it needs one."""
    unlocked = (*choice.unlocked, *kernel.missing)
    if build and not choice.set.prebuilt:
        unlocked += build
    return tuple(dict.fromkeys(unlocked))


def _pulls_kernel(observed: Packages, history: History, choice: Choice) -> bool:
    """Return whether the resolver would add a kernel that is not named, as for a kmp that needs newer symbols."""
    due = tuple(want for want in (*choice.wanted, *choice.unlocked) if not is_installed(observed, want))
    if not due:
        return False
    conflicts = tuple(name for name in choice.set.conflicts if name in observed.installed)
    order = Order(due, conflicts, unlocks=True, any_stream=bool(choice.set.stream))
    found = preview(observed, history, order)
    if found is None:
        return False
    return any(KERNELS.fullmatch(package.name) and package.name not in dict(due) for package in found.installed)


def _offered_sets(
    target: Target, installation: Installation, history: History, kernel: str
) -> tuple[tuple[PackageSet, ...], tuple[Offer, ...]]:
    """Return the target's package sets for a kernel, and what the index offers of them.

    Only the named packagers' sets count. If none is named, the packager is a rollback's, or the installed driver's,
    or the one that apt prefers. Other sets then count only if that one does not offer the target. A signed module
    comes before apt's preference if the kernel would reject what DKMS builds.
    """
    packages = installation.packages
    is_open = target.flavour == OPEN
    before = versions_before_change(packages, history)
    distribution = packages.distribution
    packager = installation.rollback_packager or installed_packager(distribution, before)
    wanted = target.packagers or ((packager,) if packager else preferred_packagers(history.ask, distribution, before))
    sets = continuing_sets(distribution, before, target.branch, is_open, kernel, installation.signed, wanted)
    if target.packagers:
        sets = tuple(package_set for package_set in sets if package_set.packager in wanted)
    names = candidate_names(sets, kernel_images(packages))
    offered = offers(packages, history, names, every=any(package_set.stream for package_set in sets)) if sets else ()
    offered = target.site.allowed(offered, packages.manager, history.ask)
    own = tuple(package_set for package_set in sets if package_set.packager in ((packager,) if packager else wanted))
    if not choose(_without_modules(own), offered, packages, target.branch, target.version):
        return sets, offered
    if installation.key_steps and not packager:
        signed = (package_set for package_set in sets if package_set.prebuilt and package_set not in own)
        own = tuple(sorted((*own, *signed), key=lambda package_set: not package_set.prebuilt))
    return own, offered


def is_choice_installed(observed: Packages, choice: Choice) -> bool:
    return all(is_installed(observed, want) for want in (*choice.wanted, *choice.unlocked))


def _candidate_versions(target: Target, installation: Installation, sets: tuple[PackageSet, ...]) -> tuple[str, ...]:
    """Return the versions to try, with "" for the newest. The installed or loaded version comes first.

    A newer driver in the repositories is no reason to upgrade. If the installed packages disagree, a held one
    decides, or else the newest, which an interrupted upgrade was installing.
    """
    if target.version or target.is_update:
        return (target.version,)
    packages = installation.packages
    names = {name for package_set in sets for name in package_set.driver if name in packages.installed}
    present = {upstream(packages.version(name)) for name in names}
    if target.branch not in map(branch_of, present):  # NVIDIA's names are the same in every branch
        present = {installation.loaded}
    held = {upstream(packages.version(name)) for name in names if packages.installed[name].held}
    in_branch = (version for version in present if branch_of(version) == target.branch)
    return (*sorted(in_branch, key=lambda version: (version in held, version_numbers(version)), reverse=True), "")
