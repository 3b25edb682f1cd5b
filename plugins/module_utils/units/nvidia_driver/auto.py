# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Resolve `branch: auto`. A host keeps the driver that it has, and a bare one gets the newest supported one."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder, follow_up, follow_ups
from ...engine.step import Step
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused, join_texts
from ...nvidia.chips import PciGpu
from ...nvidia.console_cards import compute_gpus
from ...nvidia.driver import OPEN, Loaded
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.globs import package_globs
from ...nvidia.packages.names import NVIDIA, UBUNTU_SERVER, archive_advice
from ...nvidia.packages.packagers import preferred_packagers
from ...nvidia.signed_modules import dkms_key_steps
from ...system.kernel.secure_boot import signature_requirement
from ...system.packages.index import is_fresh, not_offered, refresh
from ...system.packages.model import Package, Packages, is_driver_version, upstream
from ...system.packages.probe import probe_packages
from ...system.packages.transitional import branch_in_name, next_branch
from .branches import indexed_branches
from .packager import describe_packagers, source_advice
from .site_choice import SiteChoice
from .source import offered_driver, offers_fabric_manager
from .support import SUPPORTED_UNTIL, Rank, Support, may_improve, read_support
from .target import (
    INSTALL_FOLLOW_UP,
    UNINSTALLER,
    BranchRange,
    ModuleFile,
    Target,
    branch_of,
    flavour_for,
    supported_branches,
    without_old_displays,
)

BEGUN = "branch"  # the verb of a follow-up: a first installation of that branch has begun
# The packages of the kernel module. Programs such as nvtop bring a driver's libraries without any of them.
MODULE_PACKAGE = re.compile(r"dkms|kernel-source|headless|modules-nvidia-\d|kmod-nvidia|-kmp-")


class AutoBranch(NamedTuple):
    """What `branch: auto` means on a host, and why. If no branch is offered, `branch` is "" and `reason` the error.

    `is_open` is the flavour of the host's driver, if it has one. `is_last_resort` means that the branch is not known to
    be supported, and that another source may have a better one.
    """

    branch: str
    reason: str = ""
    is_kept: bool = False
    is_open: bool | None = None
    is_last_resort: bool = False


def keep_driver(host: Host, loaded: Loaded | None, module: ModuleFile | None, library: str | None) -> AutoBranch | None:
    """Return the host's driver, or None if it has none. After an update, the one that the next boot loads counts."""
    if driver := module or loaded:
        return _kept(branch_of(library or driver.version), is_open=driver.flavour == OPEN)
    installed = probe_packages(host, package_globs(host), UNIT).installed
    if modules := _module_branches(installed):  # the running kernel lacks the module, or its installation stopped
        branch = max(modules.values())  # a lower branch's packages are transitional
        return _kept(branch, is_open=any("-open" in name for name in modules if modules[name] == branch))
    is_packaged = any(upstream(package.version) == library for package in installed.values())
    if library and (host.exists(UNINSTALLER) or not is_packaged):
        return _kept(branch_of(library), is_open=None)
    return None


def _kept(branch: str, *, is_open: bool | None) -> AutoBranch:
    return AutoBranch(branch, f"Branch {branch} stays, because the host has it.", is_kept=True, is_open=is_open)


def _module_branches(installed: Mapping[str, Package]) -> dict[str, str]:
    """Return the branch of each package of the kernel module. Ubuntu's signed ones have the kernel's version."""
    branches = {}
    for name, package in installed.items():
        if not MODULE_PACKAGE.search(name):
            continue
        if is_driver_version(package.version):
            branches[name] = branch_of(upstream(package.version))
        elif branch := branch_in_name(name):
            branches[name] = branch
    return branches


def deciding_gpus(want_open: bool | None, gpus: Sequence[PciGpu]) -> tuple[PciGpu, ...]:
    """Return the GPUs that a first driver is for. An old display card counts only if a recent branch drives all."""
    computing = compute_gpus(gpus, None)
    with suppress(Refused):
        last = supported_branches(want_open, computing).last
        if not last or last >= min(SUPPORTED_UNTIL):
            return computing
    return without_old_displays(computing)


