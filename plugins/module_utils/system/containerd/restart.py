# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Change containerd's files and restart it, rolling back if the daemon then does not answer.

The previous contents are recorded before any file is written. The record is removed when the restarted daemon
answers, or when it runs and did not answer before the change either. Otherwise the files are restored byte for byte
and containerd is restarted again. The record then identifies the rejected configuration, which is not retried until
the next boot. If a pass is killed, the next pass of any unit resumes from the record.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any, NamedTuple

from ...engine.file_steps import REWRITE_REASON, file_matches
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.state_format import Fields, StateFile
from ...engine.step import Effect, Step, fail, remove, write
from ..container_runtime import refuse_link
from ..systemd.model import ACTIVE_STATES, active_query
from ..systemd.steps import control
from .model import CHANGE_RECORD, CONFIG, CRI_VERSION_CALL, RESTART_FOLLOW_UP, SERVICE, UNIT_FILE, Containerd

CHANGING = "changing"
RESTORING = "restoring"
REFUSED = "refused"
IF_RECORD_REMOVED = "if containerd is not running, restore its previous configuration manually"
RESTART_TIMEOUT = 300.0  # seconds, more than systemd gives a service to stop and to start
JOURNAL_QUERY = ("journalctl", "--unit", UNIT_FILE, "--boot", "--lines=30", "--output=cat", "--no-pager")


class Change(NamedTuple):
    """The change record: its phase, the unit that started it, a digest of the candidate, and the previous files.

    `by` is the unit with the pending restart. `was` is why the daemon did not answer before the change ("" if it
    did), `why` is why it did not afterwards, and `boot_id` is the boot of that failure. The field names are stored
    keys.
    """

    phase: str
    unit: str
    candidate: str
    by: str
    files: Mapping[str, File | None] = {}
    was: str = ""
    why: str = ""
    boot_id: str = ""


class Edit(NamedTuple):
    """A file's new text, or None to remove it. `needs_restart` is false if only its mode changes."""

    path: str
    text: str | None
    action: str
    mode: int = 0o644
    needs_restart: bool = True


def _decode(fields: Fields) -> Change:
    files: dict[str, File | None] = dict.fromkeys(fields["files"])
    for path, saved in fields["files"].items():
        if saved is not None:
            files[path] = File(saved["text"], saved["mode"])
    return Change(**{key: fields[key] for key in Change._fields if key != "files"}, files=files)


def _is_valid_record(record: dict[str, Any]) -> bool:
    files = record.get("files")
    return (
        all(isinstance(record.get(key), str) for key in Change._fields if key != "files")
        and isinstance(files, dict)
        and all(saved is None or _is_saved_file(saved) for saved in files.values())
    )


def _is_saved_file(saved: Any) -> bool:
    return isinstance(saved, dict) and isinstance(saved.get("text"), str) and isinstance(saved.get("mode"), int)


def _encode(change: Change) -> Fields:
    files: dict[str, Any] = dict.fromkeys(change.files)
    for path, file in change.files.items():
        if file is not None:
            files[path] = {"text": file.text, "mode": file.mode}
    return {**change._asdict(), "files": files}


FILE = StateFile(CHANGE_RECORD, is_valid=_is_valid_record, decode=_decode, encode=_encode, if_lost=IF_RECORD_REMOVED)


def file_edits(unit: str, observed: Containerd, text: str, config: str, mode: int) -> list[Edit]:
    """Return the edits, with the drop-in before its import: a pass killed between them leaves only an unused file.

    Raises Refused if either path is not a regular file.
    """
    refuse_link(observed.path, observed.ours, unit)
    if config != observed.text:
        refuse_link(CONFIG, observed.config, unit)
    result = []
    if not file_matches(observed.ours, text, mode):
        action = f"Write {observed.path}" if observed.ours is None else f"Update {observed.path}{REWRITE_REASON}"
        result.append(
            Edit(observed.path, text, action, mode, needs_restart=observed.ours is None or observed.ours.text != text)
        )
    if config != observed.text:
        action = f"Create {CONFIG}"
        if observed.text:
            action = f"Import {observed.path.rpartition('/')[0]}/*.toml in {CONFIG}"
        if observed.newly:
            action += f" (also imports {', '.join(observed.newly)})"
        result.append(Edit(CONFIG, config, action, observed.config.mode if observed.config else 0o644))
    result += [Edit(path, None, f"Remove {path} (bcd's drop-in has moved)") for path in observed.stale]
    return result


