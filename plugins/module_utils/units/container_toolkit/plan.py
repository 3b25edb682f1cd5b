# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the toolkit's packages, its udev rule, the CDI spec and the container runtimes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.predicted_host import is_known
from ...engine.step import Effect
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import StepFailed
from ...nvidia import gpu_operator
from ...nvidia.cdi.boot_order import VENDOR_SERVICE, OrderedService, remove_ordered_service
from ...nvidia.packages.names import TOOLKIT
from ...system.container_runtime import RUNTIMES, is_down_after_restart, restart
from ...system.containerd.drop_in import all_parts, finish_restart, go_on, warn_of_unmanaged_drop_in
from ...system.packages.backends import is_installed
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import InstallRequest, install_packages
from ...system.packages.model import Packages, Wanted
from ...system.packages.source_files import ManagedSource
from ...system.packages.sources import SourceState, plan_source
from . import locks
from .boot_service import plan_boot_service
from .cdi_only import Requests, ends_cdi_only, plan_closing, plan_reopening
from .cdi_spec import plan_spec
from .cdi_version import report_outdated
from .config import (
    CONFIG,
    ENVIRONMENT,
    OUTPUT,
    REFRESH_SERVICE,
    UNIT_FOLDERS,
    ConfigFile,
    Repair,
    plan_refresh_environment,
    plan_repairs,
)
from .containerd import plan_containerd, refresh_containerd, warn_of_outdated_drop_in
from .crio import CDI_KEY, plan_crio, wait_for_crio
from .device_links import DEV_CHAR, UDEV_RULE, UDEV_RULE_TEXT, plan_links
from .device_names import name_strategies
from .docker import plan_docker, restore_docker_default
from .docker_daemon import HOOK
from .embedded import EmbeddedContainerd, plan_embedded
from .settings import Settings
from .spec_path import WATCH, Watch, plan_watch, remove_watch
from .version import plan_version

SOURCE = ManagedSource(UNIT, "bcd-nvidia-container-toolkit", "NVIDIA Container Toolkit")
PROGRAM = "/usr/bin/nvidia-ctk"
INSTALL_FOLLOW_UP = (
    "install nvidia-container-toolkit"  # a follow-up: nvidia-ctk exists before all packages are configured
)

SERVICES = ("containerd", "docker", "crio")  # podman runs no service
EMBEDDED_GROUP = "the containerd of Kubernetes"
EFFECT_GROUP = "the effect of the settings"

INSTALLED = "nvidia-container-toolkit is installed"  # completes "known after ..."
PACKAGE_FILES = (CONFIG, ENVIRONMENT, *(f"{folder}/{REFRESH_SERVICE}" for folder in UNIT_FOLDERS))
CHANGE_EFFECTS = (
    Effect("program", "nvidia-ctk", INSTALLED),
    *(Effect("appears", path, INSTALLED) for path in PACKAGE_FILES),
)
FIRST_INSTALLATION = InstallRequest(
    tuple(map(Wanted, TOOLKIT)),
    effects=(Effect("file", PROGRAM), Effect("file", HOOK), *CHANGE_EFFECTS),
    schedules=(INSTALL_FOLLOW_UP,),
    completes=(INSTALL_FOLLOW_UP,),
)


