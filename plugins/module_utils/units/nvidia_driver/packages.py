# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install the driver's packages at one exact version, and hold them."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from ...engine.codes import Disruption
from ...engine.plan import History, Plan, PlanBuilder, follow_up
from ...engine.step import Effect, Step, fail, run
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.driver import OPEN
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.companions import driver_names
from ...nvidia.packages.lineage import installed_packager
from ...nvidia.packages.names import (
    ALMALINUX,
    ALMALINUX_METAPACKAGE,
    ALMALINUX_MODULE,
    LOCKED_WITH_KERNEL,
    NVIDIA,
    PIN,
    archive_advice,
    component_packages,
)
from ...nvidia.packages.packagers import SETTING_OF, preferred_packagers
from ...system.packages.apt import depends_query
from ...system.packages.backends import backend_for
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import (
    InstallRequest,
    install_packages,
    is_blocked,
    refuse_image,
    settle_holds,
    unlock,
    with_downloads,
)
from ...system.packages.inventory import read_inventory
from ...system.packages.locks import INSTALLED, existing_locks, managed_locks
from ...system.packages.model import InstallOutcome, Offer, Package, Packages, Wanted, upstream, version_key
from ...system.packages.streams import enable_stream, has_streams, switches_stream
from .choice import Installation, choose_packages, is_choice_installed, leaves_prebuilt
from .companions import moving_companions, service_follow_ups, with_companions, with_removed_companions
from .components import find_components
from .pinning import future_preferences, is_exact_pin, plan_pin, with_pin
from .site_pins import DNF_MODULE, branch_of_stream, enabled_stream, is_module_disabled
from .successors import (
    describe_losses,
    removal_advice,
    versions_before_change,
    with_successors,
    without_tool_downgrades,
)
from .target import FAILS_UNTIL_REBOOT, INSTALL_FOLLOW_UP, MODULE_NAMES, Target, has_proprietary_module, parse_modinfo

DKMS = "dkms"
DKMS_MINIMUM = re.compile(r"^(?:Pre-)?Depends:(?:.*,)? dkms(?::any)? \(>= ?([^)\s]+)\)", re.MULTILINE)
DOWNLOADED = "downloaded packages"  # in History.targets
# Packages that have the driver's version on rpm systems but do not depend on the driver.
INDEPENDENT = re.compile(r"fabric|fmdrv|nscq|imex|nvsdm|nvlink")
# Packagers divide the same files differently and do not declare it, so dpkg would stop halfway.
OVERWRITE = ("-o", "Dpkg::Options::=--force-overwrite")

# dnf keeps a few versions of each, and removes the oldest that is not running.
OLD_KERNELS = ("kernel", "kernel-*", "kernel[0-9]*")


class InstallImpact(NamedTuple):
    """The predicted effects of an installation, and its disruption."""

    effects: tuple[Effect, ...]
    disruption: Disruption = "none"


class ChosenDriver(NamedTuple):
    """The driver version of the chosen packages, and whether their installation is planned."""

    version: str
    planned: bool


def plan_install(
    builder: PlanBuilder,
    target: Target,
    installation: Installation,
    history: History,
    impact_of: Callable[[str, bool], InstallImpact],
) -> ChosenDriver | None:
    """Plan the installation and return the chosen driver, or None if the running kernel gets none.

    `impact_of` predicts the impact of a version, and is told whether that is for a newer kernel. The installation is a
    barrier, so that no driver is unloaded before the new module file exists.
    """
    packages = installation.packages
    choice = plan_choice(builder, target, installation, history)
    if choice is None:
        return None
    effects, disruption = impact_of(choice.version, bool(choice.new_kernel))
    work = install_choice(
        builder,
        packages,
        history,
        choice,
        hold=target.hold,
        effects=effects,
        disruption=disruption,
        schedules=(
            INSTALL_FOLLOW_UP,
            *choice.follow_ups,
            *service_follow_ups(installation.companions, history, moving_companions(installation.companions, choice)),
        ),
        completes=(INSTALL_FOLLOW_UP, *choice.follow_ups),
        barrier=True,
    )
    if choice.new_kernel and not (work.stuck or work.planned):
        _finish_new_kernel(builder, target, choice, installation.loaded, history)
    return None if work.stuck or choice.new_kernel else ChosenDriver(choice.version, work.planned)


