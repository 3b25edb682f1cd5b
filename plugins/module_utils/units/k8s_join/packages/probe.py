# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a worker's packages and, if any is missing, where it can be installed from.

A package takes precedence over a program of the same name, so that check mode sees what its own steps would install.
"""

from __future__ import annotations

from functools import partial

from ....engine.host import Host
from ....engine.plan import History
from ....engine.predicted_host import deferred
from ....engine.unit_names import K8S_JOIN as UNIT
from ....errors import StepFailed
from ....formats.version import version_in
from ....system.distribution import distribution
from ....system.kubernetes.model import Settings
from ....system.packages.keys import Renewal, download_key, installed_keys, probe_renewal
from ....system.packages.model import Packages, version_key
from ....system.packages.probe import probe_packages
from ....system.packages.repository import Repository
from ....system.packages.source_files import (
    ExistingRepository,
    find_existing,
    find_turned_off,
    is_key_in_use,
    removable_files,
)
from ....system.packages.sources import Request, SourceState, existing_files, indexed_offers, probe_source
from .install import REFRESH, is_mirrored, names_to_query
from .plan import OTHER_RUNTIME_PROGRAMS, PACKAGE_NAMES
from .repository import (
    OLDEST_MINOR,
    PACKAGES_GROUP,
    REPOSITORY_ID,
    TOOLS,
    WITHOUT_CONNTRACK,
    default_repository,
    default_source_minor,
    has_repository,
    managed_source,
    package_of,
    vendor_repository,
)
from .state import (
    CONTAINERD_PACKAGES,
    DEFAULT_SOURCE,
    HELD_FILE,
    KEY,
    KUBE_PACKAGES,
    REPO,
    SOURCE,
    UNFINISHED,
    Software,
    minor_of,
)
from .versions import effective_settings

VERSION_COMMANDS = {
    "kubeadm": ("kubeadm", "version", "-o", "short"),
    "kubectl": ("kubectl", "version", "--client", "-o", "yaml"),
    "kubelet": ("kubelet", "--version"),
}


def probe_software(host: Host, settings: Settings | None, history: History, is_member: bool = False) -> Software:
    """Probe the packages; `settings` is None for a removal. Download the key if the repository must be set up."""
    distro = distribution(host)
    inventory = probe_packages(host, PACKAGE_NAMES, UNIT) if distro.is_known else Packages("", distro)
    observed = Software(
        packages=inventory,
        files=existing_files(host, SOURCE, KEY, REPO),
        held=_read_held(host),
        is_member=is_member,
    )
    if settings is None:
        files = {**existing_files(host, DEFAULT_SOURCE.key_path("dnf")), **observed.files}
        return observed._replace(files=removable_files(host, DEFAULT_SOURCE, inventory.manager, files))
    observed = observed._replace(
        programs=_unpackaged_programs(host, inventory), runtimes=_unpackaged_runtimes(host, inventory)
    )
    settings = effective_settings(settings, observed)
    if observed.missing or UNFINISHED in history.follow_ups:
        observed = observed._replace(tools=_missing_tools(host, settings, observed))
    if not has_repository(distro):
        return observed
    if settings.repository is None and _is_default_turned_off(host, settings, observed):
        settings = settings._replace(repository=Repository())  # the same address, which is then not added
    if settings.repository is None and observed.missing:
        return _with_default_repository(host, settings, observed, history)
    if settings.repository is None and _must_move_source(settings, observed, history):
        return _with_default_repository(host, settings, observed._replace(moves_source=True), history)
    if settings.repository is None and (duplicate := _find_duplicate(host, observed)):
        return observed._replace(moves_source=True, elsewhere=duplicate)
    return observed._replace(configured=_probe_configured(host, settings, observed, history))


def _is_default_turned_off(host: Host, settings: Settings, observed: Software) -> bool:
    """Return whether the site has turned off the default source that this host needs or has."""
    packages = observed.packages
    if not (settings.minor and (observed.missing or DEFAULT_SOURCE.path(packages.manager) in observed.files)):
        return False
    repository = default_repository(settings.minor, packages.distribution)
    return bool(find_turned_off(host, DEFAULT_SOURCE, repository, packages))


def _find_duplicate(host: Host, observed: Software) -> ExistingRepository | None:
    """Return the site's definition of the default apt source, which conflicts with the file of release 1.3.0."""
    file = observed.files.get(SOURCE)
    minor = default_source_minor(file.text) if file else ""
    if not minor:
        return None
    repository = default_repository(minor, observed.packages.distribution)
    return find_existing(host, DEFAULT_SOURCE, repository, observed.packages)