def choose_branch(
    host: Host,
    want_open: bool | None,
    gpus: Sequence[PciGpu],
    history: History,
    packagers: tuple[str, ...],
    site: SiteChoice,
) -> AutoBranch:
    """Return the branch of a first driver, from the package index as it is. Raise Refused if none can suit the host."""
    if host.is_image:
        raise Refused(
            f"{UNIT}: branch is auto, but the image has no driver to keep and no GPU to choose one for. Set branch to "
            "a number such as 580."
        )
    supported = supported_branches(want_open, gpus)
    packages = probe_packages(host, package_globs(host), UNIT)
    indexed = indexed_branches(host, packages)
    support = read_support(host, candidate_branches(indexed, supported))
    drivers = partial(_current_drivers, host, packages, want_open, gpus, site)
    if not packagers:
        packagers = next((it for it in _packagers_to_try(host, packages) if any(drivers(it, support))), ())
    chosen = _best_usable(host, packages, drivers(packagers, support), support, history)
    if chosen is None:
        return AutoBranch("", _describe_no_branch(packages, supported, packagers, site))

    earlier = follow_ups(history.follow_ups, BEGUN)
    begun = [branch for branch in support if branch in earlier and branch != chosen.branch]
    if unfinished := next(drivers(packagers, begun), None):
        branch = branch_of(unfinished.version)
        return AutoBranch(branch, f"Branch {branch} is chosen, because an earlier run began to install it.")
    if site.limits and chosen.branch not in earlier:  # otherwise the pin or the stream may be bcd's own
        return AutoBranch(chosen.branch, _describe_site_choice(chosen.branch, support[chosen.branch], site))
    if (packagers and NVIDIA not in packagers) or not may_improve(int(chosen.branch), supported.last):
        chosen = chosen._replace(is_last_resort=False)
    if support[chosen.branch].rank == Rank.SUPPORTED:
        ending = [it for it in support if support[it].rank == Rank.ENDING and int(it) > int(chosen.branch)]
        passed_over = (f"Branch {it} does not count: {support[it].problem}" for it in ending)
        chosen = chosen._replace(reason=join_texts(chosen.reason, *passed_over))
    if supported.last and supported.last < max(map(int, indexed)):
        return chosen._replace(reason=f"{chosen.reason} This host needs {supported.words}.")
    return chosen


def _packagers_to_try(host: Host, packages: Packages) -> Iterator[tuple[str, ...]]:
    """Yield the packagers that apt prefers, after Ubuntu's if the kernel would reject NVIDIA's module."""
    preferred = preferred_packagers(host.ask, packages.distribution, packages.installed)
    if preferred == (NVIDIA,) and packages.distribution.is_ubuntu and _needs_signed_module(host):
        yield (UBUNTU_SERVER,)
    if preferred:
        yield preferred


def candidate_branches(indexed: Iterable[str], supported: BranchRange) -> list[str]:
    """Return the branches that a first driver may have. The site's limits apply to their offers."""
    return [branch for branch in indexed if supported.contains(int(branch))]


def _best_usable(
    host: Host, packages: Packages, drivers: Iterable[Choice], support: Mapping[str, Support], history: History
) -> AutoBranch | None:
    """Return the first of the drivers that has every part which this host needs, or else the first, or None."""
    best = None
    skipped = ""
    for choice in drivers:
        branch = branch_of(choice.version)
        chosen = _chosen(branch, support[branch], f"these GPUs{skipped}")
        missing = _missing_part(host, packages, choice, history)
        if not missing:
            return chosen
        best = best or chosen
        skipped = f" with {missing}"
    return best


def _chosen(branch: str, support: Support, need: str) -> AutoBranch:
    if support.rank >= Rank.ENDING:
        reason = f"Branch {branch} is the newest supported one that the sources offer for {need}. {support.problem}"
        return AutoBranch(branch, reason.strip())
    reason = f"Branch {branch} is the last resort: the sources offer no supported one for {need}. {support.problem}"
    return AutoBranch(branch, reason, is_last_resort=True)


