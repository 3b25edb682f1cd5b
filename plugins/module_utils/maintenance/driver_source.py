# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Before a host is drained, check that the package sources offer the new driver and the one for a rollback.

A run that has the host's lease also downloads them, unless it is in check mode.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.outcome import Outcome
from ..engine.plan import History, Plan, PlanBuilder, Unit
from ..engine.predicted_host import PredictedHost
from ..engine.reconcile import Goal, converge
from ..engine.state_files import StateFiles
from ..engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ..errors import StepFailed
from ..nvidia.driver import OPEN
from ..nvidia.packages.choice import Choice, candidate_names, choose, kernel_images
from ..nvidia.packages.companions import COMPANIONS, FABRIC, LIBRARIES
from ..nvidia.packages.kernel_lock import uses_dkms
from ..nvidia.packages.lineage import continuing_sets
from ..nvidia.packages.module_builds import module_drivers
from ..nvidia.packages.names import PackageSet, driver_globs
from ..nvidia.packages.repositories import find_driver_source_off
from ..nvidia.signed_modules import dkms_key_steps
from ..system.distribution import distribution
from ..system.kernel.modules import running_release
from ..system.kernel.secure_boot import signature_requirement
from ..system.maintenance.updates import BuildOrder
from ..system.packages.apt import OWN_ARCHIVES
from ..system.packages.index import offers, refresh
from ..system.packages.model import Packages, upstream
from ..system.packages.probe import detect_manager, probe_packages
from ..system.packages.space import require_space
from ..units.nvidia_driver import archive_pin
from ..units.nvidia_driver import state as driver_state
from ..units.nvidia_driver.auto import plan_no_branch
from ..units.nvidia_driver.companions import probe_companions, require_offered
from ..units.nvidia_driver.downloads import plan_downloads, rollback_downloads
from ..units.nvidia_driver.packages import plan_choice
from ..units.nvidia_driver.plan import has_nothing_to_do
from ..units.nvidia_driver.probe import probe_kernels_ahead
from ..units.nvidia_driver.settings import Settings
from ..units.nvidia_driver.source import SOURCE
from ..units.nvidia_driver.successors import not_offered_again, versions_before_change
from ..units.nvidia_driver.target import branch_of
from ..units.nvidia_driver.unit import UNIT as DRIVER
from .downloads import discard_unless_mid_change, download, downloading_run, resume_downloads
from .early_build.order import can_build_early, causes_of_build, find_order
from .temporary_source import raise_failure, temporary_source


class Rollback(NamedTuple):
    """The driver to return to. With `may_substitute`, its branch's newest will do, unless that is the `new_driver`.

    With `keeps_packager`, another packager's build will not do.
    """

    version: str
    flavour: str
    packager: str = ""
    may_substitute: bool = False
    new_driver: str = ""
    keeps_packager: bool = False

    @property
    def is_open(self) -> bool:
        return self.flavour == OPEN


class State(NamedTuple):
    """The installed packages and the running kernel. Check mode uses the package index as it is."""

    packages: Packages
    kernel: str
    signed: bool
    may_refresh: bool
    needed: frozenset[str]  # the companions that must roll back with the driver
    turned_off: str = ""  # the file that turns off the driver's source


def _probe(host: Host, _driver: Any, history: History) -> State:
    packages = probe_packages(host, (*driver_globs(distribution(host)), "nvidia-fabric*", *LIBRARIES), NVIDIA_DRIVER)
    signed = bool(signature_requirement(host) and not uses_dkms(packages.installed) and dkms_key_steps(host))
    needed = probe_companions(host).needed
    turned_off = find_driver_source_off(host, packages, history)
    return State(packages, running_release(host), signed, not host.predicted, needed, turned_off)


