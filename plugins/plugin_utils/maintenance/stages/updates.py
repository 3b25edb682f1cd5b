# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The stages that only the patch playbook has: check and download the updates, and install them."""

from __future__ import annotations

from contextlib import suppress

from ....module_utils.engine.unit_names import NVIDIA_DRIVER
from ....module_utils.system.maintenance.state import ROLLOUT, NextRun
from ....module_utils.system.maintenance.updates import NOT_REQUESTED, LeftOut, Scope, Versions
from ..decide.patch_result import ONLY_DRIVER, left_by_driver_update
from ..decide.work.patch import reboot_without_update, refuse_undeclared_driver, refuse_undeclared_version
from ..model.work import WorkKind
from ..remote.stops import Stop, stop_if
from .assess import plan_units
from .canary import require_canary
from .context import Context
from .patch import run_patch_tasks


def check_updates(context: Context, *, is_drained: bool) -> None:
    """Raise Stop unless the requested updates may be installed. A drained host also waits for their canary."""
    if WorkKind.PATCH not in context.work.kinds:
        return
    versions = _predict_versions(context)
    if versions:
        stop_if(refuse_undeclared_driver(context.start, context.options, versions["driver"]), "UpdateFailed")
    require_canary(context, versions, waits=is_drained)


def _predict_versions(context: Context) -> Versions | None:
    """Download the update. Return its kernel and driver, or None if only the site's tasks can change them."""
    request = context.work.reboot.request
    if not request.has_update:
        return None
    try:
        updates = context.host.current_updates(request.scope, downloads=True)
    except Stop as stop:
        raise Stop(stop.blocker.after_run(_run_before_update(context))) from None
    stop_if(refuse_undeclared_version(context.options, updates), "UpdateFailed")
    return updates["versions"] if request.scope.updates_system or updates["changes"] else None


def _run_before_update(context: Context) -> NextRun | None:
    """Return the reboot of a sick host, or the rollout of a required driver that the host has accepted and lacks."""
    reboot = context.work.reboot
    if recovery := reboot_without_update(context.start, reboot):
        return recovery
    if not reboot.request.scope.requires_driver:
        return None
    plan = plan_units(context.host, [], context.start, has_section=False)
    return NextRun(ROLLOUT) if NVIDIA_DRIVER in plan.get("unconverged", ()) else None


def install_updates(context: Context) -> list[LeftOut]:
    """Run the shipped update and then the site's tasks, and return the updates that are left. Raises Stop."""
    host = context.host
    request = context.work.reboot.request
    left_out: list[LeftOut] = []
    if request.has_update:
        installed = host.install_updates(request.scope, is_second_try=bool(context.broken_kernel.cause))
        left_out = installed["left_out"]
        if request.scope.updates_system or installed["changes"]:
            context.installed.append(installed)
    run_patch_tasks(context)
    if not (request.scope.updates_system or request.tasks):
        return _read_other_updates(context, left_out)
    if left_out and request.tasks:  # which may have installed them
        with suppress(Stop):
            left_out = host.read_updates(request.scope._replace(requires_driver=False), refreshes=False)["left_out"]
    return left_out


def _read_other_updates(context: Context, excluded: list[LeftOut]) -> list[LeftOut]:
    """Return what the host lacks after an update of only its driver, which has left out the `excluded` packages."""
    patterns = [*context.work.reboot.request.scope.exclude, *(name for group in excluded for name in group["packages"])]
    scope = Scope(follows_driver=False, exclude=patterns)
    pins = [group for group in excluded if not group["packages"]]  # which a reading without the driver does not name
    try:
        return [*pins, *left_by_driver_update(context.host.read_updates(scope, refreshes=False))]
    except Stop:
        return [LeftOut(cause=NOT_REQUESTED, packages=[], message=ONLY_DRIVER)]
