# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add, update and remove the package source that a unit's `repository` setting names.

A source is added only if the host's own sources, once refreshed, do not offer the unit's packages. From then on its
files follow the setting. Its key is written only if it has the pinned fingerprint, and without any other key.
A repository that the site has defined and turned off is never added, because the site's upgrades would then use it.
bcd's own file stays off too, until the repository's address changes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NamedTuple

from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.predicted_host import deferred, is_known
from ...engine.step import Effect, run, unknown_step
from ...engine.unit_names import NVIDIA_DRIVER
from ...errors import Refused
from ...formats.openpgp import BEGIN
from ..distribution import Distribution, distribution
from .backends import backend_for
from .downloads import Downloads, live_downloads
from .index import REFRESHED, Source, is_fresh, is_stale, offers_query, refresh
from .keys import Renewal, download_key, installed_keys, probe_renewal
from .model import InstallOutcome, Offer, Packages
from .probe import detect_manager
from .repository import Repository, keys_in, pinned_key
from .source_files import (
    PINNED,
    ExistingRepository,
    ManagedSource,
    find_existing,
    find_turned_off,
    removable_files,
    render_source,
)
from .transitional import without_transitional

MANAGERS = ("apt", "dnf", "zypper")  # dnf5 has the files of dnf
# Signature errors from gpgv, as apt and dnf print them, from zypper, and from sqv, which apt uses since Debian 13.
SIGNATURE = re.compile(
    r"EXPKEYSIG|KEYEXPIRED|NO_PUBKEY|BADSIG|REVKEYSIG|is not signed|signatures? (?:were|was) invalid|"
    r"[Ss]ignature verification|GPG|/sqv|not considered secure|Policy rejected|InRelease is not valid",
)


class Request(NamedTuple):
    """What a unit needs of its source.

    `vendor` returns the vendor's repository, with empty values for what is not known. `is_offered` tests the host's
    index. `installs` means that packages are about to be installed.
    """

    setting: Repository
    vendor: Callable[[Distribution], Repository]
    is_offered: Callable[[Packages], bool]
    installs: bool


class SourceState(NamedTuple):
    """A unit's source. `files` has its existing managed files by path.

    `repository` is None if the files are not wanted. `key` is the text of its key, which raises on use if the download
    failed. `is_pinned_by_user` means that the fingerprint comes from the setting. `url` is the requested address,
    whoever defines it. `turned_off` is the file that disables the repository, and `blocks_install` means that no other
    source offers the packages to install.
    """

    source: ManagedSource
    files: Mapping[str, File] = {}
    packages: Packages = Packages("", Distribution(""))
    repository: Repository | None = None
    existing: ExistingRepository | None = None
    key: str = ""
    is_pinned_by_user: bool = False
    url: str = ""
    renewal: Renewal = Renewal()
    turned_off: str = ""
    blocks_install: bool = False

    @property
    def is_own_file_off(self) -> bool:
        """Whether the site has turned the repository off in bcd's file, which then stays as it is."""
        return self.turned_off == self.source.path(self.packages.manager)


# -- probing


def probe_source(host: Host, source: ManagedSource, request: Request | None, history: History) -> SourceState:
    """Read the source's files and, if it is requested, find out whether it is needed and get its key."""
    if request is None:
        return SourceState(source, _pinned_files(host, source))
    distro = distribution(host)
    if not distro.is_known or distro.image:  # the unit reports it if it has to install something
        return SourceState(source)
    downloads = live_downloads(host)
    packages = Packages(detect_manager(host, distro), distro, has_downloads=downloads is not None)
    repository = request.setting.completed_by(request.vendor(distro))
    existing = find_existing(host, source, repository, packages) if repository.url else None
    files = existing_files(host, source.path(packages.manager), source.key_path(packages.manager))
    observed = SourceState(source, files, packages, existing=existing, url=repository.url)
    if turned_off := find_turned_off(host, source, repository, packages):
        return observed._replace(
            files=removable_files(host, source, packages.manager, files),
            turned_off=turned_off,
            blocks_install=request.installs and not request.is_offered(packages),
        )
    if existing or (source.path(packages.manager) not in files and request.is_offered(packages)):
        removable = removable_files(host, source, packages.manager, files)
        if removable != files:  # the site's source uses the key
            observed = _with_renewal(host, observed, repository)
        return observed._replace(files=removable)
    key = _recorded_key(downloads, source.unit, repository)
    if not key and source.group not in history.failed:
        observed = _with_renewal(host, observed, repository)
        key = _current_key(host, observed, repository, request.installs)
    return observed._replace(repository=repository, key=key, is_pinned_by_user=bool(request.setting.fingerprint))


def _with_renewal(host: Host, observed: SourceState, repository: Repository) -> SourceState:
    """Add the renewal of the key among the source's `files`."""
    manager = observed.packages.manager
    file = observed.files.get(observed.source.key_path(manager))
    keys = installed_keys(file.text, repository.fingerprint) if file else {}
    return observed._replace(renewal=probe_renewal(host, observed.source, manager, repository, keys))


