# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the toolkit, the container runtimes' configuration and the inputs of the CDI spec."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred
from ...engine.unit_names import CONTAINER_TOOLKIT
from ...errors import NotKnownYet, Refused, StepFailed
from ...nvidia import gpu_operator
from ...nvidia.cdi import probe as cdi_files
from ...nvidia.cdi import spec as cdi
from ...nvidia.cdi.boot_order import VENDOR_SERVICE, probe_ordered_service
from ...nvidia.cdi.probe import VendorSpec, broken_spec_files, device_numbers, missing_paths, vendor_specs
from ...nvidia.device_nodes import expected_numbers, parse_majors
from ...nvidia.driver import loaded_driver
from ...nvidia.packages.names import TOOLKIT
from ...nvidia.packages.repositories import toolkit_repository
from ...nvidia.pci import has_taken_all
from ...nvidia.skip import is_skipped
from ...nvidia.smi.client import MODES, listing, parse_list, query_shared
from ...nvidia.smi.errors import SmiFailed
from ...system.container_runtime import installed as installed_runtimes
from ...system.container_runtime import programs
from ...system.containerd.model import CHANGE_RECORD
from ...system.containerd.probe import probe_containerd
from ...system.docker import CONFIG as DOCKER_CONFIG
from ...system.docker import SNAP, daemon_option
from ...system.kubernetes.kubelet import find_kubelet
from ...system.packages.locks import packages_with_locks
from ...system.packages.model import Packages
from ...system.packages.probe import probe_packages
from ...system.packages.sources import Request, indexed_offers, probe_source
from . import crio, docker
from .cdi_only import Requests, ends_cdi_only, for_host
from .cdi_spec import STAMP, SpecFile, SpecState
from .config import (
    CONFIG,
    ENVIRONMENT,
    REFRESH_SERVICE,
    UNIT_FOLDERS,
    ConfigFile,
    is_cdi_only,
)
from .device_links import DEV_CHAR, UDEV_RULE, MissingLink
from .docker_daemon import probe_daemon
from .docker_keys import ADDED_KEYS, AddedKeys, probe_stranded
from .embedded import RANCHER_RUN_DIR, probe_embedded
from .gpus_hook import NO_CGROUPS, describe_rejected_mode, needs_no_cgroups
from .locks import PACKAGES, probe_locks
from .plan import INSTALL_FOLLOW_UP, PROGRAM, SOURCE, State, is_fully_installed
from .settings import Settings
from .spec_path import find_spec_path, probe_watch
from .version import has_version, is_build_of

SOCKETS = ("/run/nvidia-persistenced/socket", "/run/nvidia-fabricmanager/socket")


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the toolkit, its source, the requested runtimes and, if CDI is enabled, the inputs of the spec."""
    if settings and is_skipped(host, history):
        return _probe_skipped(host, settings, history)
    if settings and set(settings.runtimes or ()) & set(gpu_operator.TOOLKIT_RUNTIMES):
        gpu_operator.refuse_beside(host, gpu_operator.TOOLKIT, CONTAINER_TOOLKIT)
    if settings:
        settings = for_host(settings, host)
    observed = _probe_toolkit(host, settings, history)
    if settings:
        observed = _with_site_setup(host, settings, observed)._replace(cdi_only_cause=settings.cdi_only_cause)
    request = None
    if settings and settings.repository is not None:
        installs = observed.packages is not None
        is_offered = partial(_is_offered, host, settings.version if installs else "")
        request = Request(settings.repository, toolkit_repository, is_offered, installs)
    return observed._replace(
        source=probe_source(host, SOURCE, request, history), boot_service=probe_ordered_service(host, VENDOR_SERVICE)
    )


def _with_site_setup(host: Host, settings: Settings, observed: State) -> State:
    """Add what may keep containers from their GPUs: a distribution's containerd, and the toolkit's config.toml."""
    if settings.default_runtime or not observed.runtimes or host.exists(RANCHER_RUN_DIR):
        observed = observed._replace(embedded=deferred(probe_embedded, host))
    if not observed.toolkit:
        return observed
    if "crio" in observed.runtimes and not host.is_image:
        is_failing = partial(crio.is_failing, is_named=settings.runtimes is not None)
        observed = observed._replace(is_crio_failing=deferred(is_failing, host))
    repairs = []
    with suppress(StepFailed, NotKnownYet):  # a failed query finds no problem
        if "crio" in observed.runtimes and not observed.has_operator and (repair := crio.low_level_repair(host)):
            repairs.append(repair)
        if not (host.is_image or ends_cdi_only(settings, host.read(CONFIG) or "")):
            if needs_no_cgroups(host):
                repairs.append(NO_CGROUPS)
            if "docker" in observed.runtimes:
                observed = observed._replace(rejected_mode=describe_rejected_mode(host))
    return observed._replace(repairs=tuple(repairs))


def _probe_skipped(host: Host, settings: Settings, history: History) -> State:
    """Read only what an earlier pass may have left unfinished or outdated."""
    packages = _packages_to_change(host, "", history, has_program=True)
    observed = State(host.exists(PROGRAM), packages, {}, is_skipped=True)
    if not observed.toolkit:
        return observed
    if settings.cdi and has_taken_all(host):
        observed = observed._replace(spec_state=deferred(read_spec_state, host))
    return observed._replace(containerd=_probe_drop_in(host))


def _probe_drop_in(host: Host) -> Any:
    """Return containerd's files, or None. An invalid configuration must not stop a removal or a skip."""
    if host.which("containerd"):
        with suppress(Refused):
            return deferred(partial(probe_containerd, daemon=False), host)
    return None


