# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the packages' relations which build of Fabric Manager's or IMEX's daemon goes with a driver's library."""

from __future__ import annotations

import operator
import re
from collections.abc import Iterator

from ...engine.plan import History
from ...system.packages.apt import depends_query
from ...system.packages.index import offers
from ...system.packages.model import Offer, Order, Packages, Wanted, upstream, version_key
from ...system.packages.preview import preview
from .companions import Companion

RELATIONS = {"<<": operator.lt, "<=": operator.le, "=": operator.eq, ">=": operator.ge, ">>": operator.gt}
VERSION = re.compile(r"^Version: (\S+)", re.MULTILINE)
DEPENDS = re.compile(r"^(?:Pre-)?Depends:(.*)", re.MULTILINE)


def fitting_daemons(
    companion: Companion, library: Wanted, packages: Packages, history: History, offered: tuple[Offer, ...]
) -> Iterator[Wanted]:
    """Yield the builds of the daemon that accept the library: that of the pin or the module stream, then the newest.

    Within a branch, an installed one that accepts it is the only result. If none does, any is yielded, so that the
    transaction reports why.
    """
    name = companion.daemon
    current = packages.version(companion.daemon)
    branch = upstream(library.version).partition(".")[0]
    is_in_branch = any(upstream(it.version).startswith(f"{branch}.") for it in companion.versioned(packages.installed))
    kept = [current] if current and is_in_branch else []
    newest_first = sorted({offer.version for offer in offered if offer.name == name}, key=version_key, reverse=True)
    builds = (*kept, *newest_first)
    if not builds:
        return
    if len(set(builds)) == 1:
        fitting: Iterator[str] = iter(builds[:1])
    elif packages.manager == "apt":
        fitting = _fitting_debs(name, library, kept, newest_first, history)
    else:
        fitting = _fitting_rpms(companion, library, kept, newest_first, packages, history)
    best = next(fitting, builds[0])
    yield Wanted(name, best)
    if best not in kept:
        yield from (Wanted(name, build) for build in fitting)


def _fitting_debs(name: str, library: Wanted, kept: list[str], builds: list[str], history: History) -> Iterator[str]:
    """Read the dependencies, since apt cannot simulate the library apart from the rest of its driver."""
    query = depends_query((Wanted(name),))
    accepting = []
    for stanza in history.ask(query).out.split("\n\n"):
        if _accepts(stanza, library):
            accepting += VERSION.findall(stanza)
    candidate = VERSION.findall(history.ask((*query, "--no-all-versions")).out)
    candidate_first = sorted(builds, key=lambda build: build not in candidate)
    return (build for build in (*kept, *candidate_first) if build in accepting)


def _accepts(stanza: str, library: Wanted) -> bool:
    depends = ",".join(DEPENDS.findall(stanza))
    limits = re.findall(rf" {re.escape(library.name)} \(({'|'.join(RELATIONS)}) ?([^)]+)\)", depends)
    return all(RELATIONS[relation](version_key(library.version), version_key(limit)) for relation, limit in limits)


def _fitting_rpms(
    companion: Companion, library: Wanted, kept: list[str], builds: list[str], packages: Packages, history: History
) -> Iterator[str]:
    """Ask the resolver. dnf can first list the builds that require this library, which saves previews."""
    name = companion.daemon
    if packages.manager.startswith("dnf"):
        requiring = offers(packages, history, (f"--whatrequires={library.name} = {library.version}", name))
        builds = [offer.version for offer in requiring] or builds
    enabled = offers(packages, history, (library.name, name), every=False)
    is_in_stream = Offer(*library) in enabled
    if is_in_stream:
        builds = [build for build in builds if Offer(name, build) in enabled]
    replaced = tuple(stem for stem in companion.stems if stem in packages.installed)
    refused = []
    for build in dict.fromkeys((*kept, *builds)):
        order = Order((library, Wanted(name, build)), replaced, unlocks=True, any_stream=not is_in_stream)
        found = preview(packages, history, order)
        if found is None or not found.problem:
            yield build
        elif build in builds:
            refused.append(build)
    yield from refused  # the cause may be the old driver, which the whole transaction replaces
