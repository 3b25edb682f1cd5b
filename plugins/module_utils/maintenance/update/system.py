# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The system's step of an update: install every package that is not locked, and read back what is still offered."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.step import run
from ...formats.text import counted
from ...system.maintenance.updates import CONFLICT, Change, LeftOut, Updates
from ...system.packages.apt import CONFIGURE
from ...system.packages.inventory import installed_by_architecture
from ...system.packages.locks import packages_with_locks
from ...system.packages.mirror import download_packages, fetch
from ...system.packages.model import Package, Packages
from ...system.packages.repair import DPKG_FAILED
from ...system.packages.upgrade import TIMEOUT, Upgrade, script_warnings
from ...system.packages.upgrade_resolver import Resolution, resolver_for
from .guards import require_safe_update
from .reading import changes_between, installed_versions, lock_command

ROUNDS = 2  # zypper may stop after its own update, and a new package may change a source or a pin
CONFIG_COPIES = ("find", "/etc", "-regex", r".*\.\(dpkg-dist\|ucf-dist\|rpmnew\|rpmsave\)", "-printf", r"%C@ %p\n")


class Snapshot(NamedTuple):
    """A host before or after an update. `config_copies` are the lines of CONFIG_COPIES."""

    packages: Packages
    by_architecture: dict[str, Package]
    config_copies: set[str]


def take_snapshot(host: Host) -> Snapshot:
    packages = probe_all(host)
    return Snapshot(packages, installed_by_architecture(host, packages), set(host.ask(CONFIG_COPIES).out.splitlines()))


def probe_all(host: Host) -> Packages:
    return packages_with_locks(host, ("*",), "patch")


def refresh_index(host: Host, upgrade: Upgrade) -> None:
    fetch(host, run(upgrade.refresh, "Refresh the package index"))


def _resolve_safely(host: Host, upgrade: Upgrade, may_refresh: bool = False) -> Resolution:
    resolver = resolver_for(host, probe_all(host), upgrade)
    resolution = resolver.resolve()
    if resolution.transaction.problem and may_refresh:  # dnf has no index yet for a source that the update changed
        refresh_index(host, upgrade)
        resolution = resolver.resolve()
    require_safe_update(host, resolver.observed, resolution)
    return resolution


def download_updates(host: Host, observed: Packages, upgrade: Upgrade) -> None:
    if not observed.journal:  # apt does nothing until dpkg has been repaired
        download_packages(host, upgrade.download, "the updates")


def upgrade_system(host: Host, upgrade: Upgrade) -> list[str]:
    """Return the warnings of the packages' scripts. Raises StepFailed."""
    if probe_all(host).journal:  # apt refuses to run. What dpkg cannot configure yet, the update completes or replaces.
        host.apply(run(CONFIGURE, "Finish the interrupted dpkg run", ok=(0, DPKG_FAILED), timeout=TIMEOUT))
    _resolve_safely(host, upgrade)
    warnings: list[str] = []
    for _round in range(ROUNDS):
        answer = host.act(run(upgrade.command, "Install the updates", ok=upgrade.ok, timeout=TIMEOUT))
        warnings += script_warnings(answer)
        resolution = _resolve_safely(host, upgrade, may_refresh=True)
        if not resolution.transaction.incoming:
            break
    return warnings


def updates_since(host: Host, before: Snapshot, remaining: Updates, warnings: list[str]) -> Updates:
    """Return what an update has done. `remaining` is a reading after it."""
    after = take_snapshot(host)
    if copies := sorted(line.partition(" ")[2] for line in after.config_copies - before.config_copies):
        warnings = [*warnings, f"The update left {', '.join(copies)}. Compare each with the configuration in use."]
    return Updates(
        changes=changes_between(before.by_architecture, after.by_architecture),
        left_out=[*_not_installed(after.packages, remaining["changes"]), *remaining["left_out"]],
        versions=installed_versions(host),
        warnings=list(dict.fromkeys([*warnings, *remaining["warnings"]])),
    )


def result_of(host: Host, before: Snapshot, updates: Updates) -> dict[str, Any]:
    changed = installed_by_architecture(host, probe_all(host)) != before.by_architecture
    return {"changed": changed, "update": _describe(updates["changes"]), "updates": updates}


def _not_installed(observed: Packages, pending: list[Change]) -> list[LeftOut]:
    """Return the updates that the manager still offers to install, although it has reported success."""
    names = [change["name"] for change in pending if change["old"]]
    if not names:
        return []
    message = (
        f"Still offered after the update. Find the cause in the log of {observed.manager} and patch again, or accept "
        f"the old versions with `{lock_command(observed, names)}`."
    )
    return [LeftOut(cause=CONFLICT, packages=names, message=message)]


def _describe(changes: list[Change]) -> str:
    if not changes:
        return "No package needs an update"
    count = sum(bool(change["new"]) for change in changes)
    summary = f"Updated or installed {counted(count, 'package')}"
    if removed := dict.fromkeys(change["name"] for change in changes if not change["new"]):
        summary += f", and removed {', '.join(removed)}"
    return summary
