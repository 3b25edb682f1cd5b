# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Bring all of the toolkit's packages to one version, in one transaction."""

from __future__ import annotations

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import Refused
from ...formats.text import join_first
from ...nvidia.packages.names import TOOLKIT
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import InstallRequest, install_packages, refuse_image
from ...system.packages.model import Offer, Packages, Wanted
from .locks import installed_names, plan_locks

BASE = "nvidia-container-toolkit-base"  # has nvidia-ctk, and is enough for CDI
# Some depend on each other only by ">=", so a resolver would mix versions. A distribution may have fewer packages.
DEPENDENCIES = (BASE, "libnvidia-container-tools", "libnvidia-container1")
MAX_NAMED = 5


def is_build_of(build: str, version: str) -> bool:
    """Return whether a package's version is this one. A release candidate, such as 1.18.0~rc.1-1, is not."""
    build = build.rpartition(":")[2]
    return build == version or build.startswith((f"{version}-", f"{version}+"))


def installed_version(packages: Packages) -> str:
    """Return the version of the package that has nvidia-ctk, without epoch and revision, or ""."""
    return _without_revision(packages.version(BASE) or packages.version(TOOLKIT[0]))


def has_version(packages: Packages, version: str) -> bool:
    """Return whether the toolkit is installed, and each of its packages is configured at this version."""
    if not installed_version(packages):
        return False
    installed = (packages.installed[name] for name in installed_names(packages))
    return all(package.whole and is_build_of(package.version, version) for package in installed)


def plan_version(
    builder: PlanBuilder, version: str, packages: Packages, history: History, request: InstallRequest
) -> None:
    """Plan the installed packages at this version, with those that the request wants and their dependencies.

    Raises Refused for a toolkit that no package manager can change.
    """
    refuse_image(packages, [f"{TOOLKIT[0]} {version}"])
    if not (request.wanted or installed_version(packages)):
        raise Refused(f"{UNIT}: nvidia-ctk does not come from a package. Remove that program, or omit version.")
    refreshed = _refresh(builder, version, packages, history)

    required = {*dict(request.wanted), *installed_names(packages)}
    optional = DEPENDENCIES if request.wanted else ()
    offered = offers(packages, history, tuple(sorted({*required, *optional})))
    builds = _builds(version, packages, offered)
    if missing := sorted(required - builds.keys()):
        message = _describe_missing(version, missing, offered)
        not_offered(builder, f"Install {TOOLKIT[0]} {version}", message, refreshed, retryable=False)
        return
    locking = PlanBuilder()
    if not request.wanted and not history.follow_ups:  # the change may wait for long, and patch day must not pass it
        plan_locks(locking, True, packages, history)
    if steps := locking.plan().steps:
        builder.add(*steps)
        return
    wanted = tuple(Wanted(name, builds[name]) for name in sorted(builds))
    install_packages(builder, packages, history, request._replace(wanted=wanted))


def _refresh(builder: PlanBuilder, version: str, packages: Packages, history: History) -> str:
    """Like `refresh`, but name the change, because a rollout's preview shows only the first steps."""
    draft = PlanBuilder()
    refreshed = refresh(draft, packages, history)
    change = f"{TOOLKIT[0]} from {installed_version(packages) or 'none'} to {version}"
    for step in draft.plan().steps:
        builder.add(step._replace(action=f"{step.action} to change {change}") if step.argv else step)
    return refreshed


def _builds(version: str, packages: Packages, offered: tuple[Offer, ...]) -> dict[str, str]:
    """Return each package's newest offered build of the version, or else its installed one."""
    installed = (Offer(name, packages.version(name)) for name in installed_names(packages))
    return {name: build for name, build in (*installed, *reversed(offered)) if is_build_of(build, version)}


def _describe_missing(version: str, missing: list[str], offered: tuple[Offer, ...]) -> str:
    problem = f"No repository on this host provides version {version} of {', '.join(missing)}."
    others = dict.fromkeys(_without_revision(build) for name, build in offered if name == missing[0])
    if not others:
        return f"{problem} Set repository to vendor, or to a mirror."
    return f"{problem} Set version to one of {join_first(others, MAX_NAMED)}, or set repository."


def _without_revision(build: str) -> str:
    return build.rpartition(":")[2].partition("-")[0]
