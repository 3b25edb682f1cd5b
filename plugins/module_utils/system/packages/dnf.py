# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The dnf 4 and dnf 5 backends: command lines, output parsers, versionlock files and module streams."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase
from typing import NamedTuple

from ...engine.observations import Answer, Ask
from ...engine.plan import History
from .model import (
    Backend,
    Lock,
    Offer,
    Order,
    Package,
    Packages,
    Transaction,
    Wanted,
    parse_rpm,
    rpm_query,
    without_zero_epoch,
)

# dnf 4 adds its own newline to each row, so its output has empty lines; dnf 5 does not.
OFFER_FORMAT = "%{name}|%{epoch}:%{version}-%{release}|%{repoid}\n"
VERSIONLOCK_LIST = "/etc/dnf/plugins/versionlock.list"
VERSIONLOCK_TOML = "/etc/dnf/versionlock.toml"
VERSIONLOCK_PLUGIN = "python3-dnf-plugin-versionlock"  # built into dnf 5


# A lock hides every other version from a query.
ALL_VERSIONS = ("--disableplugin=versionlock",)
ALL_VERSIONS5 = ("--setopt=disable_excludes=*",)
EVERY_STREAM = ("--disable-modular-filtering",)
ANY_STREAM = ("--setopt=*.module_hotfixes=1",)  # the same for commands other than repoquery

CACHES = ("/var/cache/dnf", "/var/cache/libdnf5")  # each has <repository>/packages
# Any transaction would delete all downloads, and a newer .repo file would expire the index.
KEEP_DOWNLOADS = ("--setopt=keepcache=True", "--setopt=*.metadata_expire=-1", "--setopt=check_config_file_age=False")
# A row of the transaction's table, which a narrow terminal wraps after the name. dnf 4 has `replacing name.arch`.
ROW = re.compile(r"^ +(replacing +)?(\S+?)(?:\.\w+ +|\s+(\w+)\s+)((?:\d+:)?[^\s-]+-\S+)", re.MULTILINE)
SECTIONS = {
    "Installing": "installed",
    "Upgrading": "upgraded",
    "Reinstalling": "upgraded",
    "Downgrading": "downgraded",
    "Removing unused": "obsoleted",
    "Removing": "removed",
}


class Stream(NamedTuple):
    """A module stream with its marks from `dnf module list`: [d] default, [e] enabled, [x] disabled."""

    name: str
    default: bool = False
    enabled: bool = False
    disabled: bool = False


def with_epoch(version: str) -> str:
    """Return the version with an explicit epoch, 0 by default."""
    return version if ":" in version else f"0:{version}"


def render(packages: Iterable[Package]) -> str:
    """Return rpm's output for a host that has these packages."""
    return "".join(f"{package.name}|{with_epoch(package.version)}\n" for package in packages)


def refresh_one(repository: str) -> tuple[str, ...]:
    """Return the command that refreshes one repository and fails if it is unavailable, whatever the host configures."""
    return (
        "dnf",
        "-y",
        f"--repo={repository}",
        f"--setopt={repository}.skip_if_unavailable=False",
        "makecache",
        "--refresh",
    )


def disable_excludes(repository: str) -> tuple[str, ...]:
    """Return dnf 4's option to ignore a repository's excludes."""
    return (f"--disableexcludes={_without_pattern(repository)}",)


def disable_excludes5(repository: str) -> tuple[str, ...]:
    """Return dnf 5's option to ignore a repository's excludes; it rejects that of dnf 4."""
    return (f"--setopt=disable_excludes={_without_pattern(repository, everything='*')}",)


def _without_pattern(repository: str, everything: str = "all") -> str:
    """These options take no pattern, and an id that has been masked as one contains a password."""
    return everything if "*" in repository else repository