def plan_choice(builder: PlanBuilder, target: Target, installation: Installation, history: History) -> Choice | None:
    """Plan a refresh of the index and return the packages to install, with the companions. Report what is missing."""
    packages = installation.packages
    refreshed = refresh(builder, packages, history)
    choice = choose_packages(builder, target, installation, history, refreshed)
    choice = choice and _continue_installation(builder, choice, target, installation, history, refreshed)
    choice = choice and with_companions(builder, choice, installation.companions, history, refreshed)
    choice = choice and _with_dkms(builder, choice, packages, history, refreshed)
    if choice is None:
        return None
    if installation.needs_dkms and not choice.set.prebuilt and not _offers_dkms(builder, packages, history, refreshed):
        return None
    return choice


def _continue_installation(
    builder: PlanBuilder, choice: Choice, target: Target, installation: Installation, history: History, refreshed: str
) -> Choice | None:
    """Add the installed and the requested components, and the pin. Return None, and report why, if any is missing."""
    packages = installation.packages
    action = f"Install driver {target.description}"
    before = versions_before_change(packages, history)
    old = installed_packager(packages.distribution, before)
    warnings = _flavour_warnings(target, installation)
    if leaves_prebuilt(packages, choice):
        gap = f"{UNIT}: Driver {choice.version} has no prebuilt module for this kernel, so DKMS builds it."
        warnings.append(f"{gap} The host keeps DKMS for later drivers, also in a rollback.")
    if not (old or target.packagers):
        warnings += _priority_warnings(choice, installation, history)
    changes_packager = old not in ("", choice.set.packager)
    if changes_packager and choice.set.packager not in (installation.rollback_packager, *target.packagers):
        gap = f"{UNIT}: The host has {old}, but no repository offers them for {target.request}."
        warnings.append(f"{gap} It changes to {choice.set.packager}.")
        if old == NVIDIA and not target.version:
            fix = f"Set repository, or set version to {choice.version} instead of branch to accept that."
            not_offered(builder, action, f"{gap} {fix}", refreshed)
            return None
    choice = _beside_almalinux(choice, old, target, history)
    choice = _in_sites_stream(choice, packages, history)
    is_open = target.flavour == OPEN
    choice, lost = with_successors(choice, is_open, packages, installation.library, installation.companions, history)
    if lost:
        not_offered(builder, action, f"{UNIT}: {describe_losses(lost, choice, packages.manager)}", refreshed)
        return None
    choice = with_removed_companions(choice, before, packages, history)
    names = component_packages(packages.distribution, target.components)
    components = find_components(builder, names, choice, packages, history, refreshed)
    if components is None:
        return None
    added = (want for want in components if want.name not in dict(choice.unlocked))
    choice = choice._replace(unlocked=(*choice.unlocked, *added), warning=" ".join(warnings))
    choice = choice._replace(changes_packager=changes_packager)
    if changes_packager and target.packagers and NVIDIA not in target.packagers:
        return choice  # without NVIDIA's pin, which would make apt return to its packages
    choice = with_pin(choice, bool(target.version), packages, history)
    return without_tool_downgrades(choice, installation.library, packages.manager)


def _beside_almalinux(choice: Choice, old_packager: str, target: Target, history: History) -> Choice:
    """Adjust a choice that may replace AlmaLinux's own driver, or that is that driver."""
    if (old_packager == ALMALINUX or target.packagers) and not choice.set.prebuilt:
        conflicts = (*choice.set.conflicts, ALMALINUX_METAPACKAGE, ALMALINUX_MODULE)  # dnf may remove them in turn
        choice = choice._replace(set=choice.set._replace(conflicts=conflicts))
    if choice.set.packager == ALMALINUX and choice.set.stream and not has_streams(history, DNF_MODULE):
        choice = choice._replace(set=choice.set._replace(stream="", hold=True))  # only NVIDIA's repository has them
    return choice


