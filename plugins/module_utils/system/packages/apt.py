# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The apt backend: command lines and parsers for apt and dpkg, and the simulation that precedes an installation.

dpkg-query prints each package's selection, so one query returns both versions and holds.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...engine.observations import Answer, Ask
from ...engine.plan import History
from ...errors import StepFailed
from ...formats.command_output import last_lines
from .model import (
    DPKG_FORMAT,
    Backend,
    Offer,
    Package,
    Transaction,
    Wanted,
    dpkg_query,
    name_equals_version,
    parse_dpkg,
    version_key,
)

QUERY_ALL = (
    "dpkg-query",
    "--show",
    "--showformat",
    DPKG_FORMAT,
)  # spelled unlike dpkg_query, so that their effects differ
LOCK_TIMEOUT = ("-o", "DPkg::Lock::Timeout=120")  # seconds to wait for another installer
# Ubuntu 26.04 selects solver 3, which has no --ignore-hold, so it cannot preview a change that lifts a hold. Every
# command that resolves gets this option, because a preview and its transaction must use the same solver.
# apt 3 then compares the two solvers, and writes a crash report for Apport if the other one does worse.
SOLVER = ("-o", "Dir::Apport=/dev/null", "-o", "APT::Solver=internal")
# Take dpkg's default action, or else keep the file, so that local edits of configuration files survive.
KEEP_CONFFILES = ("-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold")
CONFIGURE = ("dpkg", "--force-confdef", "--force-confold", "--configure", "-a")
# A folder beside /var/cache/apt/archives, which apt-get clean, apt's daily job and many images' hooks empty.
OWN_ARCHIVES = ("-o", "Dir::Cache::Archives=bcd-archives")


def render(packages: Iterable[Package]) -> str:
    """Return dpkg-query's output for a host that has these packages."""
    rows = []
    for package in packages:
        selection = "h" if package.held else "i"
        state = "i" if package.whole else "F"
        rows.append(f"{selection}{state} |{package.name}|{package.version}\n")
    return "".join(rows)


def refresh_one(source_file: str) -> tuple[str, ...]:
    """Return the command that refreshes the repositories of one source file and keeps the other indexes.

    Without Error-Mode=any, apt-get exits with 0 if a repository is unreachable, or if its signature has expired and
    an older index exists.
    """
    only = ("-o", f"Dir::Etc::SourceList={source_file}", "-o", "Dir::Etc::SourceParts=/dev/null")
    return (
        "apt-get",
        "-q",
        *LOCK_TIMEOUT,
        *only,
        "-o",
        "APT::Get::List-Cleanup=0",
        "-o",
        "APT::Update::Error-Mode=any",
        "update",
    )


