# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell a host when its patch is overdue and why it waits, for its status and its metrics."""

from __future__ import annotations

from ....module_utils.system.maintenance.future_dates import record_as_of, watch_as_of
from ....module_utils.system.maintenance.patch_record import PatchRecord
from ....module_utils.system.maintenance.state import PATCH
from ..decide.overdue import expected_watch
from ..model.blocker import CANARY_FAILED, WINDOW_CLOSED, Blocker
from ..model.facts import Facts
from ..model.options import Options
from ..model.results import problem_of
from ..remote.host import RemoteHost
from ..remote.stops import Stop


def update_record(host: RemoteHost, facts: Facts, options: Options, record: PatchRecord) -> Facts:
    """Save the patch record of a host outside its maintenance, and return its facts with that record."""
    if record == facts.stored.patch or facts.other_run or facts.error("patch"):
        return facts
    if not options.is_dry:
        try:
            host.save_patch(record)
        except Stop as stop:
            host.say(f"Warning: {stop.blocker.message}")
            return facts
    return facts._replace(stored=facts.stored._replace(patch=record))


def forget_future_dates(host: RemoteHost, facts: Facts, options: Options) -> Facts:
    """Remove the dates after now from the host's record, and return its facts without any."""
    now = host.clock()
    facts = update_record(host, facts, options, record_as_of(facts.stored.patch, now))
    return facts._replace(stored=facts.stored._replace(patch_watch=watch_as_of(facts.stored.patch_watch, now)))


def update_watch(host: RemoteHost, facts: Facts, options: Options, blocker: Blocker | None) -> None:
    """Write the host's watch if it differs. A failure is only a warning, because the pool's notes have its date."""
    watch = expected_watch(facts, options, host.clock())
    if watch is None or facts.other_run:
        return
    request = options.patch.request
    if not watch._replace(request=request).is_met(facts.stored.patch):
        is_stopped = watch.code == CANARY_FAILED and watch.request == request and not options.patch.ignore_failed
        if (
            is_stopped and blocker and blocker.code == WINDOW_CLOSED
        ):  # only its maintenance can tell whether the stop has ended
            return
        watch = watch._replace(request=request, code="", message="")
        if blocker:
            watch = watch._replace(code=blocker.code, message=blocker.message)
    elif (request or options.playbook == PATCH) and not watch.is_met(facts.stored.patch):
        watch = watch._replace(request="", code="", message="")  # a request was mistyped or given up
    if watch == facts.stored.patch_watch:
        return
    if problem := problem_of(host.save_patch_watch(watch)):
        host.say(f"Warning: the host's status will not show whether it is overdue. {problem}")