def _must_move_source(settings: Settings, observed: Software, history: History) -> bool:
    """Return whether a member's default source is behind. One that the site has moved ahead is left alone."""
    file = observed.files.get(DEFAULT_SOURCE.path(observed.packages.manager))
    minor = default_source_minor(file.text) if file else ""
    if not (observed.is_member and settings.minor and minor):
        return False
    if minor == settings.minor:
        return REFRESH in history.follow_ups
    return version_key(minor) < version_key(settings.minor)


def _read_held(host: Host) -> tuple[str, ...]:
    return HELD_FILE.read(host) or ()


def _unpackaged_programs(host: Host, inventory: Packages) -> dict[str, str]:
    """Return the versions of the Kubernetes programs that are installed without a package."""
    paths = {name: host.which(name) for name in KUBE_PACKAGES if name not in inventory.installed}
    return {name: _program_version(host, name) for name, path in paths.items() if path}


def _unpackaged_runtimes(host: Host, inventory: Packages) -> tuple[str, ...]:
    """Find container runtimes by their programs, unless a containerd package is installed."""
    if any(name in inventory.installed for name in CONTAINERD_PACKAGES):
        return ()
    return tuple(name for name in ("containerd", *OTHER_RUNTIME_PROGRAMS) if host.which(name))


def _program_version(host: Host, name: str) -> str:
    """Return the version that the program prints, or "" if it fails."""
    answer = host.ask(VERSION_COMMANDS[name])
    return version_in(answer.out) if answer.rc == 0 else ""


def _missing_tools(host: Host, settings: Settings, observed: Software) -> tuple[str, ...]:
    """Return the packages of the programs that kubeadm needs and the host lacks."""
    minor = settings.minor or minor_of(observed.kubeadm)
    missing = []
    for program in TOOLS:
        if program == "conntrack" and minor and int(minor.split(".")[1]) >= WITHOUT_CONNTRACK:
            continue
        name = package_of(program, observed.packages.distribution)
        if name not in observed.packages.installed and not host.which(program):
            missing.append(name)
    return tuple(missing)


def _with_default_repository(host: Host, settings: Settings, observed: Software, history: History) -> Software:
    """Add the source of the missing packages: an existing definition, a mirror, or the repository and its apt key."""
    packages = observed.packages
    source = managed_source(settings.minor)
    if not settings.minor or int(settings.minor.split(".")[1]) < OLDEST_MINOR:
        return observed
    repository = default_repository(settings.minor, packages.distribution)
    observed = observed._replace(elsewhere=find_existing(host, source, repository, packages))
    if observed.elsewhere is None and source.path(packages.manager) not in observed.files:
        observed = observed._replace(mirrored=_is_mirrored(host, settings, observed))
    if packages.manager != "apt" or observed.elsewhere is not None or observed.mirrored:
        return observed
    already_failed = PACKAGES_GROUP in history.failed  # do not wait for the network twice in one run
    return observed._replace(fetched=deferred(_fetch_key, host, repository.key, already_failed))


def _probe_configured(host: Host, settings: Settings, observed: Software, history: History) -> SourceState:
    """Probe the source of the `repository` setting. It is added only if packages are missing."""
    minor = settings.minor or minor_of(observed.kubeadm)
    request = None
    if settings.repository is not None:
        request = Request(
            settings.repository,
            partial(vendor_repository, minor),
            lambda _packages: not observed.missing or _is_mirrored(host, settings, observed),
            installs=bool(observed.missing),
        )
    configured = probe_source(host, managed_source(minor), request, history)
    if request is None and not configured.files:
        return configured._replace(renewal=_probe_default_key(host, observed, minor))
    return configured


def _probe_default_key(host: Host, observed: Software, minor: str) -> Renewal:
    """Only apt has a file. dnf needs its key just for excluded packages, so an installation or a patch renews it."""
    if SOURCE in observed.files:
        minor = default_source_minor(observed.files[SOURCE].text)
    if not (minor and KEY in observed.files and is_key_in_use(host, DEFAULT_SOURCE, "apt")):
        return Renewal()
    repository = default_repository(minor, observed.packages.distribution)
    return probe_renewal(host, managed_source(minor), "apt", repository, installed_keys(observed.files[KEY].text))


def _is_mirrored(host: Host, settings: Settings, observed: Software) -> bool:
    """Return whether the host's own sources offer the missing packages. The planner makes the same query."""
    offered = indexed_offers(host, observed.packages.manager, names_to_query(observed), False, REPOSITORY_ID)
    return is_mirrored(settings, observed, offered)


def _fetch_key(host: Host, url: str, already_failed: bool) -> str:
    """Download the key. Raises StepFailed if that fails, or if the packages have already failed in this pass."""
    if already_failed:
        raise StepFailed(
            f"{UNIT}: Skipped downloading {url} because a package step has already failed in this pass. Run again."
        )
    fix = (
        "Check that kubernetesVersion is a released minor version. Alternatively, add a package source that provides "
        "kubeadm, kubectl and kubelet."
    )
    return download_key(host, UNIT, url, fix)