class State(NamedTuple):
    """The observed state of the container-toolkit unit.

    `packages` is read only if nvidia-ctk is missing, half installed or of another version. `runtimes` maps each
    installed runtime to its configuration, which may not be known yet, and is None for podman. When the unit is
    being removed it has only those with a change to finish or to undo. `requests` and
    `environment` have the toolkit's files, `rule` is bcd's udev rule, and `programs` has the runtimes' programs.
    """

    toolkit: bool
    packages: Packages | None
    runtimes: Mapping[str, Any]
    requests: Requests = Requests(ConfigFile(None, ""))
    refresh: bool = False
    environment: ConfigFile = ConfigFile(None, "")
    spec_state: Any = None
    rule: File | None = None
    missing_links: Any = ()
    programs: Mapping[str, str] = {}
    source: SourceState = SourceState(SOURCE)
    has_operator: bool = False  # the GPU Operator's toolkit configures the kubelet's runtime
    lockable: Packages | None = None  # all the toolkit's packages, if `hold` is set or bcd has locked any
    boot_service: OrderedService = OrderedService()
    containerd: Any = None  # its files, if it is installed and the unit is being removed or skipped
    spec_path: str = OUTPUT
    watch: Watch = Watch()
    has_docker_snap: bool = False
    embedded: EmbeddedContainerd | None = None  # read for k3s, RKE2 and defaultRuntime, or without another runtime
    repairs: tuple[Repair, ...] = ()
    is_crio_failing: bool = False
    rejected_mode: str = ""  # why docker run --gpus fails with the site's config.toml
    is_skipped: bool = False  # see skip.py
    cdi_only_cause: str = ""  # set if the device plugin or the helper needs a cdiOnly that the input omits


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Install the toolkit first. Then plan each file, the spec and each runtime in its own step group.

    A restarted daemon restarts its containers, so the runtimes follow all that those need. The other ways to request
    a GPU are closed last, once CDI works.
    """
    if observed.is_skipped:
        return _plan_skip(observed, history)
    if observed.cdi_only_cause:
        settings = settings.requiring_cdi(observed.cdi_only_cause)
    builder = PlanBuilder()
    source = plan_source(builder, observed.source, history)
    if source.planned:
        return builder.plan()
    if observed.packages is not None:
        if not source.stuck:
            _plan_packages(builder, settings.version, observed.packages, history, has_program=observed.toolkit)
        return builder.plan()
    observed = _plan_repairs(builder, observed)
    with builder.group(locks.GROUP):
        locks.plan_locks(builder, settings.hold, observed.lockable, history)
    with builder.group(UDEV_RULE):
        ensure_file(builder, UDEV_RULE, UDEV_RULE_TEXT, observed.rule)
    with builder.group(DEV_CHAR):
        if observed.missing_links:
            plan_links(builder, observed.missing_links, history)
    if settings.cdi_only is False or not settings.cdi:
        with builder.group(CONFIG):
            plan_reopening(builder, settings, observed.requests.config)
    version = _plan_cdi(builder, settings, observed, history) if settings.cdi else ""
    with builder.group(VENDOR_SERVICE):
        _plan_boot(builder, settings, observed, version)
    with builder.group(WATCH):
        if settings.cdi:
            plan_watch(builder, observed.watch, history)
        else:
            remove_watch(builder, observed.watch)
    _plan_runtimes(builder, settings, observed, history)
    if settings.cdi_only and history.is_image:
        builder.defer("Allow GPU requests only through CDI")
    elif settings.cdi_only:
        with builder.group(CONFIG):
            plan_closing(builder, settings, observed.requests, version, history)
    with builder.group(EFFECT_GROUP):
        _wait_for_effect(builder, settings, observed, history)
    _advise(builder, settings, observed)
    return builder.plan()


def _plan_repairs(builder: PlanBuilder, observed: State) -> State:
    """Plan the keys that containers need in config.toml, and return the state from which later edits start."""
    if not observed.repairs:
        return observed
    config = plan_repairs(builder, observed.requests.config, observed.repairs)
    return observed._replace(requests=observed.requests._replace(config=config))


def _plan_runtimes(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> None:
    for name in settings.runtimes if settings.runtimes is not None else RUNTIMES:
        with builder.group(name):
            _plan_runtime(builder, name, settings, observed, history)
    if settings.covers("containerd") and not (history.is_image or observed.has_operator):
        with builder.group(EMBEDDED_GROUP):
            if observed.embedded:
                plan_embedded(builder, observed.embedded, history, default_runtime=settings.default_runtime)


def _plan_skip(observed: State, history: History) -> Plan:
    """Finish only what an interrupted pass has left broken, and remove the spec of GPUs that went to guests."""
    builder = PlanBuilder()
    builder.advise("Skipped the container toolkit, like the driver: this host has no NVIDIA GPU for containers.")
    if observed.packages is not None:
        _configure_unpacked(builder, observed.packages, history)
    with builder.group(OUTPUT):
        if observed.spec_state is not None:
            ensure_absent(builder, observed.spec_state.path, observed.spec_state.file)
    for name in SERVICES:
        with builder.group(name):
            if is_down_after_restart(name, history):
                restart(builder, name, due=True, history=history)
    if is_known(observed.containerd) and observed.containerd:
        warn_of_outdated_drop_in(builder, observed.containerd, history)
    return builder.plan()


def _wait_for_effect(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> None:
    """Wait for the settings that cannot take effect on this host as it is."""
    if observed.rejected_mode and settings.cdi_only is False:
        builder.wait_for_site(f"{UNIT}: {observed.rejected_mode}\nTo keep that mode, omit cdiOnly.")
    elif observed.rejected_mode:
        builder.warn(observed.rejected_mode)
    is_strict = settings.cdi_only and not settings.cdi_only_cause
    if observed.has_docker_snap and settings.covers("docker") and (settings.default_runtime or is_strict):
        name = "defaultRuntime" if settings.default_runtime else "cdiOnly"
        builder.wait_for_site(
            f"{UNIT}: Docker's snap has a toolkit and a daemon.json of its own, so {name} does not reach it.\n"
            "Install Docker from a package, or list the other runtimes in runtimes."
        )
    elif settings.default_runtime and not _reaches_daemon(settings, observed):
        if history.is_image:
            builder.defer("Make nvidia the default runtime")
            return
        builder.wait(
            "NotReady",
            f"{UNIT}: defaultRuntime has no effect: bcd configures none of Docker, containerd and CRI-O here.\n"
            "Install one, add it to runtimes if you set that, or remove defaultRuntime.",
        )


def _reaches_daemon(settings: Settings, observed: State) -> bool:
    """Return whether the unit covers a runtime that has a default runtime."""
    daemons = observed.runtimes.keys() & SERVICES
    if _has_embedded(observed) and settings.covers("containerd"):
        daemons.add("containerd")
    if observed.has_operator:
        daemons.difference_update(gpu_operator.TOOLKIT_RUNTIMES)
    return bool(daemons)


def _has_embedded(observed: State) -> bool:
    """Return whether a distribution runs its own containerd. An unknown one has been found, and is restarting."""
    return observed.embedded is not None


def _advise(builder: PlanBuilder, settings: Settings, observed: State) -> None:
    """Report the settings that do less on this host than their names suggest."""
    config_text = observed.requests.config.text if is_known(observed.requests) else ""
    if settings.default_runtime and settings.cdi and ends_cdi_only(settings, config_text):
        builder.advise(
            "With only CDI allowed, the default runtime gives GPUs by NVIDIA_VISIBLE_DEVICES only to privileged "
            "containers. To allow that for all, set cdiOnly: false."
        )
    if observed.has_docker_snap:
        builder.advise("Docker's snap has a toolkit and a CDI spec of its own, so cdiOnly and holds do not reach it.")
    elif settings.runtimes is None and not (observed.runtimes or _has_embedded(observed)):
        builder.advise("No container runtime is installed. If you install one, the next pass configures it.")
    if is_known(observed.embedded) and observed.embedded:
        builder.note(f"{observed.embedded.distribution} writes the configuration of its own containerd.")


def absent(observed: State, history: History) -> Plan:
    """Remove the package source, restore the default runtimes, and finish an interrupted installation or restart."""
    builder = PlanBuilder()
    plan_source(builder, observed.source, history)
    if observed.packages is not None:
        _configure_unpacked(builder, observed.packages, history)
    for name in SERVICES:
        with builder.group(name):
            _leave_runtime(builder, name, observed, history)
    if is_known(observed.containerd) and observed.containerd and not all_parts(observed.containerd).kube:
        warn_of_unmanaged_drop_in(builder, UNIT, observed.containerd, history)
    builder.advise(
        "nvidia-container-toolkit stays installed, and the runtimes stay configured for it.",
        f"The CDI spec, {VENDOR_SERVICE}, {WATCH}, {UDEV_RULE} and the settings in {CONFIG} are left unchanged.",
    )
    if is_known(observed.lockable) and observed.lockable:
        locks.report_remaining_locks(builder, observed.lockable, history)
    return builder.plan()


def is_fully_installed(packages: Packages) -> bool:
    """Return whether every toolkit package is installed and configured."""
    return all(is_installed(packages, Wanted(name)) for name in TOOLKIT)


def _plan_packages(
    builder: PlanBuilder, version: str, packages: Packages, history: History, *, has_program: bool
) -> None:
    is_damaged = is_fully_installed(packages) and not has_program
    if not version or is_damaged:
        plan_install(builder, packages, history)
    elif has_program and INSTALL_FOLLOW_UP not in history.follow_ups:
        plan_version(builder, version, packages, history, InstallRequest(effects=CHANGE_EFFECTS))
    else:
        plan_version(builder, version, packages, history, FIRST_INSTALLATION)


def plan_install(builder: PlanBuilder, packages: Packages, history: History) -> None:
    """Install the missing packages. The index is not refreshed for packages that are only unconfigured."""
    uninstalled = tuple(name for name in TOOLKIT if name not in packages.installed)
    refreshed = refresh(builder, packages, history) if uninstalled else ""
    offered = {offer.name for offer in offers(packages, history, uninstalled)} if uninstalled else set()
    missing = [name for name in uninstalled if name not in offered]
    if missing:
        not_offered(
            builder,
            f"Install {', '.join(TOOLKIT)}",
            f"No repository on this host provides {', '.join(missing)}. Set repository to vendor, or to a mirror.",
            refreshed,
        )
        return
    if is_fully_installed(packages):
        raise StepFailed(f"{UNIT}: {', '.join(TOOLKIT)} is installed, but {PROGRAM} is missing. Reinstall the package.")
    effects = (*FIRST_INSTALLATION.effects, locks.unknown_packages(packages.manager, INSTALLED))
    install_packages(builder, packages, history, FIRST_INSTALLATION._replace(effects=effects))


def _plan_cdi(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> str:
    """Plan the spec and its refresh. Return the spec's CDI version, or "" if there is no spec yet."""
    with builder.group(ENVIRONMENT):
        if observed.refresh:
            strategies = name_strategies((), observed.environment.text)
            if is_known(observed.spec_state) and observed.spec_state.driver:
                strategies = observed.spec_state.strategies
            plan_refresh_environment(builder, observed.environment, observed.spec_path, strategies)
    version = ""
    if history.is_image:
        builder.defer(f"Generate {observed.spec_path}")
        return version
    with builder.group(OUTPUT):
        version = plan_spec(builder, observed.spec_state, observed.environment, history)
    named = set(settings.runtimes or ())
    if "docker" in observed.runtimes:  # whose containerd needs no CDI of its own
        named.discard("containerd")
    with builder.group(EFFECT_GROUP):
        report_outdated(builder, observed.spec_path, version, observed.programs, named, history)
    return version