def plan_edits(
    builder: PlanBuilder,
    unit: str,
    observed: Containerd,
    edits: Sequence[Edit],
    candidate: tuple[str, str],
    history: History,
    start: bool = False,
) -> bool:
    """Plan the edits and the restart. Return True if neither is needed.

    `candidate` has the new texts of config.toml and bcd's drop-in. With `start`, a stopped daemon is started too.
    """
    if not edits and observed.record is None and RESTART_FOLLOW_UP not in history.follow_ups:
        return True
    record = _unfinished_change(observed)
    if _is_restart_due(unit, edits, record, history) and (start or _was_running(observed, record, history)):
        digest = _digest(observed, candidate)
        if _is_refused(observed, digest, history):
            _fail(builder, unit, FILE.parse(observed.record or ""), observed)
        else:
            _plan_edits_and_restart(builder, unit, observed, record, edits, digest)
        return False
    if edits:
        builder.add(*map(_edit_step, edits))
        return False
    if _refused_by(observed, unit):
        action = f"Remove {CHANGE_RECORD} (the rejected configuration is no longer requested)"
        builder.add(remove(CHANGE_RECORD, action))
    return True


def _is_restart_due(unit: str, edits: Sequence[Edit], record: Change | None, history: History) -> bool:
    """Whether an edit needs a restart, or one is pending from this unit's or another unit's unfinished change."""
    if record is not None and record.by != unit:
        return True
    return any(edit.needs_restart for edit in edits) or RESTART_FOLLOW_UP in history.follow_ups


def _plan_edits_and_restart(
    builder: PlanBuilder, unit: str, observed: Containerd, record: Change | None, edits: Sequence[Edit], digest: str
) -> None:
    if _plan_record(builder, unit, observed, record, edits, digest) and observed.daemon is None:
        return  # the next probe reads the daemon's state before any file is written
    builder.add(*map(_edit_step, edits))
    if observed.daemon is None or observed.daemon.active in ACTIVE_STATES:
        _restart(builder, f"Restart {SERVICE} to load its configuration")
    else:
        _restart(builder, f"Start {SERVICE}")


def _edit_step(edit: Edit) -> Step:
    schedules: tuple[str, ...] = ()
    if edit.needs_restart:
        schedules = (RESTART_FOLLOW_UP,)
    if edit.text is None:
        return remove(edit.path, edit.action, schedules=schedules)
    return write(edit.path, edit.text, edit.action, mode=edit.mode, schedules=schedules)


def _was_running(observed: Containerd, record: Change | None, history: History) -> bool:
    """Whether the daemon runs, or ran when the change began and has not been stopped since."""
    if record is not None:
        return bool(observed.daemon.active != "inactive")
    return history.ask(active_query(UNIT_FILE)).rc == 0


def _plan_record(
    builder: PlanBuilder, unit: str, observed: Containerd, record: Change | None, edits: Sequence[Edit], digest: str
) -> bool:
    """Plan the change record, and return whether there is one. Files that it already has predate the change and are
    kept.

    A pending restart without edits gets no record, because the previous files are no longer known.
    """
    previous = {edit.path: _observed_file(observed, edit.path) for edit in edits if edit.needs_restart}
    if record is None and not previous:
        return False
    files = {**previous, **(record.files if record else {})}
    was = record.was if record else ""
    runs = observed.daemon is not None and observed.daemon.active in ACTIVE_STATES
    if observed.daemon is not None and runs and (record is None or is_untouched(observed, record)):
        was = observed.daemon.silent
    change = Change(CHANGING, unit, digest, unit, files, was)
    if record is None or change != record:
        action = f"Back up the {SERVICE} configuration to {CHANGE_RECORD}"
        builder.add(FILE.write_step(change, action, schedules=(RESTART_FOLLOW_UP,)))
    return True


def is_untouched(observed: Containerd, record: Change) -> bool:
    """Whether no file of the change has been written yet."""
    return all(_is_as_before(observed.former[path], saved) for path, saved in record.files.items())


def _is_as_before(current: File | None, saved: File | None) -> bool:
    if current is None or saved is None:
        return current is saved
    return (current.text, current.mode) == (saved.text, saved.mode)


def _observed_file(observed: Containerd, path: str) -> File | None:
    if path == observed.path:
        return observed.ours
    return observed.stale.get(path, observed.config)


def _digest(observed: Containerd, candidate: tuple[str, str]) -> str:
    """Return a digest of everything that containerd will read, so that a correction to any file allows a retry."""
    read = [*candidate, *((drop_in.path, drop_in.text) for drop_in in observed.read)]
    return sha256(json.dumps(read).encode()).hexdigest()