def _describe_site_choice(branch: str, support: Support, site: SiteChoice) -> str:
    return f"Branch {branch} is chosen, because this host limits it by {site.origins}. {support.problem}".strip()


def _describe_no_branch(
    packages: Packages, supported: BranchRange, packagers: tuple[str, ...], site: SiteChoice
) -> str:
    distribution = packages.distribution
    limits = f" It needs {supported.words}." if supported.words else ""
    fix = f"Set repository to a source that has one. {archive_advice(distribution)}".strip()
    if packagers:
        fix = source_advice(distribution, packagers)
    if site.origins:
        fix = f"{site.describe_obstacle()} Otherwise: {fix}"
    return (
        f"No repository on this host ({distribution.words}) provides a current driver branch"
        f"{describe_packagers(packagers)} for its GPUs.{limits} {fix}"
    )


def _current_drivers(
    host: Host,
    packages: Packages,
    want_open: bool | None,
    gpus: Sequence[PciGpu],
    site: SiteChoice,
    packagers: tuple[str, ...],
    branches: Iterable[str],
) -> Iterator[Choice]:
    """Yield the driver of each branch that has one. Ubuntu still lists the first build of a retired branch."""
    for branch in branches:
        target = Target(branch, flavour_for(int(branch), want_open, gpus).name, packagers=packagers, site=site)
        choice = offered_driver(host, packages, target, "", {}, signed=_needs_signed_module(host))
        if choice and (choice.set.packager == NVIDIA or not next_branch(host.ask, choice.set.driver[:1])):
            yield choice


def _needs_signed_module(host: Host) -> bool:
    return bool(signature_requirement(host) and dkms_key_steps(host))


def _missing_part(host: Host, packages: Packages, choice: Choice, history: History) -> str:
    """Return the name of a part that this host needs and the index lacks for the driver, or ""."""
    if _needs_signed_module(host) and not choice.set.prebuilt:
        return "a signed module"
    if not offers_fabric_manager(host, packages, choice, history):
        return "Fabric Manager"
    return ""


def plan_no_branch(builder: PlanBuilder, auto: AutoBranch, packages: Packages, history: History) -> None:
    """Plan a refresh of an index that offers no branch, or fail if it is fresh."""
    action = "Install the newest supported driver branch for these GPUs"
    not_offered(builder, action, f"{UNIT}: {auto.reason}", refresh(builder, packages, history))


def with_branch(plan: Plan, auto: AutoBranch, packages: Packages | None, history: History) -> Plan:
    """Return the plan with the branch in its result, and the reason in its notes."""
    plan = plan._replace(extra_results={**plan.extra_results, "branch": auto.branch or None})
    installing = [step for step in plan.steps if INSTALL_FOLLOW_UP in step.schedules]
    if installing and packages and not auto.is_kept:
        caveat = "" if is_fresh(packages, history) else " A refresh of the package index may change that."
        return _with_first_installation(plan, installing[-1], auto.branch, auto.reason + caveat)
    has_chosen_earlier = auto.branch in follow_ups(history.follow_ups, BEGUN)
    if not auto.branch or has_chosen_earlier:
        return plan
    return plan._replace(notes=(auto.reason, *plan.notes))


def _with_first_installation(plan: Plan, transaction: Step, branch: str, reason: str) -> Plan:
    """Let the steps record the branch. The transaction has the reason, since the next probe finds a driver to keep.

    It is a warning, because Ansible prints no note.
    """

    def revise(step: Step) -> Step:
        if step is transaction:
            step = step._replace(warning=f"{reason} {step.warning}".strip())
        if INSTALL_FOLLOW_UP in step.schedules:
            step = step._replace(schedules=(*step.schedules, follow_up(BEGUN, branch)))
        return step

    return plan._replace(steps=tuple(map(revise, plan.steps)))
