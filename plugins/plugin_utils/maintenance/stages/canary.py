# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a host from a kernel and a driver until their canary has passed, and record how a canary has fared."""

from __future__ import annotations

from ....module_utils.system.maintenance.updates import Versions
from ..decide.canary_state import record_with_fault
from ..decide.rollback_advice import abandoned_kernel, describe_versions, refuse_abandoned_kernel, versions_to_boot
from ..model.blocker import PATCH_UNFINISHED, Blocker, Effect
from ..model.canary_state import VersionsRequest
from ..model.facts import Facts
from ..remote.host import RemoteHost
from ..remote.stops import Stop, stop_if
from .context import Context, raise_blocker


def require_canary(context: Context, versions: Versions | None, *, waits: bool) -> None:
    """Raise Stop if the pool refuses these versions, which are None while the site's tasks have yet to show them.

    With `waits`, a host with unverified versions becomes their canary, or waits for it.
    """
    is_retry = context.work.reboot.open_record is not None
    if versions:
        versions = versions_to_boot(context.start, versions)
        stop_if(refuse_abandoned_kernel(context.start, context.options, versions["kernel"]), "NextBootBroken")
        is_retry |= context.options.boot.again and versions["kernel"] == abandoned_kernel(context.start)
    kernel_only = ""
    if versions and not context.start.nvidia.driver.loaded:
        kernel_only = describe_versions(Versions(kernel=versions["kernel"], driver=""))
    request = VersionsRequest(
        versions=describe_versions(versions) if versions else "",
        running=describe_versions(context.start.running_versions),
        is_retry=is_retry,
        waits=waits,
        kernel_only=kernel_only,
    )
    raise_blocker(context.host.request_versions(request))


def hold_reboot(context: Context, installed: Versions) -> None:
    """Raise Stop unless the host may boot these versions, which can differ from the predicted ones."""
    try:
        require_canary(context, installed, waits=True)
    except Stop as stop:
        held = Blocker(
            PATCH_UNFINISHED,
            Effect.STOP_POOL,
            f"It has installed {describe_versions(installed)}, and was not rebooted.",
        )
        raise Stop(held.with_second_cause(stop.blocker)) from None


def save_fault(host: RemoteHost, facts: Facts, *, is_ignored: bool = False) -> bool:
    """Record the fault of a patched host before a reset or a reboot hides it. Return whether the record changed."""
    record = record_with_fault(facts)
    if is_ignored:
        record = record._replace(canary=record.canary._replace(is_ignored=True))
    if record == facts.stored.patch or not facts.is_probed or facts.other_run or facts.error("patch"):
        return False
    try:
        host.save_patch(record)
    except Stop as stop:  # which must not keep the host from its recovery
        host.say(f"Warning: {stop.blocker.message}")
        return False
    return True