def _plan_boot(builder: PlanBuilder, settings: Settings, observed: State, version: str) -> None:
    if not settings.cdi:
        remove_ordered_service(builder, observed.boot_service)
    elif version:
        plan_boot_service(builder, observed.boot_service, observed.spec_state)


def _plan_runtime(builder: PlanBuilder, name: str, settings: Settings, observed: State, history: History) -> None:
    named = settings.runtimes is not None
    if name not in observed.runtimes:
        if named and not (name == "containerd" and _has_embedded(observed)):
            builder.wait(
                "NotReady",
                f"{UNIT}: {name} is listed in runtimes but is not installed. Install it, or remove it from the list.",
            )
        return
    config = observed.runtimes[name]
    if observed.has_operator and name in gpu_operator.TOOLKIT_RUNTIMES:
        operand = gpu_operator.TOOLKIT
        builder.advise(f"Skipped {name}, because NVIDIA's GPU Operator {operand.job}. To end that, {operand.advice}.")
        if name == "containerd":
            refresh_containerd(builder, config, history)
    elif name == "containerd":
        plan_containerd(
            builder,
            config,
            history,
            cdi=settings.cdi,
            named=named,
            default_runtime=settings.default_runtime,
            serves_docker="docker" in observed.runtimes,
        )
    elif name == "docker":
        plan_docker(builder, config, history, cdi=settings.cdi, named=named, default_runtime=settings.default_runtime)
    elif name == "crio":
        plan_crio(builder, config, history, cdi=settings.cdi, default_runtime=settings.default_runtime)
        if observed.is_crio_failing:
            wait_for_crio(builder, history)