def _in_sites_stream(choice: Choice, packages: Packages, history: History) -> Choice:
    """Leave a stream such as open-dkms, or a disabled module, if dnf shows the driver. Locks then keep the branch."""
    if not choice.set.stream:
        return choice
    stream = enabled_stream(history)
    if branch_of_stream(stream) or not (stream or is_module_disabled(history)):
        return choice
    shown = offers(packages, history, tuple(name for name, _version in choice.wanted), every=False)
    if all(Offer(*want) in shown for want in choice.wanted):
        return choice._replace(set=choice.set._replace(stream="", hold=True))
    return choice


def _priority_warnings(choice: Choice, installation: Installation, history: History) -> list[str]:
    """Say why a first driver is a signed one, although apt prefers another packager."""
    if not (installation.key_steps and choice.set.prebuilt):
        return []
    packages = installation.packages
    preferred = preferred_packagers(history.ask, packages.distribution, packages.installed)
    if not preferred or choice.set.packager in preferred:
        return []
    warning = (
        f"{UNIT}: apt prefers {preferred[0]}, but the kernel accepts only signed modules and DKMS has no enrolled key. "
        f"So the host gets {choice.set.packager}, whose module is signed. For {preferred[0]}, set packager to "
        f"{SETTING_OF[preferred[0]]} and enroll a key."
    )
    return [warning]


def _flavour_warnings(target: Target, installation: Installation) -> list[str]:
    module = installation.on_disk
    if not target.is_default_flavour or module is None or module.flavour == target.flavour:
        return []
    change = f"{UNIT}: The kernel module changes from {module.flavour} to {target.flavour}"
    if not has_proprietary_module(target.branch):
        return [f"{change}, the only one of branch {target.branch}."]
    return [f"{change}, because branch {target.branch} cannot run this host's GPUs with the {module.flavour} one."]


def _finish_new_kernel(builder: PlanBuilder, target: Target, choice: Choice, loaded: str, history: History) -> None:
    """Ask for the reboot once the new kernel has the module. An rpm builds it only for the running one."""
    release = choice.new_kernel
    modules = (parse_modinfo(history.ask(("modinfo", "-k", release, name)).out) for name in MODULE_NAMES)
    if any(module and (module.version, module.flavour) == (choice.version, target.flavour) for module in modules):
        message = f"{UNIT}: Driver {choice.version} is installed for kernel {release}; reboot the node into it."
        if loaded not in ("", choice.version):
            message += f" {FAILS_UNTIL_REBOOT}"
        builder.wait("RebootRequired", message)
    elif not choice.set.prebuilt:
        builder.add(dkms_build(release))
    else:
        message = (
            f"{UNIT}: The packages of driver {choice.version} are installed, but kernel {release} does not have its "
            f"module. Reinstall {choice.set.module or choice.set.driver[0]}."
        )
        builder.add(fail(f"Install driver {target.description}", message))


def dkms_build(release: str) -> Step:
    """Return the step that builds the driver for a kernel that is not running."""
    effects = (Effect("answers", f"modinfo -k {release} {MODULE_NAMES[0]}"),)
    return run(("dkms", "autoinstall", "-k", release), f"Build the driver for kernel {release}", effects=effects)


