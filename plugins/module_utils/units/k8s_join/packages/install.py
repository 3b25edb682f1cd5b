# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install a worker's missing packages: set up the repository, refresh its index, choose one version and hold it."""

from __future__ import annotations

import re
from typing import NamedTuple

from ....engine.plan import History, PlanBuilder, follow_up
from ....engine.step import Effect, command_line, run, unknown_step
from ....engine.unit_names import K8S_JOIN as UNIT
from ....errors import Refused
from ....system.kubernetes.model import Settings
from ....system.packages.backends import backend_for
from ....system.packages.index import REFRESHED, Source, not_offered, offers, refresh
from ....system.packages.install import InstallRequest, install_packages
from ....system.packages.model import InstallOutcome, Offer, Wanted, parse_rpm, rpm_query, upstream, version_key
from ....system.packages.sources import (
    SIGNATURE,
    SourceState,
    index_source,
    plan_files,
    plan_source,
    refresh_output,
    remove_files,
)
from .repository import FINGERPRINT, REPOSITORY_ID, default_repository, managed_source
from .state import DEFAULT_SOURCE, HELD_FILE, KEY, KUBE_PACKAGES, UNFINISHED, Software, minor_of

KEY_ID = FINGERPRINT[-8:].lower()  # the suffix of the repository key's version in rpm's database
INSTALLED = "the Kubernetes packages are installed"  # the event after which their files are known
REFRESH = DEFAULT_SOURCE.follow_up
PROGRAMS = (*KUBE_PACKAGES, "crictl")
KUBE_PATHS = (
    *(f"/usr/bin/{name}" for name in PROGRAMS),
    "/usr/lib/systemd/system/kubelet.service",
    "/usr/lib/systemd/system/kubelet.service.d",
    "/lib/systemd/system/kubelet.service",
    "/etc/default/kubelet",
    "/etc/sysconfig/kubelet",
    "/opt/cni",
)
RUNTIME_INSTALLED = "containerd is installed"
RUNTIME_PATHS = (
    "/usr/bin/containerd",
    "/usr/lib/systemd/system/containerd.service",
    "/lib/systemd/system/containerd.service",
    "/etc/containerd",
    "/run/containerd",
)
EXPIRED = re.compile(r"EXPKEYSIG|KEYEXPIRED|expired", re.IGNORECASE)


class Choice(NamedTuple):
    """The packages to install, or the problem that prevents it. `final` means that retrying will not help."""

    wanted: tuple[Wanted, ...] = ()
    problem: str = ""
    final: bool = False


def install_missing(builder: PlanBuilder, settings: Settings, observed: Software, history: History) -> InstallOutcome:
    """Install missing or half-installed packages. Raises Refused for an invalid key or repository signature."""
    if settings.repository is None and REFRESH in history.failed_attempts:
        _report_refresh_failure(builder, settings, observed, history.tried.get(REFRESH, ""))
        return InstallOutcome(stuck=True)
    if not observed.lacks:  # have dpkg finish the half-installed packages
        request = InstallRequest(tuple(map(Wanted, observed.broken)), barrier=True)
        return install_packages(builder, observed.packages, history, request)
    changed = False
    to_refresh = None
    if settings.repository is not None or observed.configured.turned_off:
        source = plan_source(builder, observed.configured, history, _install_effects(observed))
        if source.planned:
            builder.add(unknown_step(f"Install {', '.join(observed.lacks)}", REFRESHED))
        if source.planned or source.stuck:
            return source
    elif observed.missing:
        changed = _plan_repository(builder, settings, observed)
        to_refresh = _source_to_refresh(settings, observed)
    refreshed = refresh(builder, observed.packages, history, to_refresh, changed, effects=_install_effects(observed))
    existing = observed.elsewhere or observed.configured.existing
    lift = existing.name if existing else REPOSITORY_ID
    names = names_to_query(observed)
    # Do not query an index built from outdated sources: apt fails if two files define the same repository.
    offered: tuple[Offer, ...] = ()
    if names and not changed:
        offered = offers(observed.packages, history, names, every=False, lift=lift)
    choice = choose(settings, observed, offered)
    if choice.problem:
        not_offered(
            builder, f"Install {', '.join(observed.lacks)}", choice.problem, refreshed, retryable=not choice.final
        )
        return InstallOutcome(planned=True) if refreshed else InstallOutcome(stuck=True)
    if _uses_vendor_rpm_key(observed, is_default_source=to_refresh is not None and existing is None):
        _remove_rpm_key(builder, observed, history)
    return _install(builder, observed, history, choice.wanted, lift)