def existing_files(host: Host, *paths: str) -> dict[str, File]:
    """Return the files that exist, by path."""
    return {path: file for path in paths if (file := host.file(path)) is not None}


def _pinned_files(host: Host, source: ManagedSource) -> Mapping[str, File]:
    """Return the files that an earlier setting left. The source file comes last, since it is what finds the key."""
    for manager in MANAGERS:
        file = host.file(source.path(manager))
        if file is not None and PINNED in file.text:
            files = existing_files(host, source.key_path(manager), source.path(manager))
            return removable_files(host, source, manager, files)
    return {}


def indexed_offers(
    host: Host | History, manager: str, names: tuple[str, ...], every: bool, lift: str = ""
) -> tuple[Offer, ...]:
    """Return the offers in the index as it is, or none if it is unreadable. A planner's `offers` shares the query."""
    answer = host.ask(offers_query(manager, names, every, lift))
    backend = backend_for(manager)
    if answer.rc not in backend.nothing:
        return ()
    return tuple(without_transitional(host.ask, manager, backend.read_offers(answer.out)))


def _recorded_key(downloads: Downloads | None, unit: str, repository: Repository) -> str:
    """Return the repository's key as a rollout downloaded it, or ""."""
    if downloads is None or repository.key.startswith(BEGIN):
        return ""
    for text in downloads.keys:
        with suppress(Refused):
            return pinned_key(unit, text, repository)
    return ""


def _current_key(host: Host, observed: SourceState, repository: Repository, installs: bool) -> str:
    """Return the key's text. An installed key is downloaded again only to install, in case its expiry was extended."""
    if repository.key.startswith(BEGIN) or not (repository.url and repository.key and repository.fingerprint):
        return repository.key
    unit = observed.source.unit
    file = observed.files.get(observed.source.key_path(observed.packages.manager))
    installed = ""
    with suppress(Refused):
        installed = pinned_key(unit, file.text, repository) if file else ""
    if installed and not installs:
        return installed
    fix = "Check repository.key and the proxy, or give the key inline."
    downloaded = deferred(download_key, host, unit, repository.key, fix)
    return installed if installed and not is_known(downloaded) else downloaded


# -- planning


def plan_source(
    builder: PlanBuilder, observed: SourceState, history: History, effects: tuple[Effect, ...] = ()
) -> InstallOutcome:
    """Plan the source in its own step group. Raises Refused for a key or a signature that cannot be trusted.

    If the result is `planned`, plan nothing that queries the index until the next probe. If it is `stuck`, the source
    cannot be used, and the reason is reported. `effects` go to the refresh steps.
    """
    if observed.source.group not in history.failed:
        with builder.group(observed.source.group):
            return _plan_source(builder, observed, history, effects)
    return InstallOutcome(stuck=True)


def _plan_source(
    builder: PlanBuilder, observed: SourceState, history: History, effects: tuple[Effect, ...]
) -> InstallOutcome:
    source = observed.source
    manager = observed.packages.manager
    existing = observed.existing
    if observed.renewal.plan(builder):
        return InstallOutcome(planned=True)
    if observed.turned_off:
        return _plan_without_source(builder, observed, history, effects)
    if observed.repository is None and existing is None:
        return InstallOutcome(planned=remove_files(builder, observed.files))
    words = existing.path if existing else f"the {source.title} repository"
    if source.follow_up in history.failed_attempts:
        _report_refresh_failure(builder, source.unit, words, history.tried.get(source.follow_up, ""))
        return InstallOutcome(stuck=True)
    if observed.repository is None:
        builder.note(f"{source.unit}: Using the existing definition of the repository in {words}, with its own key.")
        changed = remove_files(builder, observed.files, (source.follow_up,))
    elif source.path(manager) in observed.files or is_fresh(observed.packages, history):
        changed = plan_files(builder, observed, _complete(observed, observed.repository))
    else:
        return _refresh_own_sources(builder, observed, observed.repository, history, effects)
    if not changed and source.follow_up not in history.follow_ups:
        return InstallOutcome()
    if manager == "zypper" and existing is None:  # it would import whichever key the server offers, or none
        path = source.key_path(manager)
        builder.add(run(("rpm", "--import", path), f"Import {path} into rpm", retry=True))
    is_indexed = observed.packages.has_downloads and source.unit == NVIDIA_DRIVER
    to_refresh = index_source(source, manager, existing, words)._replace(is_indexed=is_indexed)
    refresh(builder, observed.packages, history, to_refresh, changed, effects)
    return InstallOutcome(planned=True)


