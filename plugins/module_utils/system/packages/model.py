# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Package records, the backend interface, the dpkg and rpm queries, and version comparison."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from ...engine.plan import History
from ...errors import StepFailed
from ...formats.text import join_words
from ..distribution import Distribution

DPKG_JOURNAL = "/var/lib/dpkg/updates"  # unmerged updates of a running or interrupted dpkg
DPKG_FORMAT = "${db:Status-Abbrev}|${Package}|${Version}\\n"
DPKG_INSTALLED_STATES = "iUFWt"  # i: configured; U: unpacked; F: half configured; W, t: triggers pending
DPKG_BROKEN_STATES = "UFW"

RPM_FORMAT = "%{NAME}|%{EPOCHNUM}:%{VERSION}-%{RELEASE}\\n"


class Package(NamedTuple):
    """An installed package. `version` is in the manager's format: "580.95.05-0ubuntu0.24.04.1", "3:580.95.05-1.el9".

    `held` means that it is locked. `whole` is false if an interrupted dpkg left it half configured.
    """

    name: str
    version: str
    held: bool = False
    whole: bool = True


class Lock(NamedTuple):
    """A lock on one package. `version` is "" on apt and zypper, which lock whatever is installed."""

    name: str
    version: str = ""


class Offer(NamedTuple):
    """A package that the index offers."""

    name: str
    version: str


class Wanted(NamedTuple):
    """A package to install, at an exact version in the manager's format, or at any version ("")."""

    name: str
    version: str = ""


class Order(NamedTuple):
    """One transaction, as it is asked of the package manager."""

    wanted: tuple[Wanted, ...]
    to_remove: tuple[str, ...] = ()
    swaps: bool = False  # dnf replaces the one package in `to_remove` with the one that is wanted
    lift: str = ""  # a repository whose excludes dnf ignores
    unlocks: bool = False  # earlier steps will lift locks
    any_stream: bool = False  # earlier steps will enable a module stream
    preferences: str = ""  # earlier steps will give apt this pin


class Transaction(NamedTuple):
    """What the resolver would do for an installation, or the `problem` that prevents it.

    The packages have their new versions. `obsoleted` ones go because others replace them, and `removed` ones because
    they are in the way. `dependencies` must be named in the command at these exact versions.
    """

    installed: tuple[Package, ...] = ()
    upgraded: tuple[Package, ...] = ()
    downgraded: tuple[Package, ...] = ()
    removed: tuple[str, ...] = ()
    obsoleted: tuple[str, ...] = ()
    problem: str = ""
    dependencies: tuple[Wanted, ...] = ()
    removed_builds: tuple[Package, ...] = ()  # on rpm systems, where other versions may stay
    incoming_i686: tuple[Package, ...] = ()  # those of dnf's incoming packages that are 32-bit
    order: tuple[str, ...] = ()  # apt: the names, as dpkg unpacks or removes them
    growth: int | None = None  # zypper: the change of the installed size, in bytes
    download_size: int = 0  # zypper

    @property
    def incoming(self) -> tuple[Package, ...]:
        return (*self.installed, *self.upgraded, *self.downgraded)

    @property
    def incoming_builds(self) -> tuple[Wanted, ...]:
        return tuple(Wanted(package.name, package.version) for package in self.incoming)

    @property
    def outgoing(self) -> tuple[str, ...]:
        """The names of which no version stays."""
        stays = {package.name for package in self.incoming}
        return tuple(name for name in dict.fromkeys((*self.removed, *self.obsoleted)) if name not in stays)

    @property
    def names(self) -> set[str]:
        return {*dict(self.incoming_builds), *self.outgoing}


def combined(first: Transaction, second: Transaction) -> Transaction:
    """Return the effects of two transactions that were resolved apart."""
    totals = ("growth", "download_size")
    fields = {name: getattr(first, name) + getattr(second, name) for name in Transaction._fields if name not in totals}
    fields["removed_builds"] = tuple(dict.fromkeys(fields["removed_builds"]))
    if first.growth is None or set(first.incoming) <= set(second.incoming):
        return Transaction(**fields, growth=second.growth, download_size=second.download_size)
    growth = first.growth + (second.growth or 0)
    return Transaction(**fields, growth=growth, download_size=first.download_size + second.download_size)