def _with_dkms(
    builder: PlanBuilder, choice: Choice, packages: Packages, history: History, refreshed: str
) -> Choice | None:
    """Add the newest dkms if the installed one is too old. Return None, and report why, if none is new enough.

    NVIDIA's drivers need that on Debian 12 and on Ubuntu 22.04 and 24.04. The transaction names the version, because
    `archive_pin` keeps apt from choosing it.
    """
    modules = tuple(want for want in choice.wanted if DKMS in want.name)
    if not modules or packages.manager != "apt" or choice.set.packager != NVIDIA:
        return choice
    installed = read_inventory(packages, history, (DKMS,)).packages.get(DKMS)
    if installed is None:
        return choice
    minimums = DKMS_MINIMUM.findall(history.ask(depends_query(modules)).out)
    minimum = max((installed.version, *minimums), key=version_key)
    if minimum == installed.version:
        return choice
    fitting = [it for it in offers(packages, history, (DKMS,)) if version_key(it.version) >= version_key(minimum)]
    if not fitting:
        message = (
            f"{UNIT}: Driver {choice.version} needs dkms {minimum} or later, but the host has {installed.version} and "
            "no repository provides that version. Add the dkms package of NVIDIA's repository to the host's sources."
        )
        not_offered(builder, f"Install dkms {minimum}", message, refreshed)
        return None
    unlocked = (*choice.unlocked, Wanted(*fitting[0]))
    return choice._replace(unlocked=unlocked, installed={**choice.installed, DKMS: installed})


def _offers_dkms(builder: PlanBuilder, packages: Packages, history: History, refreshed: str) -> bool:
    """Return whether the index offers DKMS. If not, report the repositories that the RHEL family needs for it."""
    if offers(packages, history, ("dkms",), every=False):
        return True
    message = (
        f"{UNIT}: The driver needs dkms, but no repository on this host ({packages.distribution.words}) provides it. "
        "Enable EPEL (dnf install epel-release) and CRB (crb enable), or mirrors of them, and run dnf makecache."
    )
    not_offered(builder, "Install dkms", message, refreshed)
    return False


def build_module(builder: PlanBuilder, installation: Installation, impact: InstallImpact) -> bool:
    """Plan a DKMS build if the running kernel has headers but no module. On rpm systems new headers trigger none."""
    if installation.on_disk or not (installation.dkms and installation.headers):
        return False
    argv = ("dkms", "autoinstall", "-k", installation.release)
    action = f"Build the driver for kernel {installation.release}"
    builder.add(run(argv, action, effects=impact.effects, disruption=impact.disruption, barrier=True))
    return True


def report_mismatch(
    builder: PlanBuilder, target: Target, version: str, installation: Installation, mismatched: tuple[Package, ...] = ()
) -> None:
    """Report that the packages of `version` are installed but the files on disk do not match them, and how to fix
    it.
    """
    module = installation.on_disk
    if module is None and installation.other_kernels:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: The running kernel {installation.release} has no nvidia module. To load the driver, reboot the "
            f"node into a kernel that has one: {', '.join(installation.other_kernels)}.",
        )
        return
    if module is None:
        problem = (
            f"the running kernel {installation.release} has no nvidia module. Install its headers "
            f"(linux-headers-{installation.release} or kernel-devel-{installation.release}) and run dkms autoinstall, "
            "or install a prebuilt module for it."
        )
    elif (module.version, module.flavour) != (version, target.flavour):
        problem = (
            f"the module file for kernel {installation.release} is {module.version} ({module.flavour}). Check "
            f"{module.path or 'modinfo nvidia'} and dkms status, and remove the installation that provides it."
        )
    elif mismatched and installation.library == version:
        listed = ", ".join(f"{package.name} {package.version}" for package in mismatched)
        problem = (
            f"these packages belong to another driver: {listed}. Remove them, or install them at version {version}."
        )
    else:
        problem = (
            f"the installed library is {installation.library or 'missing'}. Remove any files left by another "
            "installer, and reinstall the packages."
        )
    message = f"{UNIT}: The packages of driver {version} ({target.flavour}) are installed, but {problem}"
    builder.add(fail(f"Install driver {target.description}", message))


def plan_holds(builder: PlanBuilder, target: Target, installation: Installation, history: History) -> None:
    """Hold the packages of the installed driver, if the target asks for that."""
    names = _names_at_version(installation.packages, installation.library)
    settle_holds(builder, installation.packages, history, names, hold=target.hold)