def _leave_runtime(builder: PlanBuilder, name: str, observed: State, history: History) -> None:
    """Restore the runtime's earlier default, and finish an interrupted change."""
    config = observed.runtimes.get(name)
    containerd = observed.containerd
    if name == "containerd" and is_known(containerd) and containerd and all_parts(containerd).default_runtime:
        refresh_containerd(builder, containerd, history)
    elif config is None:
        restart(builder, name, due=False, history=history)
    elif name == "containerd":
        _finish_containerd_change(builder, config, history)
    elif name == "docker":
        restore_docker_default(builder, config, history)
    else:
        plan_crio(builder, config, history, cdi=config.has_key(CDI_KEY), default_runtime=False)


def _configure_unpacked(builder: PlanBuilder, packages: Packages, history: History) -> None:
    """Configure the packages that are only unpacked."""
    unconfigured = tuple(Wanted(name) for name, package in packages.installed.items() if not package.whole)
    if unconfigured:
        install_packages(builder, packages, history, InstallRequest(unconfigured, completes=(INSTALL_FOLLOW_UP,)))


def _finish_containerd_change(builder: PlanBuilder, config: Any, history: History) -> None:
    """Finish an interrupted change to containerd's files."""

    if go_on(builder, UNIT, config, history):
        finish_restart(builder, UNIT, config, history)