def offers_query(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return dnf 4's query for all versions of the packages in the cached index."""
    return ("dnf", "-q", "-C", *ALL_VERSIONS, "repoquery", "--queryformat", OFFER_FORMAT, *names)


def offers_query5(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return dnf 5's query for all versions of the packages in the cached index."""
    return ("dnf", "-q", "-C", *ALL_VERSIONS5, "repoquery", "--queryformat", OFFER_FORMAT, *names)


def parse_offers(text: str) -> list[Offer]:
    """Parse rows of `name|epoch:version-release|repository`. Plugins print other lines, even with -q."""
    rows = re.findall(r"^([^|\s]+)\|(\d+:[^|\s]+)\|\S*$", text, re.MULTILINE)
    return [Offer(name, without_zero_epoch(version)) for name, version in rows]


def spec(name: str, version: str) -> str:
    """Return `name-epoch:version-release`, or the bare name for any version. The ":i686" of a name goes last."""
    plain, _colon, architecture = name.partition(":")
    if architecture:
        return f"{spec(plain, version)}.{architecture}"
    return f"{name}-{version}" if version else name


def install(wanted: tuple[Wanted, ...], to_remove: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command that installs, upgrades or downgrades packages, without weak dependencies.

    The packages in `to_remove` are not named: they conflict with the new ones, so --allowerasing removes them.
    """
    command = ["dnf", "-y", "--setopt=install_weak_deps=False", "install"]
    if to_remove:
        command.append("--allowerasing")
    return (*command, *(spec(name, version) for name, version in wanted))


def download_installed(packages: tuple[Wanted, ...]) -> tuple[str, ...]:
    """Return the command that only downloads packages that are installed, whichever stream is enabled."""
    specs = (spec(name, version) for name, version in packages)
    return ("dnf", "-y", "--setopt=install_weak_deps=False", *ANY_STREAM, "reinstall", "--downloadonly", *specs)


def swap(wanted: Wanted, to_remove: str) -> tuple[str, ...]:
    """Return the command that replaces a package in one transaction, even if the two declare no conflict."""
    return ("dnf", "-y", "--setopt=install_weak_deps=False", "swap", to_remove, spec(*wanted))


def preview_query(command: tuple[str, ...], *options: str) -> Ask:
    """Return the query that resolves a command from the cached index, prints its table and declines it."""
    arguments = (word for word in command[1:] if word != "-y")
    return Ask(("dnf", "-C", "--assumeno", "--setopt=debuglevel=2", *arguments, *options))


def parse_preview(answer: Answer) -> Transaction:
    """Parse the table of dnf 4 or dnf 5, or its explanation of a failure. Declining a transaction exits with 1."""
    table, summary, _rest = re.sub(r"\x1b(?:\[[\d;]*m|\(B)", "", answer.out).partition("\nTransaction Summary")
    if answer.rc and not summary:
        reason = re.split(r"(?m)^Error: |^Failed to resolve the transaction:", answer.err)[-1].strip()
        return Transaction(problem=reason[:600] or f"dnf exited with {answer.rc}")
    found: dict[str, list[Package]] = {section: [] for section in SECTIONS.values()}
    i686 = []
    for title, rows in re.findall(r"^(\S.*):\n((?: .*\n)*)", table, re.MULTILINE):
        section = next((section for start, section in SECTIONS.items() if title.startswith(start)), "")
        if not section:
            continue
        for replacing, name, architecture, version in ROW.findall(rows):
            package = Package(name, without_zero_epoch(version))
            found["obsoleted" if replacing else section].append(package)
            if architecture == "i686" and not (replacing or title.startswith("Removing")):
                i686.append(package)
    removed, obsoleted = (tuple(package.name for package in found[section]) for section in ("removed", "obsoleted"))
    installed, upgraded, downgraded = (tuple(found[section]) for section in ("installed", "upgraded", "downgraded"))
    transaction = Transaction(installed, upgraded, downgraded, removed, obsoleted)
    return transaction._replace(removed_builds=tuple(found["removed"]), incoming_i686=tuple(i686))


class Dialect(NamedTuple):
    """Runs, resolves and downloads an order with the options in which dnf 4 and dnf 5 differ."""

    disable_excludes: Callable[[str], tuple[str, ...]]
    all_versions: tuple[str, ...]

    def command(self, observed: Packages, order: Order) -> tuple[str, ...]:
        if order.swaps:
            return swap(order.wanted[0], order.to_remove[0])
        program, *arguments = install(order.wanted, order.to_remove)
        if order.lift:
            return (program, *self.disable_excludes(order.lift), *arguments)
        return (program, *arguments)

    def resolve(self, observed: Packages, order: Order, history: History) -> Transaction:
        query = preview_query(self.command(observed, order), *self._anticipating_options(order))
        return parse_preview(history.ask(*query))

    def download(self, observed: Packages, order: Order, found: Transaction) -> tuple[str, ...]:
        command = self.command(observed, order._replace(swaps=False))
        return (*command, "--downloadonly", *self._anticipating_options(order))

    def _anticipating_options(self, order: Order) -> list[str]:
        """Return the options with which dnf resolves the order as if the steps before it had run."""
        options: list[str] = []
        if order.unlocks:
            options += self.all_versions
        if order.any_stream:
            options += ANY_STREAM
        return options


def hold(packages: tuple[Package, ...]) -> tuple[str, ...]:
    """Return the command that locks the packages at their current versions."""
    return ("dnf", "-y", "versionlock", "add", *(spec(package.name, package.version) for package in packages))


def unhold(names: tuple[str, ...]) -> tuple[str, ...]:
    return ("dnf", "-y", "versionlock", "delete", *names)


# -- locks


def is_locked(text: str, package: Package) -> bool:
    return bool(lock_entries(text, package))


def lock_entries(text: str, package: Package) -> list[str]:
    """Return the name and the globs by which versionlock.list locks the package.

    Each line is `name-epoch:version-release.*` or a similar glob. A line that starts with `!` is an exclusion.
    """
    full = f"{package.name}-{with_epoch(package.version)}"
    lines = (line.strip() for line in text.splitlines() if not line.startswith("#"))
    matching = [line for line in lines if line == package.name or fnmatchcase(f"{full}.any", line)]
    return [package.name if _lock_in(line) else line for line in matching]


def lock(text: str, packages: tuple[Package, ...]) -> str:
    """Return versionlock.list with these packages locked."""
    added = "".join(f"{package.name}-{with_epoch(package.version)}.*\n" for package in packages)
    return text + added


def _lock_in(line: str) -> Lock | None:
    match = re.fullmatch(r"([\w.+-]+)-(\d+:[\w.+~^-]+)\.\*", line.strip())
    return Lock(match[1], without_zero_epoch(match[2])) if match else None


def read_locks(text: str) -> list[Lock]:
    """Return the locks on one version of one package."""
    return [lock for lock in map(_lock_in, text.splitlines()) if lock]


def unlock(text: str, locks: tuple[Lock, ...]) -> str:
    """Return the list without these locks."""
    return "".join(f"{line}\n" for line in text.splitlines() if _lock_in(line) not in locks)


_ENTRY = re.compile(r"^\[\[packages\]\]\s*$", re.MULTILINE)


def _entries(text: str) -> list[str]:
    """Split versionlock.toml into its header and its [[packages]] tables."""
    return _ENTRY.split(text)


def _value(table: str, key: str) -> str:
    match = re.search(rf"""^\s*{key}\s*=\s*["']([^"']*)["']""", table, re.MULTILINE)
    return match.group(1) if match else ""


def is_locked5(text: str, package: Package) -> bool:
    """Whether versionlock.toml has a table for the package with the condition `evr = version`. Epoch 0 is optional."""
    for table in _entries(text)[1:]:
        names_package = _value(table, "name") == package.name and _value(table, "key") == "evr"
        if (
            names_package
            and _value(table, "comparator") == "="
            and without_zero_epoch(_value(table, "value")) == package.version
        ):
            return True
    return False


def lock5(text: str, packages: tuple[Package, ...]) -> str:
    """Return versionlock.toml with these packages locked."""
    head = text or 'version = "1.0"\n'
    return head + "".join(
        f'\n[[packages]]\nname = "{package.name}"\n[[packages.conditions]]\nkey = "evr"\ncomparator = "="\n'
        f'value = "{package.version}"\n'
        for package in packages
    )


def _lock_in5(table: str) -> Lock | None:
    is_plain = (_value(table, "key"), _value(table, "comparator"), table.count("comparator")) == ("evr", "=", 1)
    return Lock(_value(table, "name"), without_zero_epoch(_value(table, "value"))) if is_plain else None


def read_locks5(text: str) -> list[Lock]:
    """Return the locks on one version of one package."""
    return [lock for lock in map(_lock_in5, _entries(text)[1:]) if lock]


def unlock5(text: str, locks: tuple[Lock, ...]) -> str:
    """Return the document without these locks."""
    head, *tables = _entries(text)
    return head + "".join(f"[[packages]]{table}" for table in tables if _lock_in5(table) not in locks)


# -- module streams


def streams_query(module: str) -> tuple[str, ...]:
    """Return the query for a module's streams in the cached index. It exits with 1 if there are none."""
    return ("dnf", "-q", "-C", "module", "list", module)


def parse_streams(module: str, text: str) -> tuple[Stream, ...]:
    """Parse rows of `name  stream [d][e]  profiles  summary`, skipping the headings and the legend."""
    streams = {}
    for line in text.splitlines():
        row = re.match(rf"{re.escape(module)}\s+(\S+)((?:\s*\[[dexai]\])*)(?:\s|$)", line)
        if row:
            marks = row.group(2)
            streams[row.group(1)] = Stream(row.group(1), "[d]" in marks, "[e]" in marks, "[x]" in marks)
    return tuple(streams.values())


def render_streams(module: str, streams: Iterable[Stream]) -> str:
    """Return the output of `streams_query` for a host that has these streams."""
    marks = ((" [d]", "default"), (" [e]", "enabled"), (" [x]", "disabled"))
    return "".join(
        f"{module} {stream.name}{''.join(mark for mark, field in marks if getattr(stream, field))} default \n"
        for stream in streams
    )


DIALECT = Dialect(disable_excludes, ALL_VERSIONS)
DIALECT5 = Dialect(disable_excludes5, ALL_VERSIONS5)

DNF = Backend(
    question=rpm_query,
    parse=parse_rpm,
    render=render,
    refresh=("dnf", "-y", "makecache", "--refresh"),
    refresh_one=refresh_one,
    lift=disable_excludes,
    offers=offers_query,
    read_offers=parse_offers,
    install=install,
    resolve=DIALECT.resolve,
    command=DIALECT.command,
    download=DIALECT.download,
    download_installed=download_installed,
    swaps_renames=True,
    hold=hold,
    unhold=unhold,
    remove=lambda names: ("dnf", "remove", *(spec(name, "") for name in names)),
    mark_manual=("dnf", "mark", "install"),
    every=EVERY_STREAM,
    lock_file=VERSIONLOCK_LIST,
    locks_name_version=True,
    locks_admit_versions=True,
    locked=is_locked,
    lock_entries=lock_entries,
    lock=lock,
    unlock=unlock,
    read_locks=read_locks,
    locker=VERSIONLOCK_PLUGIN,
    keep_downloads=KEEP_DOWNLOADS,
)
DNF5 = DNF._replace(
    offers=offers_query5,
    lift=disable_excludes5,
    resolve=DIALECT5.resolve,
    command=DIALECT5.command,
    download=DIALECT5.download,
    mark_manual=("dnf", "mark", "user"),
    every=(),
    lock_file=VERSIONLOCK_TOML,
    locks_admit_versions=False,
    locked=is_locked5,
    lock_entries=lambda text, package: [package.name],
    lock=lock5,
    unlock=unlock5,
    read_locks=read_locks5,
    locker="",
    keep_downloads=("--setopt=keepcache=True", "--setopt=cacheonly=metadata"),
)