def install_choice(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    choice: Choice,
    *,
    hold: bool = False,
    effects: tuple[Effect, ...] = (),
    disruption: Disruption = "none",
    schedules: tuple[str, ...] = (),
    completes: tuple[str, ...] = (),
    barrier: bool = False,
) -> InstallOutcome:
    """Install the chosen packages, after their module stream and pinning package.

    They are held if `hold` is set or nothing else keeps the branch. Packages that are already installed as chosen
    stay, whichever stream is enabled. The other arguments are those of `InstallRequest`.
    """
    request = _request_for(choice, observed, history, hold)._replace(
        effects=effects, disruption=disruption, schedules=schedules, completes=completes, barrier=barrier
    )
    to_hold = _names_at_version(observed, choice.version) if hold else request.held_names
    observed = observed._replace(installed={**observed.installed, **choice.installed})
    if is_choice_installed(observed, choice) and not any(name in observed.installed for name in choice.set.conflicts):
        if INSTALL_FOLLOW_UP in history.follow_ups:  # an abandoned change may have moved only the pin or the stream
            if steps := _stream_steps(history, choice.set.stream):
                builder.add(*steps)  # the last is a barrier, so the follow-up lasts until the next round
                return InstallOutcome()
            plan_pin(builder, observed, history, choice.set.first)
        settle_holds(builder, observed, history, to_hold, request.hold, completes)
        return InstallOutcome()
    refuse_image(observed, [want.name for want in request.packages])
    if backend_for(observed.manager).lock_file:
        changes = _predicted_rpm_changes(observed, choice)
        if is_blocked(builder, observed, history, choice.wanted, changes):
            return InstallOutcome(stuck=True)
    return _install_with_pin(builder, observed, history, choice, request)


def _stream_steps(history: History, stream: str) -> tuple[Step, ...]:
    """Return the steps that enable the stream, or none if the index lacks it."""
    builder = PlanBuilder()
    if stream and enable_stream(builder, history, DNF_MODULE, stream):
        return builder.plan().steps
    return ()


def _names_at_version(packages: Packages, version: str | None) -> tuple[str, ...]:
    names = driver_names(packages.installed, version) if version else ()
    return tuple(name for name in names if name not in LOCKED_WITH_KERNEL and not is_exact_pin(name))


def _request_for(choice: Choice, observed: Packages, history: History, hold: bool) -> InstallRequest:
    old_kernels = OLD_KERNELS if choice.new_kernel else ("kernel*-devel",)
    return InstallRequest(
        tuple(want for want in choice.wanted if want.name not in LOCKED_WITH_KERNEL),
        hold=hold or choice.set.hold,
        unlocked=(*choice.unlocked, *(want for want in choice.wanted if want.name in LOCKED_WITH_KERNEL)),
        may_go=(*choice.may_go, *old_kernels),
        instead_of=choice.set.conflicts,
        stream=(DNF_MODULE, choice.set.stream) if choice.set.stream else None,
        removal_advice=partial(removal_advice, choice, observed, history),
        prerequisites=archive_advice(observed.distribution),
    )


def _install_with_pin(
    builder: PlanBuilder, observed: Packages, history: History, choice: Choice, request: InstallRequest
) -> InstallOutcome:
    """Plan the download, the pin and the transaction. Whatever holds back the transaction holds back all three."""
    pin_builder = PlanBuilder()
    driver_builder = PlanBuilder()
    pin = plan_pin(pin_builder, observed, history, choice.set.first)
    pin_lock: tuple[str, ...] = ()
    if is_exact_pin(choice.set.first) and request.hold:  # see `release_pin`
        note = follow_up(INSTALLED, choice.set.first)
        request = request._replace(completes=(*request.completes, note))
        if choice.set.first not in observed.installed:
            pin_lock = (follow_up("hold", choice.set.first), note)
    if pin.planned:
        observed = _without_pins(observed)
        request = request._replace(preferences=future_preferences(choice))
    outcome = install_packages(driver_builder, observed, history, request)
    transaction = driver_builder.plan()

    if not outcome.stuck:  # a pin that moved alone would make the next system update change the driver
        interrupts = tuple(dict.fromkeys(service for step in transaction.steps for service in step.interrupts))
        if pin.planned or switches_stream(history, DNF_MODULE, choice.set.stream):
            for step in _download_first(observed, history, choice, transaction.steps):
                builder.add(step._replace(disruption=request.disruption, interrupts=interrupts, reloads=True))
        for step in pin_builder.plan().steps:
            pending = (*step.schedules, INSTALL_FOLLOW_UP, *pin_lock)
            builder.add(step._replace(disruption=request.disruption, interrupts=interrupts, schedules=pending))
    _add_transaction(builder, transaction, choice)
    return pin if pin.stuck else outcome