def move_source(builder: PlanBuilder, settings: Settings, observed: Software, history: History) -> None:
    """Point the default source at a newer minor release. Raises Refused for an invalid key or signature."""
    if observed.elsewhere is not None:  # its definition may name bcd's key
        remove_files(builder, {path: file for path, file in observed.files.items() if path != KEY})
    elif REFRESH in history.failed_attempts:
        _report_refresh_failure(builder, settings, observed, history.tried.get(REFRESH, ""))
    else:
        changed = _plan_repository(builder, settings, observed)
        refresh(builder, observed.packages, history, _source_to_refresh(settings, observed), changed)


def _uses_vendor_rpm_key(observed: Software, is_default_source: bool) -> bool:
    """Return whether rpm will check the missing Kubernetes packages against upstream's key."""
    if not observed.missing or observed.packages.manager == "apt":
        return False
    if pinned := observed.configured.repository:
        return pinned.fingerprint == FINGERPRINT
    return is_default_source


def names_to_query(observed: Software) -> tuple[str, ...]:
    """Return the packages to look up in the index."""
    if observed.has_containerd:
        return observed.missing
    return (*observed.missing, "containerd", "containerd.io")


def is_mirrored(settings: Settings, observed: Software, offered: tuple[Offer, ...]) -> bool:
    """Return whether the offers include all missing Kubernetes packages."""
    return bool(observed.missing) and not _choose_kube_packages(settings, observed, offered).problem


def _install_effects(observed: Software) -> tuple[Effect, ...]:
    """Return the programs and paths that are unknown until the missing packages are installed."""
    effects: list[Effect] = []
    if observed.missing:
        effects += [Effect("program", name, INSTALLED) for name in PROGRAMS if name not in observed.versions]
        effects += [Effect("appears", path, INSTALLED) for path in KUBE_PATHS]
    if not observed.has_containerd:
        effects += [Effect("program", name, RUNTIME_INSTALLED) for name in ("containerd", "ctr")]
        effects += [Effect("appears", path, RUNTIME_INSTALLED) for path in RUNTIME_PATHS]
    return tuple(effects)


def _install(
    builder: PlanBuilder, observed: Software, history: History, wanted: tuple[Wanted, ...], lift: str
) -> InstallOutcome:
    """Install in one transaction. apt holds are recorded first; with dnf the repository's excludes act as holds."""
    by_apt = observed.packages.manager == "apt"
    pinned = tuple(package.name for package in wanted if package.version)
    held = tuple(sorted({*observed.held, *pinned}))
    schedules = [UNFINISHED]
    if by_apt:
        schedules += [follow_up("hold", name) for name in pinned]
    request = InstallRequest(
        wanted,
        hold=by_apt,
        effects=_install_effects(observed),
        schedules=tuple(schedules),
        completes=(UNFINISHED,),
        barrier=True,
        lift=lift,
    )
    install_builder = PlanBuilder()
    work = install_packages(install_builder, observed.packages, history, request)
    if by_apt and held != observed.held and work.planned:
        builder.add(HELD_FILE.write_step(held))
    builder.add(*install_builder.plan().steps)
    return work


def _plan_repository(builder: PlanBuilder, settings: Settings, observed: Software) -> bool:
    """Plan the repository files, unless another source offers the packages. Return whether they change.

    The key changes whenever upstream extends its expiry, so the installed copy is compared with a fresh download.
    """
    if observed.elsewhere is not None:
        builder.note(
            f"{UNIT}: Using the existing definition of the {settings.minor} repository in {observed.elsewhere.path}."
        )
        return remove_files(builder, {path: file for path, file in observed.files.items() if path != KEY}, (REFRESH,))
    if observed.mirrored:
        return False
    source = SourceState(managed_source(settings.minor), observed.files, observed.packages, key=observed.fetched)
    return plan_files(builder, source, default_repository(settings.minor, observed.packages.distribution))


def _remove_rpm_key(builder: PlanBuilder, observed: Software, history: History) -> None:
    """Remove the key from rpm so that dnf fetches it again, in case upstream has extended its expiry.

    Before version 6, rpm does not update a key that it has, and dnf does not fetch it. A later rpm may store keys
    elsewhere and fail to remove this one, but it accepts the newer key by itself.
    """
    known = parse_rpm(history.ask(rpm_query(("gpg-pubkey",))).out)
    stale = [key for key in known if key.version.partition("-")[0].endswith(KEY_ID)]
    if stale:
        names = tuple(f"{key.name}-{key.version}" for key in stale)
        rest = backend_for(observed.packages.manager).render(key for key in known if key not in stale)
        effects = (Effect("answers", command_line(rpm_query(("gpg-pubkey",))), rest),)
        action = f"Remove {', '.join(names)} from rpm so that dnf fetches the current key"
        builder.add(run(("rpm", "-e", *names), action, ok=(0, 1), effects=effects))