def _is_offered(host: Host, version: str, packages: Packages) -> bool:
    offered = indexed_offers(host, packages.manager, TOOLKIT, every=True)
    return {name for name, build in offered if not version or is_build_of(build, version)} >= set(TOOLKIT)


def _packages_to_change(host: Host, version: str, history: History, *, has_program: bool) -> Packages | None:
    """Return the toolkit's packages if any has to be installed, configured or brought to the version."""
    is_interrupted = INSTALL_FOLLOW_UP in history.follow_ups
    if version:
        packages = packages_with_locks(host, PACKAGES, CONTAINER_TOOLKIT)
        if not has_version(packages, version):
            return packages
    elif is_interrupted or not has_program:
        packages = probe_packages(host, TOOLKIT, CONTAINER_TOOLKIT)
    else:
        return None
    is_unfinished = is_interrupted and not is_fully_installed(packages)
    return packages if is_unfinished or not has_program else None


def _probe_toolkit(host: Host, settings: Settings | None, history: History) -> State:
    installed = settings is None or host.exists(PROGRAM) or host.which("nvidia-ctk") is not None
    toolkit_packages = _packages_to_change(host, settings.version if settings else "", history, has_program=installed)
    if settings is None:
        observed = State(installed, toolkit_packages, _read_runtime_configs(host, _runtimes_to_restore(host)))
        return observed._replace(lockable=deferred(probe_locks, host, None), containerd=_probe_drop_in(host))
    if not installed:
        return State(installed, toolkit_packages, {})

    runtime_programs = _requested_programs(host, settings)
    observed = State(
        True,
        toolkit_packages,
        _read_runtime_configs(host, runtime_programs),
        requests=deferred(_read_requests, host, settings),
        rule=host.file(UDEV_RULE),
        missing_links=deferred(missing_links, host),
        programs=runtime_programs,
        has_operator=gpu_operator.is_active(host, gpu_operator.TOOLKIT),
        lockable=deferred(probe_locks, host, settings.hold),
        has_docker_snap=host.exists(SNAP.client),
        watch=probe_watch(host),
    )
    if not settings.cdi:
        return observed
    return observed._replace(
        refresh=deferred(refresh_installed, host),
        environment=deferred(_read_config_file, host, ENVIRONMENT),
        spec_path=deferred(find_spec_path, host),
        spec_state=deferred(read_spec_state, host),
    )


def _runtimes_to_restore(host: Host) -> Iterator[str]:
    """Yield the runtimes that a removal has to plan: those with bcd's default runtime, or an interrupted change."""
    if host.exists(CHANGE_RECORD):
        yield "containerd"
    if host.exists(docker.EARLIER_DEFAULT.path) and host.which("dockerd"):
        yield "docker"
    if crio.DEFAULT_KEY in (host.read(crio.CRIO_DROP_IN) or ""):
        yield "crio"


def _read_requests(host: Host, settings: Settings) -> Requests:
    config = _read_config_file(host, CONFIG)
    if not settings.cdi_only or settings.force_cdi_only or is_cdi_only(config.text):
        return Requests(config)
    from ...tenants.gpu_requests import non_cdi_users  # not for a converged pass

    daemons = {"docker"}
    # Without a kubelet, containerd only runs what Docker has prepared, and needs no CDI of its own.
    if find_kubelet(host) and not gpu_operator.is_active(host, gpu_operator.TOOLKIT):
        daemons.update(gpu_operator.TOOLKIT_RUNTIMES)
    configured = tuple(name for name in _requested_programs(host, settings) if name in daemons)
    return Requests(config, deferred(non_cdi_users, host), configured)


def _read_runtime_configs(host: Host, names: Iterable[str]) -> dict[str, Any]:
    readers: dict[str, Callable[[Host], Any]] = {
        "containerd": partial(probe_containerd, daemon=False),
        "docker": docker_files,
        "crio": crio_files,
    }
    return {name: deferred(readers[name], host) if name in readers else None for name in names}


def docker_files(host: Host) -> docker.DockerConfig:
    """Read Docker's configuration."""
    has_runtime_option = daemon_option(host, "--add-runtime") is not None
    text = host.read(DOCKER_CONFIG) or ""
    added = ADDED_KEYS.read(host) or AddedKeys()
    return docker.DockerConfig(
        host.file(DOCKER_CONFIG),
        text,
        has_runtime_option,
        probe_daemon(host),
        default_option=daemon_option(host, "--default-runtime"),
        earlier_default=docker.EARLIER_DEFAULT.read(host),
        added=added,
        stranded=deferred(probe_stranded, host) if added.were_removed else (),
    )


