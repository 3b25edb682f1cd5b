# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The zypper backend: command lines, output parsers and the lock file."""

from __future__ import annotations

import re
from collections.abc import Iterator
from fnmatch import fnmatchcase

from ...engine.observations import Answer, Ask
from ...engine.plan import History
from ...errors import StepFailed
from .dnf import render, spec
from .model import (
    Backend,
    Lock,
    Offer,
    Order,
    Package,
    Packages,
    Transaction,
    Wanted,
    name_equals_version,
    parse_rpm,
    rpm_query,
    upstream,
)

LOCK_FILE = "/etc/zypp/locks"
CONFIGURATIONS = ("/etc/zypp/zypp.conf", "/usr/etc/zypp/zypp.conf")
OWN_CACHE = "/var/cache/zypp/bcd-packages"
NON_INTERACTIVE = ("zypper", "--non-interactive")
NOTHING_FOUND = 104  # ZYPPER_EXIT_INF_CAP_NOT_FOUND
INSTALL_OK = (0, 102, 103)  # success; 102 advises a reboot, 103 a restart of zypper


def offers_query(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the query for all versions of the packages in the cached index, as XML."""
    search = ("search", "--details", "--match-exact", "--type", "package")
    return (*NON_INTERACTIVE, "--no-refresh", "--xmlout", *search, *names)


def parse_offers(text: str) -> list[Offer]:
    """Parse the `<solvable name= kind= edition= repository=/>` elements, skipping packages that no repository has."""
    return [
        Offer(solvable["name"], solvable["edition"])
        for solvable in _packages(text)
        if solvable.get("repository") != "(System Packages)"
    ]


def _packages(text: str) -> Iterator[dict[str, str]]:
    """Yield the attributes of each solvable that is a package."""
    for element in re.findall(r"<solvable\s([^>]*?)/?>", text):
        attributes = dict(re.findall(r"""([\w-]+)=["']([^"']*)["']""", element))
        if not {"name", "edition"} <= attributes.keys():
            raise StepFailed(f"Cannot parse this element from zypper: {element!r}.", retryable=False)
        if attributes.get("kind", attributes.get("type", "package")) == "package":
            yield attributes


def install(wanted: tuple[Wanted, ...], to_remove: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command that installs packages without recommendations, accepting NVIDIA's licence.

    --oldpackage allows a downgrade of the named packages, and --allow-downgrade of their dependencies.
    """
    options = ("--auto-agree-with-licenses", "--no-recommends", "--oldpackage", "--allow-downgrade")
    specs = map(name_equals_version, wanted)
    return (*NON_INTERACTIVE, "install", *options, *specs, *(f"!{name}" for name in to_remove))


def order_command(observed: Packages, order: Order) -> tuple[str, ...]:
    """zypper keeps several versions of a kernel module package, so the command names the other driver's for removal."""
    to_remove = list(order.to_remove)
    for name, version in order.wanted:
        installed = observed.version(name)
        if "-kmp-" in name and installed and upstream(installed) != upstream(version):
            to_remove.append(f"{name}={installed}")
    return install(order.wanted, tuple(to_remove))


def download(wanted: tuple[Wanted, ...]) -> tuple[str, ...]:
    """Return the command that only downloads these packages. It resolves nothing, so no lock is in its way."""
    return (*NON_INTERACTIVE, "download", *(f"{name}={version}" for name, version in wanted))


def missing_query(command: tuple[str, ...]) -> tuple[str, ...]:
    """Return the query for what a download has left out. zypper download exits with 0 although a package failed."""
    position = command.index("download") + 1
    return (*command[:position], "--dry-run", *command[position:])


def parse_missing(text: str) -> list[str]:
    """Parse the lines `Not downloading package 'name-version.arch (repository)'`."""
    return re.findall(r"Not downloading package '([^']+)'", text)


def preview_query(command: tuple[str, ...], unlocked: str | None = None) -> Ask:
    """Return the query that resolves an installation from the cached index.

    With `unlocked`, the text of zypp.conf, it ignores the locks.
    """
    argv = (*NON_INTERACTIVE, "--no-refresh", "--xmlout", "install", "--dry-run", *command[len(NON_INTERACTIVE) + 1 :])
    if unlocked is None:
        return Ask(argv)
    return without_locks(argv, unlocked)


def without_locks(argv: tuple[str, ...], configuration: str) -> Ask:
    """Return a query that ignores the locks, for which zypper has no option. `configuration` is zypp.conf's text."""
    text = f"{configuration}\n[main]\nlocksfile.apply = false\n"
    return Ask(("env", "ZYPP_CONF={zypp.conf}", *argv), (("zypp.conf", text),))


def parse_preview(answer: Answer) -> Transaction:
    """Parse the `<install-summary>`, or the first problem. Unasked, zypper removes only what is named or obsoleted."""
    from html import unescape  # slow to load, and only SUSE needs it

    if answer.rc not in INSTALL_OK:
        said = re.findall(r'<(?:description|message type="error")>(.*?)(?:Solution 1:|</)', answer.out, re.DOTALL)
        reason = unescape("\n".join(said) or answer.err).strip()
        return Transaction(problem=reason[:600] or f"zypper exited with {answer.rc}")

    def section(name: str) -> tuple[Package, ...]:
        text = "".join(re.findall(rf"<to-(?:{name})(?:-change-arch)?>(.*?)</to-", answer.out, re.DOTALL))
        return tuple(Package(solvable["name"], solvable["edition"]) for solvable in _packages(text))

    removed = tuple(package.name for package in section("remove"))
    incoming = Transaction(section("install"), section("upgrade|reinstall"), section("downgrade"))
    totals = re.search(r'<install-summary download-size="(\d+)" space-usage-diff="(-?\d+)"', answer.out)
    if totals and incoming.incoming:
        incoming = incoming._replace(download_size=int(totals[1]), growth=int(totals[2]))
    return incoming._replace(obsoleted=removed, removed_builds=section("remove"))


def resolve(observed: Packages, order: Order, history: History) -> Transaction:
    unlocked = observed.configuration if order.unlocks else None
    return parse_preview(history.ask(*preview_query(order_command(observed, order), unlocked)))


def hold(packages: tuple[Package, ...]) -> tuple[str, ...]:
    return (*NON_INTERACTIVE, "addlock", *(package.name for package in packages))


def unhold(names: tuple[str, ...]) -> tuple[str, ...]:
    return (*NON_INTERACTIVE, "removelock", *names)


def _fields(entry: str) -> dict[str, str]:
    return dict(re.findall(r"^(\w+):[ \t]*(.*?)\s*$", entry, re.MULTILINE))


def is_locked(text: str, package: Package) -> bool:
    return bool(lock_entries(text, package))


def lock_entries(text: str, package: Package) -> list[str]:
    """Return the names and globs by which the lock file locks the package.

    Entries are `key: value` lines, separated by empty lines. `solvable_name` may be a glob.
    """
    entries = map(_fields, re.split(r"\n\s*\n", text))
    globs = [entry.get("solvable_name", "") for entry in entries if entry.get("type", "package") == "package"]
    return [glob for glob in globs if fnmatchcase(package.name, glob)]


def lock(text: str, packages: tuple[Package, ...]) -> str:
    """Return the lock file with these packages locked."""
    return text + "".join(
        f"\ntype: package\nmatch_type: glob\ncase_sensitive: on\nsolvable_name: {package.name}\n"
        for package in packages
    )


def _lock_in(entry: str) -> Lock | None:
    """Return the lock of an entry that a plain `zypper addlock NAME` wrote."""
    fields = _fields(entry)
    name = fields.pop("solvable_name", "")
    is_plain = fields == {"type": "package", "match_type": "glob", "case_sensitive": "on"}
    return Lock(name) if is_plain and re.fullmatch(r"[\w.+-]+", name) else None


def read_locks(text: str) -> list[Lock]:
    """Return the locks on single packages."""
    return [lock for lock in map(_lock_in, re.split(r"\n\s*\n", text)) if lock]


def unlock(text: str, locks: tuple[Lock, ...]) -> str:
    """Return the lock file without these locks."""
    entries = (entry for entry in re.split(r"\n\s*\n", text) if entry.strip() and _lock_in(entry) not in locks)
    return "".join(f"\n{entry.strip()}\n" for entry in entries)


ZYPPER = Backend(
    question=rpm_query,
    parse=parse_rpm,
    render=render,
    refresh=(*NON_INTERACTIVE, "refresh"),
    refresh_one=lambda alias: (*NON_INTERACTIVE, "refresh", alias),
    offers=offers_query,
    read_offers=parse_offers,
    install=install,
    resolve=resolve,
    command=order_command,
    download=lambda observed, order, found: download(found.incoming_builds),
    download_installed=download,
    configurations=CONFIGURATIONS,
    hold=hold,
    unhold=unhold,
    remove=lambda names: ("zypper", "remove", *(spec(name, "") for name in names)),
    installed_ok=INSTALL_OK,
    nothing=(0, NOTHING_FOUND),
    lock_file=LOCK_FILE,
    locked=is_locked,
    lock_entries=lock_entries,
    lock=lock,
    unlock=unlock,
    read_locks=read_locks,
    keep_downloads=("--no-refresh", f"--pkg-cache-dir={OWN_CACHE}"),
    discard_downloads=("rm", "-rf", OWN_CACHE),
)