def offers_query(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the query for all versions of the packages in the index."""
    return ("apt-cache", "madison", *names)


def parse_offers(text: str) -> list[Offer]:
    """Parse rows of `name | version | url suite/component arch Packages`, skipping source packages."""
    offered = []
    for line in text.splitlines():
        parts = [part.strip() for part in line.split("|")]
        if len(parts) == 3 and all(parts):
            if not parts[2].endswith("Sources"):
                offered.append(Offer(*parts[:2]))
        elif line.strip():
            raise StepFailed(f"Cannot parse this line from apt-cache madison: {line!r}.", retryable=False)
    return offered


def specs(wanted: tuple[Wanted, ...], to_remove: tuple[str, ...]) -> tuple[str, ...]:
    """Return apt's package arguments: `name=version` or `name` to install, `name-` to remove."""
    return (*map(name_equals_version, wanted), *(f"{name}-" for name in to_remove))


def install(wanted: tuple[Wanted, ...], to_remove: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command that installs or downgrades packages, without recommendations or prompts."""
    options = ("-y", "-q", "--no-install-recommends", "--allow-downgrades", *KEEP_CONFFILES, *LOCK_TIMEOUT)
    return ("apt-get", *options, *SOLVER, "install", *specs(wanted, to_remove))


def download(wanted: tuple[Wanted, ...], to_remove: tuple[str, ...] = ()) -> tuple[str, ...]:
    """Return the command that only downloads packages, including those that are installed or held."""
    options = ("--download-only", "--reinstall", "--ignore-hold", "--allow-change-held-packages")
    program, *arguments = install(wanted, to_remove)
    return (program, *options, *arguments)


def simulation_query(wanted: tuple[Wanted, ...], to_remove: tuple[str, ...], ignore_holds: bool) -> tuple[str, ...]:
    """Return the query that simulates an installation. apt resolves no conflict against a hold without
    `ignore_holds`.
    """
    options = ["-s", "-y", "-q", "--no-install-recommends", "--allow-downgrades", "--allow-change-held-packages"]
    if ignore_holds:
        options.append("--ignore-hold")
    return ("apt-get", *options, *SOLVER, "install", *specs(wanted, to_remove))


def depends_query(wanted: tuple[Wanted, ...]) -> tuple[str, ...]:
    """Return the query for the dependencies of these package versions."""
    return ("apt-cache", "show", *specs(wanted, ()))


def parse_depends(text: str) -> dict[Offer, str]:
    """Return the Depends field of each build in the answer to `depends_query`."""
    depends = {}
    for stanza in text.split("\n\n"):
        fields = dict(re.findall(r"^(Package|Version|Depends): (.*)$", stanza, re.MULTILINE))
        if "Depends" in fields:
            depends[Offer(fields["Package"], fields["Version"])] = fields["Depends"]
    return depends


def parse_exact_depends(text: str) -> tuple[Wanted, ...]:
    """Return the dependencies of the form `name (= version)` that have no alternatives.

    Unless they are named, apt picks the newest version of each and then finds that it conflicts with an older
    package.
    """
    lines = re.findall(r"^(?:Pre-)?Depends: (.*(?:\n .*)*)", text, re.MULTILINE)
    terms = (term.strip() for line in lines for term in line.split(","))
    matches = (re.fullmatch(r"([a-z0-9][a-z0-9+.-]+)(?::\w+)? \(= ?([^)\s]+)\)", term) for term in terms)
    return tuple(dict.fromkeys(Wanted(*match.groups()) for match in matches if match))


def parse_simulation(answer: Answer) -> Transaction:
    """Parse the `Inst name [old] (new ...)` and `Remv name ...` lines, or apt's explanation of a failure."""
    if answer.rc:
        errors = re.findall(r"^E:(.*(?:\n .*)*)", answer.err, re.MULTILINE)  # solver 3 explains on indented lines
        unmet = answer.out.partition("unmet dependencies:")[2]
        reason = "\n".join(last_lines("\n".join((unmet, *errors))))
        return Transaction(problem=reason or f"apt-get exited with {answer.rc}")
    out = re.sub(r":(amd64|arm64|all)\b", "", answer.out)  # a 32-bit package keeps its ":i386"
    rows = re.findall(r"^Inst (\S+) (?:\[([^\]]*)\] )?\((\S+)", out, re.MULTILINE)
    return Transaction(
        tuple(Package(name, new) for name, old, new in rows if not old),
        tuple(Package(name, new) for name, old, new in rows if old and version_key(new) >= version_key(old)),
        tuple(Package(name, new) for name, old, new in rows if old and version_key(new) < version_key(old)),
        tuple(re.findall(r"^(?:Remv|Purg) (\S+)", out, re.MULTILINE)),
        order=tuple(re.findall(r"^(?:Inst|Remv|Purg) (\S+)", out, re.MULTILINE)),
    )


def hold(packages: tuple[Package, ...]) -> tuple[str, ...]:
    return ("apt-mark", "hold", *(package.name for package in packages))


def unhold(names: tuple[str, ...]) -> tuple[str, ...]:
    return ("apt-mark", "unhold", *names)


def manual_query(names: Iterable[str]) -> tuple[str, ...]:
    """Return the query for those of the packages that are installed, and marked as manually installed."""
    return ("apt-mark", "showmanual", *names)


def mark_auto(names: Iterable[str]) -> tuple[str, ...]:
    return ("apt-mark", "auto", *names)


def held_names(history: History) -> set[str]:
    """Return all the host's held packages, not only a unit's."""
    return {package.name for package in parse_dpkg(history.ask(QUERY_ALL).out) if package.held}


def held_without_installation(history: History) -> set[str]:
    """Return the held names that are not installed, as `apt-mark hold 'nvidia-*'` leaves them.

    dpkg-query lists them only for a pattern.
    """
    return set(re.findall(r"^h[nc].?\|([^|]+)\|", history.ask((*QUERY_ALL, "*")).out, re.MULTILINE))


def simulate(history: History, due: tuple[Wanted, ...], to_remove: tuple[str, ...], preferences: str) -> Transaction:
    """Simulate an installation as it is, then ignoring holds, then both ways with the exact dependencies named.

    The text `preferences`, unless it is empty, stands in for /etc/apt/preferences.
    """
    dependencies: tuple[Wanted, ...] = ()
    simulation = Transaction()
    for name_dependencies, ignore_holds in ((False, False), (False, True), (True, False), (True, True)):
        if name_dependencies and not ignore_holds:
            dependencies = _missing_exact_depends(history, due)
        if name_dependencies and not dependencies:
            break
        while True:
            query = simulation_query((*due, *dependencies), to_remove, ignore_holds)
            answer = history.ask(*_with_preferences(query, preferences))
            unmet = [want for want in _left_to_name(answer) if want.name not in dict((*due, *dependencies))]
            if not unmet:
                break
            dependencies += tuple(unmet)
        simulation = parse_simulation(answer)
        if not simulation.problem:
            break
    return simulation._replace(dependencies=dependencies)


def _with_preferences(query: tuple[str, ...], preferences: str) -> Ask:
    if not preferences:
        return Ask(query)
    return Ask((query[0], "-o", "Dir::Etc::Preferences={preferences}", *query[1:]), (("preferences", preferences),))


def _left_to_name(answer: Answer) -> list[Wanted]:
    """Return the missing dependencies after an interrupted transaction, when apt adds none by itself."""
    if "--fix-broken" not in answer.err:
        return []
    found = re.findall(r"Depends: (\S+) (?:\(= (\S+)\) |\(.*?\) )?but it is not going to be installed", answer.out)
    return [Wanted(name, version) for name, version in dict(found).items()]


def _missing_exact_depends(history: History, due: tuple[Wanted, ...]) -> tuple[Wanted, ...]:
    """Return the transitive exact-version dependencies that the pinned packages still lack."""
    required: dict[str, Wanted] = {}
    level = tuple(want for want in due if want.version)
    while level:
        depends = parse_exact_depends(history.ask(depends_query(level)).out)
        level = tuple(want for want in depends if want.name not in required and want.name not in dict(due))
        required.update({want.name: want for want in level})
    versions = {package.name: package.version for package in parse_dpkg(history.ask(QUERY_ALL).out)}
    return tuple(want for want in required.values() if versions.get(want.name) != want.version)


APT = Backend(
    question=dpkg_query,
    parse=parse_dpkg,
    render=render,
    refresh=("apt-get", "-q", *LOCK_TIMEOUT, "update"),
    refresh_one=refresh_one,
    offers=offers_query,
    read_offers=parse_offers,
    install=install,
    resolve=lambda observed, order, history: simulate(history, order.wanted, order.to_remove, order.preferences),
    command=lambda observed, order: install(order.wanted, order.to_remove),
    download=lambda observed, order, found: download(found.incoming_builds, found.outgoing),
    download_installed=download,
    hold=hold,
    unhold=unhold,
    remove=lambda names: ("apt-get", "remove", *names),
    mark_manual=("apt-mark", "manual"),
    offered_as=lambda name: name,
    overridden_locks=held_names,
    keep_downloads=OWN_ARCHIVES,
    download_unlocked=("-o", "Debug::NoLocking=1"),  # safe, because the folder is bcd's own
    discard_downloads=("apt-get", *OWN_ARCHIVES, "clean"),
)
