# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""On patch day, update every package that is not locked, and read back what is still offered."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.step import run
from ...errors import Hung, StepFailed
from ...system.packages.apt import CONFIGURE
from ...system.packages.locks import packages_with_locks
from ...system.packages.model import Packages
from ...system.packages.repair import DPKG_FAILED
from ...system.packages.upgrade import Upgrade, script_warnings, upgrade_for
from ...system.packages.upgrade_resolver import Resolution, Resolver, resolver_for
from ...system.updates import CONFLICT, Change, LeftOut, Updates
from .source_keys import renewed_keys
from .update_guards import refresh_advice, require_finished_dnf, require_package_manager, require_safe_update
from .update_reading import changes_between, installed_versions, lock_command, read_updates

TIMEOUT = 7200.0  # seconds for months of updates, with a DKMS build for each kernel
ROUNDS = 2  # zypper may stop after its own update, and a new package may change a source or a pin


def update_system(host: Host, only_checks: bool, refreshes: bool = True) -> dict[str, Any]:
    """Return `changed`, a sentence on the `update`, and the `updates`. A check only refreshes the index.

    Raises StepFailed.
    """
    require_package_manager(host)
    if not refreshes:
        return _update(host, only_checks, refreshes)
    with renewed_keys(host) as problems:
        result = _update(host, only_checks, refreshes)
    result["updates"]["warnings"] += problems
    return result


def _update(host: Host, only_checks: bool, refreshes: bool) -> dict[str, Any]:
    before = _probe(host)
    upgrade = upgrade_for(before.manager)
    if refreshes:
        _refresh(host, upgrade)
    require_finished_dnf(host, before)
    if only_checks:
        resolver, resolution = _resolve_safely(host, upgrade)
        return {"changed": False, "update": "", "updates": read_updates(resolver, resolution)}

    updates = _install(host, before, upgrade)
    changed = _probe(host).installed != before.installed
    return {"changed": changed, "update": _describe(updates["changes"]), "updates": updates}


def _probe(host: Host) -> Packages:
    return packages_with_locks(host, ("*",), "bcd_reboot_update_system")


def _refresh(host: Host, upgrade: Upgrade) -> None:
    try:
        host.apply(run(upgrade.refresh, "Refresh the package index"))
    except Hung:  # as on another installer's lock, which has its own advice
        raise
    except StepFailed as error:
        raise StepFailed(f"{error.message} {refresh_advice(error.message)}") from None


def _resolve_safely(host: Host, upgrade: Upgrade, may_refresh: bool = False) -> tuple[Resolver, Resolution]:
    resolver = resolver_for(host, _probe(host), upgrade)
    resolution = resolver.resolve()
    if resolution.transaction.problem and may_refresh:  # dnf has no index yet for a source that the update changed
        _refresh(host, upgrade)
        resolution = resolver.resolve()
    require_safe_update(host, resolver.observed, resolution)
    return resolver, resolution


def _install(host: Host, before: Packages, upgrade: Upgrade) -> Updates:
    if before.journal:  # apt refuses to run. What dpkg cannot configure yet, the update completes or replaces.
        host.apply(run(CONFIGURE, "Finish the interrupted dpkg run", ok=(0, DPKG_FAILED), timeout=TIMEOUT))
    resolver, resolution = _resolve_safely(host, upgrade)
    warnings: list[str] = []
    for _round in range(ROUNDS):
        answer = host.act(run(upgrade.command, "Install the updates", ok=upgrade.ok, timeout=TIMEOUT))
        warnings += script_warnings(answer)
        resolver, resolution = _resolve_safely(host, upgrade, may_refresh=True)
        if not resolution.transaction.incoming:
            break

    remaining = read_updates(resolver, resolution)
    return Updates(
        changes=changes_between(before.installed, resolver.observed.installed),
        left_out=[*_not_installed(resolver.observed, remaining["changes"]), *remaining["left_out"]],
        versions=installed_versions(host),
        warnings=list(dict.fromkeys([*warnings, *remaining["warnings"]])),
    )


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
    count = sum(bool(change["new"]) for change in changes)
    summary = f"Updated or installed {count} {'package' if count == 1 else 'packages'}"
    if removed := [change["name"] for change in changes if not change["new"]]:
        summary += f", and removed {', '.join(removed)}"
    return summary