def _restart(builder: PlanBuilder, action: str) -> None:
    """Plan the restart. Exit status 1 is accepted, because the next probe checks whether the daemon answers."""
    step = control(
        "restart",
        UNIT_FILE,
        action,
        completes=(RESTART_FOLLOW_UP,),
        barrier=True,
        effects=(Effect("answers", CRI_VERSION_CALL),),
    )
    builder.add(step._replace(ok=(0, 1), timeout=RESTART_TIMEOUT))


def _unfinished_change(observed: Containerd) -> Change | None:
    if observed.record is None:
        return None
    change = FILE.parse(observed.record)
    return None if change.phase == REFUSED else change


def _refused_by(observed: Containerd, unit: str) -> bool:
    if observed.record is None:
        return False
    change = FILE.parse(observed.record)
    return (change.phase, change.unit) == (REFUSED, unit)


def _is_refused(observed: Containerd, candidate: str, history: History) -> bool:
    if observed.record is None:
        return False
    change = FILE.parse(observed.record)
    return (change.phase, change.candidate, change.boot_id) == (REFUSED, candidate, history.boot_id)


def resume_change(builder: PlanBuilder, unit: str, observed: Containerd, history: History) -> bool:
    """Confirm or roll back an unfinished change. Return whether the caller may plan file changes.

    The daemon is not judged while a restart is pending or belongs to another unit, because it may not have read the
    files yet, nor if somebody has stopped it.
    """
    change = _unfinished_change(observed)
    if change is None:
        return True
    if change.phase == CHANGING:
        if RESTART_FOLLOW_UP in history.follow_ups or change.by != unit or observed.daemon.active == "inactive":
            return True
        if not observed.daemon.silent or (change.was and observed.daemon.active in ACTIVE_STATES):
            builder.add(remove(CHANGE_RECORD, f"Remove {CHANGE_RECORD} ({SERVICE} runs with the new configuration)"))
            return True
        change = change._replace(phase=RESTORING, why=_failure_reason(observed, history))
    _restore(builder, unit, observed, change._replace(by=unit), history)
    return False


def _restore(builder: PlanBuilder, unit: str, observed: Containerd, change: Change, history: History) -> None:
    """Plan to restore the previous files, restart with them, and record the rejected candidate."""
    due = RESTART_FOLLOW_UP in history.follow_ups
    if change != FILE.parse(observed.record or ""):
        action = f"Mark the rollback in {CHANGE_RECORD} ({SERVICE} does not respond)"
        builder.add(FILE.write_step(change, action, schedules=(RESTART_FOLLOW_UP,)))
        due = True
    for path, saved in change.files.items():
        current = observed.former[path]
        if saved is None and current is not None:
            builder.add(remove(path, f"Remove {path} ({SERVICE} does not respond)", schedules=(RESTART_FOLLOW_UP,)))
        elif saved is not None and not _is_as_before(current, saved):
            action = f"Restore {path} ({SERVICE} does not respond)"
            builder.add(write(path, saved.text, action, mode=saved.mode, schedules=(RESTART_FOLLOW_UP,)))
        else:
            continue
        due = True
    if due:
        _restart(builder, f"Restart {SERVICE} with its previous configuration")
    refused = Change(REFUSED, change.unit, change.candidate, unit, why=change.why, boot_id=history.boot_id)
    action = f"Mark the configuration as rejected in {CHANGE_RECORD} until the next boot"
    builder.add(FILE.write_step(refused, action))
    _fail(builder, unit, refused, observed)


def _fail(builder: PlanBuilder, unit: str, change: Change, observed: Containerd) -> None:
    """Plan the failed step that reports the rollback."""
    problem = observed.daemon.silent if observed.daemon is not None else ""
    state = f", but it still does not respond ({problem})" if problem else ""
    action = f"Configure {SERVICE}"
    message = (
        f"{unit}: {SERVICE} did not respond with the configuration from {change.unit} ({change.why}). Its previous "
        f"files were restored{state}. Check journalctl -u {SERVICE}, fix the cause and run again. The same "
        "configuration is retried only after a reboot."
    )
    builder.add(fail(action, message, retryable=False))


def _failure_reason(observed: Containerd, history: History) -> str:
    """Return why the CRI does not answer, followed by the daemon's last error in the journal."""
    # containerd logs whole structures in braces, such as its configuration with the registries' credentials.
    lines = [line.partition("{")[0] for line in history.ask(JOURNAL_QUERY).out.splitlines()]
    errors = [
        line for line in lines if "level=fatal" in line or "level=error" in line or line.startswith("containerd:")
    ]
    last = " ".join((errors or lines or [""])[-1].split())[-300:]
    if last:
        return f"{observed.daemon.silent}; {last}"
    return str(observed.daemon.silent)