def _source_to_refresh(settings: Settings, observed: Software) -> Source | None:
    """Return the source to refresh on its own, or None if the packages come from the host's own sources."""
    if observed.mirrored:
        return None
    words = observed.elsewhere.path if observed.elsewhere else f"the Kubernetes {settings.minor} repository"
    return index_source(DEFAULT_SOURCE, observed.packages.manager, observed.elsewhere, words)


def _report_refresh_failure(builder: PlanBuilder, settings: Settings, observed: Software, error: str) -> None:
    """Report why the repository's index could not be read. A signature problem is not retryable."""
    where = default_repository(settings.minor, observed.packages.distribution).url
    detail = refresh_output(error)
    if not SIGNATURE.search(error):
        builder.wait("NotReady", f"{UNIT}: Cannot read {where} ({detail}). Check that this host can reach it.")
        return
    expired = EXPIRED.search(error) is not None
    why = "its key has expired" if expired else "its signature is invalid"
    fix = "" if expired else ", or run again after upstream has re-signed it"
    if expired and observed.elsewhere is None:
        fix = ", or define the repository in your own source file with the newest minor version's key, which is valid"
    if observed.elsewhere is not None:
        fix = f", or fix its definition in {observed.elsewhere.path}"
    raise Refused(
        f"{UNIT}: This host does not trust {where}: {why} ({detail}). Set kubernetesVersion to a newer minor "
        f"version that the cluster accepts{fix}. bcd never installs unsigned packages."
    )


def choose(settings: Settings, observed: Software, offered: tuple[Offer, ...]) -> Choice:
    """Choose the missing Kubernetes packages at the version of the installed ones, and containerd if it is missing."""
    kube = _choose_kube_packages(settings, observed, offered) if observed.missing else Choice()
    tools = tuple(Wanted(name) for name in observed.tools)
    if kube.problem or observed.has_containerd:
        return kube._replace(wanted=(*kube.wanted, *tools))
    offered_names = {offer.name for offer in offered}
    name = next((name for name in ("containerd", "containerd.io") if name in offered_names), "")
    if name:
        return Choice((*kube.wanted, Wanted(name), *tools))
    docker = ""
    if observed.packages.manager != "apt":
        docker = " (https://download.docker.com/linux has it as containerd.io)"
    return Choice(
        problem=f"{UNIT}: No package source on this host ({observed.packages.distribution.words}) provides containerd. "
        f"Add one that does{docker}, or install containerd manually.",
        final=True,
    )


def _newest_builds(names: tuple[str, ...], minor: str, offered: tuple[Offer, ...]) -> dict[str, dict[str, str]]:
    """Return the newest build of each release of a minor version, by package name and then by upstream version."""
    builds: dict[str, dict[str, str]] = {name: {} for name in names}
    for offer in offered:
        version = upstream(offer.version)
        if offer.name in builds and minor_of(version) == minor and "~" not in offer.version:
            known = builds[offer.name].get(version, "")
            if not known or version_key(known) < version_key(offer.version):
                builds[offer.name][version] = offer.version
    return builds


def _choose_kube_packages(settings: Settings, observed: Software, offered: tuple[Offer, ...]) -> Choice:
    builds = _newest_builds(observed.missing, settings.minor, offered)
    common = sorted(set.intersection(*(set(versions) for versions in builds.values())), key=version_key)
    installed = sorted({version for version in observed.versions.values() if version}, key=version_key)
    if installed:
        version = installed[-1]
    elif settings.version:
        version = settings.version
    elif common:
        version = common[-1]
    else:
        version = settings.minor
    if version in common:
        return Choice(tuple(Wanted(name, builds[name][version]) for name in observed.missing))
    available = f"No {settings.minor} version is available"
    if common:
        available = f"Available versions: {', '.join(common[-4:])}"
    installed_versions = ", ".join(f"{name} {release}" for name, release in sorted(observed.versions.items()))
    to_match = f" to match {installed_versions}" if installed else ""
    return Choice(
        problem=f"{UNIT}: No package source on this host ({observed.packages.distribution.words}) provides "
        f"{', '.join(observed.missing)} {version}{to_match}. {available}. Set kubernetesVersion to an available "
        "version, or fix the package sources."
    )