def _choose_rollback(request: Rollback, observed: State, history: History) -> Choice | None:
    """Return the packager's build of the version, or else its newest of the branch, or else another's build."""
    packages = observed.packages
    branch = branch_of(request.version)
    before = versions_before_change(packages, history)
    sets = continuing_sets(
        packages.distribution, before, branch, request.is_open, observed.kernel, observed.signed, (request.packager,)
    )
    names = candidate_names(sets, kernel_images(packages))
    offered = offers(packages, history, names, every=any(package_set.stream for package_set in sets))

    def best(candidates: tuple[PackageSet, ...], version: str) -> Choice | None:
        usual = choose(candidates, offered, packages, branch, version)
        if observed.signed and usual and usual.set.prebuilt:  # the kernel would reject what DKMS builds instead
            candidates = (usual.set,)
        return choose(candidates, offered, packages, branch, version, module_drivers(history, candidates, offered))

    own = tuple(package_set for package_set in sets if request.packager in ("", package_set.packager))
    if same := best(own, request.version):
        return same
    newest = best(own, "") if request.may_substitute else None
    if newest and newest.version != request.new_driver:
        return newest
    return None if request.keeps_packager else best(sets, request.version)


def _plan_choice(request: Rollback, observed: State, history: History) -> Plan:
    builder = PlanBuilder()
    if not (observed.may_refresh and refresh(builder, observed.packages, history)):
        builder.add_result("choice", _choose_rollback(request, observed, history))
    return builder.plan()


def _plan(request: Rollback, observed: State, history: History, downloads: bool = False) -> Plan:
    builder = PlanBuilder()
    packages = observed.packages
    if observed.may_refresh and refresh(builder, packages, history):
        return builder.plan()
    choice = _choose_rollback(request, observed, history)
    if choice is None:
        raise _not_offered_error(f"driver {request.version} ({request.flavour})", observed.turned_off)
    companions = tuple(_companion_packages(observed, history, request.version))
    offered = offers(packages, history, companions, every=bool(choice.set.stream)) if companions else ()
    daemons = {companion.daemon for companion in COMPANIONS}
    fitting = {offer.name for offer in offered if upstream(offer.version) == choice.version or offer.name in daemons}
    missing = sorted(set(companions) - fitting)
    missing += not_offered_again(choice, request.version, request.is_open, packages, history)
    if missing:
        version = f"for driver {choice.version}" if daemons.intersection(missing) else choice.version
        raise _not_offered_error(f"{', '.join(missing)} {version}", observed.turned_off)
    builder.add_result("choice", choice)
    if downloads:
        builder.add_result("downloads", rollback_downloads(choice, request.version, request.is_open, packages, history))
    return builder.plan()


def _not_offered_error(what: str, turned_off: str) -> StepFailed:
    fix = "Refresh the package index"
    if turned_off:
        fix = f"{SOURCE.describe_off(turned_off)}. Turn it on for this run"
    return StepFailed(
        f"No package source offers {what}, so the host could not roll back to it. {fix}, add a mirror that "
        "has this version, or run without bcd_rollout_rollback."
    )


def _companion_packages(observed: State, history: History, version: str) -> list[str]:
    """Return the installed packages of this version that a rollback has to install with the driver."""
    needed = set(observed.needed)
    if FABRIC_MANAGER in history.applied:
        needed.add(FABRIC.service)
    names: list[str] = []
    for companion in COMPANIONS:
        if companion.service in needed:
            names += companion.matching(observed.packages.installed, version)
    return names


UNIT = Unit(
    "rollback", (), lambda wire: Rollback(**wire), _probe, _plan, lambda _observed, _history: Plan(), recorded=False
)


def find_source(driver: Mapping[str, Any], host: Host, records: StateFiles) -> Choice | None:
    """Return the packages for the fields of a `Rollback`, or None if the sources lack them or cannot be read."""
    return _choice_of(converge(Goal(UNIT._replace(plan=_plan_choice), driver), host, records.in_memory()))


def _choice_of(outcome: Outcome) -> Choice | None:
    choice: Choice | None = outcome.extra_results.get("choice")
    return choice


def require_source(driver: Mapping[str, Any], host: Host, records: StateFiles) -> Choice | None:
    """Like `find_source`, but raise StepFailed unless the driver and the needed companions can be installed again.

    An installed package does not count.
    """
    owner = downloading_run(host)
    unit = UNIT._replace(plan=partial(_plan, downloads=bool(owner)))
    outcome = converge(Goal(unit, driver), host, records)
    if owner and outcome.failure:
        discard_unless_mid_change(host)
    raise_failure(outcome)
    what = f"driver {driver['version']} for a rollback"
    download(host, owner, outcome.extra_results.get("downloads", ()), what, has_rollback=True)
    return _choice_of(outcome)