def crio_files(host: Host) -> crio.CrioConfig:
    """Read CRI-O's configuration file, then its drop-ins in name order."""
    paths = [
        crio.CRIO_CONFIG,
        *(f"{crio.CRIO_DROP_IN_DIRECTORY}/{name}" for name in host.names(crio.CRIO_DROP_IN_DIRECTORY)),
    ]
    texts = [(path, host.read(path)) for path in paths if path != crio.CRIO_DROP_IN]
    observed = crio.CrioConfig(
        tuple((path, text) for path, text in texts if text is not None),
        host.file(crio.CRIO_DROP_IN),
        deferred(_has_low_level_runtime, host) is not False,
    )
    return observed._replace(missing_binary=crio.find_missing_binary(host, observed))


def _has_low_level_runtime(host: Host) -> bool:
    return crio.finds_low_level_runtime(host) or crio.low_level_repair(host) is not None


def _requested_programs(host: Host, settings: Settings) -> dict[str, str]:
    """Return the program paths of the installed runtimes that the settings cover."""

    installed = programs(host)
    return {name: path for name, path in installed.items() if settings.covers(name)}


def missing_links(host: Host) -> tuple[MissingLink, ...]:
    """Return the driver's device nodes that lack their /dev/char link. Their numbers are derived from their names."""
    if loaded_driver(host) is None:
        return ()
    majors = parse_majors(cdi_files.majors(host))
    numbered = [(path, expected_numbers(path, majors)) for path in cdi_files.device_nodes(host)]
    links = [(path, f"{DEV_CHAR}/{number[0]}:{number[1]}") for path, number in numbered if number is not None]
    missing = []
    for (path, link), target in zip(links, cdi_files.link_targets(host, [link for _path, link in links])):
        if target not in (path, f"..{path[len('/dev') :]}"):
            missing.append(MissingLink(path, link, target is not None or host.exists(link)))
    return tuple(missing)


def _read_config_file(host: Host, path: str) -> ConfigFile:
    return ConfigFile(host.file(path), host.read(path) or "")


def refresh_installed(host: Host) -> bool:
    """Return whether nvidia-cdi-refresh is installed. The toolkit ships it from version 1.18."""
    return any(host.exists(f"{folder}/{REFRESH_SERVICE}") for folder in UNIT_FOLDERS)


def read_spec_state(host: Host) -> SpecState:
    """Read the CDI spec and its inputs. Without a loaded driver, read only the file."""
    driver = loaded_driver(host)
    path = find_spec_path(host)
    file = host.file(path)
    all_taken = has_taken_all(host)
    if driver is None or all_taken:
        return SpecState(file=file, all_taken=all_taken, path=path)
    text = _list_gpus(host, path)
    specs = vendor_specs(host)
    return SpecState(
        driver=driver,
        listing=text,
        gpus=parse_list(text),  # raises on bad output, which must not count as a changed host
        toolkit=host.ask(("nvidia-ctk", "--version")).out,
        nodes=(*cdi_files.device_nodes(host), *_sockets(host)),
        mig_modes=tuple(f"{row['uuid']} {row['mig.mode.current']}" for row in query_shared(host, MODES)),
        file=file,
        stamp=host.file(STAMP),
        spec_files=tuple(_inspect(host, spec) for spec in specs),
        refresh=refresh_installed(host),
        environment=host.read(ENVIRONMENT) or "",
        runtime_folder=cdi_files.runtime_folder(host),
        broken=broken_spec_files(host, specs),
        config=host.read(CONFIG) or "",
        libraries=tuple(cdi_files.driver_libraries(host)),
        numbers=device_numbers(host),
        runtimes=installed_runtimes(host),
        path=path,
    )


def _inspect(host: Host, found: VendorSpec) -> SpecFile:
    file = SpecFile(found.path, error=found.error, is_link=host.link(found.path) is not None)
    if found.spec is None:
        return file
    return file._replace(
        devices=cdi.device_names(found.spec), spec=found.spec, missing_paths=missing_paths(host, found.spec)
    )


def _list_gpus(host: Host, spec_path: str) -> str:
    """Return the output of `nvidia-smi -L`. With a lost GPU it is incomplete, so a new spec could not be verified."""
    try:
        return listing(host)
    except StepFailed as error:
        if not (isinstance(error, SmiFailed) and error.gpus):
            raise
        raise StepFailed(
            f"GPU {', '.join(error.gpus)} does not respond, so {spec_path} cannot be regenerated for any GPU. Check "
            "the kernel log for an Xid error, then reset the GPU or reboot the node."
        ) from None


def _sockets(host: Host) -> tuple[str, ...]:
    """Return the existing daemon sockets, which nvidia-ctk mounts into containers."""
    return tuple(path for path in SOCKETS if host.exists(path))