def _without_pins(packages: Packages) -> Packages:
    installed = {name: package for name, package in packages.installed.items() if not name.startswith(PIN)}
    return packages._replace(installed=installed)


def _add_transaction(builder: PlanBuilder, transaction: Plan, choice: Choice) -> None:
    """Add the transaction's plan, in which the step that installs the driver is adapted to the choice."""
    installing = [step for step in transaction.steps if INSTALL_FOLLOW_UP in step.schedules][-1:]
    for step in transaction.steps:
        if step in installing:
            builder.add(_as_chosen(step, choice))
        else:
            builder.add(step)
    builder.note(*transaction.notes)
    builder.warn(*transaction.warnings)


def _as_chosen(step: Step, choice: Choice) -> Step:
    """Return the installation with the choice's warning. A new packager may take over the old one's files."""
    if choice.changes_packager and step.argv[:1] == ("apt-get",):
        note = f"{step.note} The new packages take over the files that they share with installed ones."
        step = step._replace(argv=("apt-get", *OVERWRITE, *step.argv[1:]), note=note)
    return step._replace(warning=f"{choice.warning} {step.warning}".strip())


def _download_first(observed: Packages, history: History, choice: Choice, steps: tuple[Step, ...]) -> list[Step]:
    """Return the download of the transaction's packages, once in a pass, to run before the pin or the stream moves."""
    if DOWNLOADED in history.targets or observed.journal:  # apt does nothing until dpkg has been repaired
        return []
    if not any("nvidia" in name for name in observed.installed):  # an update would have no driver to change
        return []
    action = f"Download driver {choice.version} for its installation"
    commands = [with_downloads(observed, step.download) for step in steps if step.download]
    return [run(command, action, retry=True)._replace(targets=(DOWNLOADED,)) for command in commands]


def _predicted_rpm_changes(observed: Packages, choice: Choice) -> dict[str, str]:
    """Predict the new version of each installed rpm that changes with the driver, or "" if it is removed."""
    old = {upstream(observed.version(name)) for name in (*choice.set.driver, *choice.set.conflicts)} - {
        "",
        choice.version,
    }
    changes = {
        name: package.version.replace(upstream(package.version), choice.version)
        for name, package in observed.installed.items()
        if upstream(package.version) in old and not INDEPENDENT.search(name)
    }
    return {**changes, **dict.fromkeys(choice.set.conflicts, "")}


def unlock_headers(builder: PlanBuilder, state: Packages, history: History) -> None:
    """Lift the lock that release 0.1.0 set on kernel-devel. Report one of unknown origin unless the kernel has one."""
    kernel_locks = [lock for lock in existing_locks(state) if lock.name.startswith("kernel")]
    managed = tuple(
        lock for lock in kernel_locks if lock.name == "kernel-devel" and lock in managed_locks(state, history)
    )
    if managed:
        unlock(builder, state, history, managed)
    elif kernel_locks and all(lock.name == "kernel-devel" for lock in kernel_locks):
        command = " ".join(backend_for(state.manager).unhold(("kernel-devel",)))
        builder.advise(
            f"kernel-devel is locked, so DKMS will get no headers for the next kernel. To unlock it: {command}"
        )