class Packages(NamedTuple):
    """The observed state of a unit's packages. `manager` is "apt", "dnf", "dnf5" or "zypper".

    `names` has the queried names or globs, such as "nvidia-*", and `installed` the matches by name. `journal` lists
    the files that an interrupted dpkg left. `locks` is the text of the dnf or zypper lock file. `lock_record` has
    the locks that each unit set, and `unit` is the probing unit; a unit that lifts no locks has neither.
    `configuration` is the text of zypp.conf. `has_downloads` means that a live rollout has downloaded its packages.
    """

    manager: str
    distribution: Distribution
    names: tuple[str, ...] = ()
    installed: Mapping[str, Package] = {}
    journal: tuple[str, ...] = ()
    locks: str = ""
    unit: str = ""
    lock_record: Mapping[str, tuple[Lock, ...]] | None = None
    configuration: str = ""
    has_downloads: bool = False

    def version(self, name: str) -> str:
        """Return the package's version, or "" if it is not installed."""
        return self.installed[name].version if name in self.installed else ""

    def is_held_by_site(self, package: Package) -> bool:
        """Return whether the package has a lock that bcd has not recorded as its own."""
        recorded = (lock.name for locks in (self.lock_record or {}).values() for lock in locks)
        return package.held and package.name not in recorded


class InstallOutcome(NamedTuple):
    """The outcome of planning an installation. Both flags are false if the packages are already installed.

    `stuck` means that they cannot be installed, and the plan has a step that says why.
    """

    planned: bool = False
    stuck: bool = False


class Backend(NamedTuple):
    """The command lines and parsers of one package manager. All functions are pure.

    `question` builds the query for installed packages; `parse` and `render` read and write its output. `offers`
    builds the index query, `read_offers` parses its output, and `nothing` has its exit statuses that are not
    failures.

    `resolve` asks the resolver what an order would do, and `command` runs the order. `download` only fetches its
    resolved packages, for which no lock, stream or pin has to move first.

    `lock_file` stores the locks, or is "" if the package query reports them. `locked` tests its text for a package;
    `lock` and `unlock` return the edited text. `read_locks` returns the locks of the form that `hold` sets, and
    `unlock` removes no others.
    """

    question: Callable[[tuple[str, ...]], tuple[str, ...]]
    parse: Callable[[str], list[Package]]
    render: Callable[[Iterable[Package]], str]
    refresh: tuple[str, ...]
    offers: Callable[[tuple[str, ...]], tuple[str, ...]]
    read_offers: Callable[[str], list[Offer]]
    install: Callable[[tuple[Wanted, ...], tuple[str, ...]], tuple[str, ...]]
    resolve: Callable[[Packages, Order, History], Transaction]
    command: Callable[[Packages, Order], tuple[str, ...]]
    download: Callable[[Packages, Order, Transaction], tuple[str, ...]]
    download_installed: Callable[[tuple[Wanted, ...]], tuple[str, ...]]
    hold: Callable[[tuple[Package, ...]], tuple[str, ...]]
    unhold: Callable[[tuple[str, ...]], tuple[str, ...]]
    remove: Callable[[Iterable[str]], tuple[str, ...]]  # only for advice, like `mark_manual`
    mark_manual: tuple[str, ...] = ()  # keeps the packages after it from going as unused dependencies
    installed_ok: tuple[int, ...] = (0,)
    every: tuple[str, ...] = ()  # options that make `offers` include disabled module streams
    nothing: tuple[int, ...] = (0,)
    offered_as: Callable[[str], str] = lambda name: name.partition(":")[0]  # the index's name of "libcuda1:i686"
    refresh_one: Callable[[str], tuple[str, ...]] = lambda where: ()  # fails if the repository is unavailable
    lift: Callable[[str], tuple[str, ...]] = lambda repository: ()  # options to ignore its excludes
    swaps_renames: bool = False  # a renamed package needs a transaction of its own
    configurations: tuple[str, ...] = ()  # the first of these files is read into `Packages.configuration`
    lock_file: str = ""
    locks_name_version: bool = False
    locks_admit_versions: bool = False  # a pattern such as *nvidia*580* allows every version that it matches
    overridden_locks: Callable[[History], set[str]] = lambda history: set()  # the locked names that `resolve` ignores
    locked: Callable[[str, Package], bool] = lambda text, package: package.held
    lock_entries: Callable[[str, Package], list[str]] = lambda text, package: [package.name]  # as `unhold` takes them
    lock: Callable[[str, tuple[Package, ...]], str] = lambda text, packages: text
    unlock: Callable[[str, tuple[Lock, ...]], str] = lambda text, locks: text
    read_locks: Callable[[str], list[Lock]] = lambda text: []
    locker: str = ""  # the package that locking requires
    keep_downloads: tuple[str, ...] = ()  # options to keep and use a rollout's downloads, and the index as it is
    download_unlocked: tuple[str, ...] = ()  # options with which such a download waits for no other installer
    discard_downloads: tuple[str, ...] = ()  # the command that empties the folder which `keep_downloads` names