def _plan_without_source(
    builder: PlanBuilder, observed: SourceState, history: History, effects: tuple[Effect, ...]
) -> InstallOutcome:
    """Remove bcd's copy of a repository that the site has turned off. Wait if only that could offer the packages."""
    source = observed.source
    cause = f"{source.unit}: {source.describe_off(observed.turned_off)}"
    advise_turning_on(builder, source, observed.turned_off)
    if not observed.blocks_install:
        builder.note(f"{cause}, so the host gets no updates from it.")
    if not observed.is_own_file_off and remove_files(builder, observed.files):
        return InstallOutcome(planned=True)
    if not observed.blocks_install:
        return InstallOutcome()
    if is_stale(observed.packages, history):
        refresh(builder, observed.packages, history, effects=effects)
        return InstallOutcome(planned=True)
    fix = "Turn it on for this run."
    if not observed.is_own_file_off:
        fix += " Or delete that definition, and bcd adds its own, which your upgrades then use too."
    builder.wait_for_site(f"{cause}, and no other source offers the packages.\n{fix}", in_spec="progressing")
    return InstallOutcome(stuck=True)


def advise_turning_on(builder: PlanBuilder, source: ManagedSource, turned_off: str) -> None:
    """If a file turns the source off, have the plan's errors about missing packages name it."""
    if turned_off:
        builder.source_advice = f"{source.describe_off(turned_off)}. If it has the packages, turn it on for one run."


def _refresh_own_sources(
    builder: PlanBuilder, observed: SourceState, repository: Repository, history: History, effects: tuple[Effect, ...]
) -> InstallOutcome:
    """Refresh the index, which may then offer the packages. A wrong fingerprint is refused before even that."""
    if observed.is_pinned_by_user and is_known(observed.key) and observed.key:
        pinned_key(observed.source.unit, observed.key, repository)
    if is_stale(observed.packages, history):
        refresh(builder, observed.packages, history, effects=effects)
        return InstallOutcome(planned=True)
    builder.add(unknown_step(f"Add the {observed.source.title} repository", REFRESHED))
    return InstallOutcome()


def _complete(observed: SourceState, repository: Repository) -> Repository:
    """Return the repository, or raise Refused if the vendor's values for this host are not all known."""
    unit = observed.source.unit
    distro = observed.packages.distribution
    if not repository.url:
        raise Refused(
            f"{unit}: No vendor repository is known for {distro.words} on {distro.arch}. Set repository to a mapping "
            "with url, key and fingerprint."
        )
    missing = [f"repository.{name}" for name in ("key", "fingerprint") if not getattr(repository, name)]
    if missing:
        raise Refused(
            f"{unit}: This release has no fingerprint for the key of {repository.url}. Get the fingerprint from the "
            f"vendor, and set {' and '.join(missing)}."
        )
    return repository


def plan_files(builder: PlanBuilder, observed: SourceState, repository: Repository) -> bool:
    """Plan the key and the source file, and return whether they change. Raises Refused for a wrong key.

    Without a fingerprint, as in the default of k8s-join, apt gets the key as it was downloaded and dnf gets its URL.
    """
    source = observed.source
    manager = observed.packages.manager
    key = ""
    if repository.fingerprint:
        key = pinned_key(source.unit, str(observed.key), repository)
    elif manager == "apt":
        key = str(observed.key)
        keys_in(source.unit, key, repository.key)
    path = source.path(manager)
    key_path = source.key_path(manager)
    schedules = (source.follow_up,)
    why = " (the repository's key has changed)"
    wrote = bool(key) and ensure_file(
        builder, key_path, key, observed.files.get(key_path), schedules=schedules, why=why
    )
    text = render_source(source, repository, manager)
    return ensure_file(builder, path, text, observed.files.get(path), schedules=schedules) or wrote


def remove_files(builder: PlanBuilder, files: Mapping[str, File], schedules: tuple[str, ...] = ()) -> bool:
    """Plan to remove the files, and return whether there are any."""
    for path, file in files.items():
        ensure_absent(builder, path, file, schedules=schedules)
    return bool(files)


def index_source(source: ManagedSource, manager: str, existing: ExistingRepository | None, words: str) -> Source:
    """Return the source as `index.refresh` takes it: the existing definition, or else the managed one."""
    path, name = existing or (source.path(manager), source.id)
    return Source(path if manager == "apt" else name, words, source.follow_up)


def refresh_output(error: str) -> str:
    """Return what the package manager printed, given the error of a failed refresh."""
    return " ".join(re.sub(r".*? exited with \d+: ", "", error, count=1, flags=re.DOTALL).split())


def _report_refresh_failure(builder: PlanBuilder, unit: str, words: str, error: str) -> None:
    if SIGNATURE.search(error):
        raise Refused(
            f"{unit}: Cannot verify the signature of {words} ({refresh_output(error)}). Set repository.key and "
            "repository.fingerprint to the current key that signs it. bcd never installs unsigned packages."
        )
    builder.wait(
        "NotReady", f"{unit}: Cannot read {words} ({refresh_output(error)}). Check its URL, the network and the proxy."
    )