class Offer(NamedTuple):
    """The driver that the nvidia-driver unit would install."""

    version: str  # "" if it is not known yet
    needs_new_kernel: bool = False
    builds_early: bool = False  # as far as that is known without its download
    early_build: BuildOrder | None = None  # after the download


def require_target(settings: Mapping[str, Any], host: Host, records: StateFiles) -> Offer:
    """Return the driver for these wire settings.

    Raise StepFailed if the sources lack it, or a companion that the host needs. Check mode raises that only for a fresh
    index. A real run refreshes the index, and has the settings' repository in place only while it checks.
    It raises DiskFull if the driver does not fit.
    """
    target_host = PredictedHost(host) if host.predicted else host
    owner = downloading_run(host)
    unit = DRIVER._replace(plan=_plan_target, guard=None, recorded=False)
    if owner:
        resume_downloads(host, owner, settings)
        unit = unit._replace(probe=_probe_for_downloads, plan=partial(_plan_target, downloads=True))
    with temporary_source(host, records, SOURCE, archive_pin.PATH):
        outcome = converge(Goal(unit, settings), target_host, records.in_memory())
        raise_failure(outcome)
        if outcome.pending:  # the repository cannot be read
            raise StepFailed(outcome.pending[0].message)
        version = str(outcome.extra_results.get("version", ""))
        builds_early = not outcome.extra_results.get("lacks_build") and can_build_early(host)
        order = None
        if commands := outcome.extra_results.get("downloads"):
            manager = detect_manager(host, distribution(host))
            transaction = outcome.extra_results["transaction"]
            need = require_space(host.ask, manager, transaction, builds_driver=bool(causes_of_build(host, transaction)))
            space = need._asdict() if need.folders else None
            download(host, owner, commands, f"driver {version}", driver=dict(settings), space=space)
            if builds_early:
                order = find_order(host, transaction, archives=OWN_ARCHIVES)
    needs_new_kernel = bool(outcome.extra_results.get("new_kernel"))
    return Offer(version, needs_new_kernel=needs_new_kernel, builds_early=builds_early, early_build=order)


def _probe_for_downloads(host: Host, settings: Settings, history: History) -> driver_state.State:
    """Probe like the unit, with the kernels that it reads only after the installation."""
    observed: driver_state.State = DRIVER.probe(host, settings, history)
    if settings.hold and observed.installation:
        kernels = probe_kernels_ahead(host, settings, observed.installation.packages, history)
        observed = observed._replace(kernels=kernels)
    return observed._replace(companions=observed.companions._replace(only_downloads=True))


def _plan_target(settings: Settings, observed: driver_state.State, history: History, downloads: bool = False) -> Plan:
    """Plan like the unit, as far as its choice of packages."""
    builder = PlanBuilder()
    if observed.known_after or has_nothing_to_do(observed):
        return builder.plan()
    source = archive_pin.plan_pinned_source(builder, observed.source, observed.pin, history)
    if source.planned or source.stuck:
        return builder.plan()
    target, _notes = driver_state.target_of(settings, observed)
    installation = observed.installation
    if observed.library and driver_state.is_installed(target, observed):
        require_offered(builder, observed.companions, history, observed.library)
        builder.add_result("version", observed.library)
        builder.add_result("lacks_build", True)
        if downloads and not builder.plan().steps:
            plan_downloads(builder, target, None, observed, history)
    elif installation and observed.auto and not target.branch:
        plan_no_branch(builder, observed.auto, installation.packages, history)
    elif installation and not installation.foreign:  # which the unit's own plan refuses
        choice = plan_choice(builder, target, installation._replace(companions=observed.companions), history)
        builder.add_result("version", choice.version if choice else "")
        builder.add_result("new_kernel", choice.new_kernel if choice else "")
        builder.add_result("lacks_build", bool(choice and choice.set.prebuilt))
        if downloads and choice and not builder.plan().steps:
            plan_downloads(builder, target, choice, observed, history)
    return builder.plan()