def newest(packages: Iterable[Package]) -> dict[str, Package]:
    """Index packages by name, keeping the newest of several installed versions (as of a kernel)."""
    by_name: dict[str, Package] = {}
    for package in packages:
        known = by_name.setdefault(package.name, package)
        if known.version != package.version:
            by_name[package.name] = max(known, package, key=lambda candidate: version_key(candidate.version))
    return by_name


def dpkg_query(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the query for the packages' versions and states. It exits with 1 if dpkg does not know a name."""
    return ("dpkg-query", "-W", "-f", DPKG_FORMAT, *names)


def parse_dpkg(text: str) -> list[Package]:
    """Return the installed packages from rows like `hi |name|version`: selection (h: hold), state and error flag."""
    packages = []
    for line in text.splitlines():
        row = re.fullmatch(r"([uihrp?])([ncHUFWti])([ R]?)\|([^|\s]+)\|(\S*)", line)
        if not row:
            raise StepFailed(f"Cannot parse this line from dpkg-query: {line!r}.", retryable=False)
        want, state, _error, name, version = row.groups()
        if state in DPKG_INSTALLED_STATES:
            packages.append(Package(name, version, held=want == "h", whole=state not in DPKG_BROKEN_STATES))
    return packages


def rpm_query(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the query for the packages' versions. With -qa, rpm prints nothing for an unknown name."""
    return ("rpm", "-qa", "--qf", RPM_FORMAT, *names)


def parse_rpm(text: str) -> list[Package]:
    """Parse rows of `name|epoch:version-release`."""
    packages = []
    for line in text.splitlines():
        row = re.fullmatch(r"([^|\s]+)\|(\d+:[^|\s]+)", line)
        if not row:
            raise StepFailed(f"Cannot parse this line from rpm: {line!r}.", retryable=False)
        packages.append(Package(row.group(1), without_zero_epoch(row.group(2))))
    return packages


def is_driver_version(version: str) -> bool:
    """Whether a package's version is that of an NVIDIA driver, unlike the toolkit's 1.17.8 or a kernel's 6.8.0."""
    return re.fullmatch(r"\d{3}(\.\d+)+", upstream(version)) is not None


def upstream(version: str) -> str:
    """Return the upstream version, without epoch and revision.

    Both "3:580.95.05-1.el9" and "580.95.05_k6.4.0_1-lp156" give "580.95.05".
    """
    return re.split(r"[-_~+]", version.rpartition(":")[2], maxsplit=1)[0]


def without_zero_epoch(version: str) -> str:
    return version.removeprefix("0:")


def version_key(version: str) -> tuple[Any, ...]:
    """Return a sort key for one package's versions: the epoch first, then the parts, with digits compared as
    numbers.
    """
    epoch, _colon, rest = version.rpartition(":")
    words = re.findall(r"\d+|[A-Za-z]+|~", rest)
    places = []
    for word in words:
        if word == "~":
            places.append((-1, 0, ""))
        elif word.isdigit():
            places.append((1, int(word), ""))
        else:
            places.append((0, 0, word))
    return (int(epoch or 0), [*places, (-1, 1, "")])  # the end sorts after "~" and before all else


def name_equals_version(wanted: Wanted) -> str:
    """Return a package as apt and zypper take it: `name=version`, or the bare name for any version."""
    if wanted.version:
        return f"{wanted.name}={wanted.version}"
    return wanted.name


def describe_packages(wanted: Iterable[Wanted]) -> str:
    """Format packages for a message: "nvidia-open 580.95.05-1 and dkms"."""
    return join_words(f"{name} {version}".strip() for name, version in wanted)
