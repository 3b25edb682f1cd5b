# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The callback pass_report."""

from __future__ import annotations

DOCUMENTATION = r"""
name: pass_report
type: aggregate
short_description: Summarize each host in a table at the end of a run
version_added: 0.1.0
description:
  - After the recap, prints a table with each host's state, changed units, waits and failures. Failed hosts come first.
    The state V(progressing) comes with its cause, such as C(progressing (reboot\)). Lines wrap at 120 columns.
  - Below the table, prints every reason in full, whether a retry may help after a failure, and the units' conditions
    and notes. A message that several hosts share is printed once, even if it contains each host's own name.
  - For a plan or with C(--check), also lists the steps that each host would take. In a run that applies changes, the
    C(changed) column lists only applied changes.
  - Lists the units that were or would be removed, removals that are waiting or have failed, and released holds.
  - An error that the play ignores or rescues does not make a host V(failed), unless Ansible's recap counts the host as
    failed or unreachable. If it leaves a unit failed, the host's state is V(ignored). Any other such error is a note.
  - Ends with the commands that would end the waits. The roles and playbooks leave plans and waits to this callback.
  - In an AWX job, also prints the end of each long diff, which AWX's Output page cuts off.
  - Prints nothing if the run used none of the collection's modules.
  - During the run, shows a progress line at the bottom of the terminal, with the number of hosts that have finished the
    task and the hosts that have been running longest. The line is erased before any other output and at the end. It is
    not shown with C(--step) or the task debugger.
  - All units of a host run in one task, so the line cannot show their progress.
  - The line overwrites prompts from C(ssh) itself, such as whether to trust a host key. Accept the keys beforehand, or
    set O(progress=never).
options:
  progress:
    description:
      - When to show the progress line.
      - V(auto) shows it if standard output is an interactive terminal. It is off in AWX and ansible-runner jobs, which
        set E(AWX_ISOLATED_DATA_DIR), if E(CI) is set, and on a dumb terminal. Forcing colours has no effect on it.
      - V(always) shows it on any terminal. Without a terminal, it is printed as a log line every O(slow) seconds while
        a task runs.
      - V(never) turns it off.
    type: str
    choices: [auto, always, never]
    default: auto
    env:
      - name: BCD_PASS_PROGRESS
    ini:
      - section: callback_pass_report
        key: progress
  slow:
    description:
      - The number of seconds after which the progress line shows C(waiting for) instead of C(running).
    type: int
    default: 30
    env:
      - name: BCD_PASS_SLOW
    ini:
      - section: callback_pass_report
        key: slow
  json_path:
    description:
      - A file to which the report is written as JSON at the end of the run. Its directory must exist. The file is
        replaced atomically, and only the account that runs Ansible can read it.
      - Each host has V(state), V(planned) (true if nothing was applied), V(changed) (units), V(waits_for) and V(failed)
        (units by reason), and the messages V(failures), V(waits), V(conditions), V(notes) and V(steps). The state of a
        host that has drift or waits for something is V(progressing).
      - V(removed) lists units and V(released) lists holds, which are predictions if the host is V(planned). V(removing)
        and V(releasing) list the unfinished ones.
      - If the file cannot be written, the callback prints a warning. The run's exit status does not change.
    type: path
    env:
      - name: BCD_PASS_JSON
    ini:
      - section: callback_pass_report
        key: json_path
requirements:
  - Add V(bettercompute.bcd.pass_report) to C(callbacks_enabled).
author:
  - bettercompute (@bettercompute)
"""

import os
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

from ansible import constants, context
from ansible.plugins.callback import CallbackBase

from ..plugin_utils.command_line import is_launched
from ..plugin_utils.files import PRIVATE, as_json, write_atomically
from ..plugin_utils.report.document import task_error
from ..plugin_utils.roles.failure import unfold_failure
from ..plugin_utils.terminal.events import as_events, end_of_diff
from ..plugin_utils.terminal.layout import wrap
from ..plugin_utils.terminal.pass_table import PassReport
from ..plugin_utils.terminal.progress import Progress
from ..plugin_utils.terminal.status_line import TERMINAL_ERRORS, PlainLines, TerminalLine, wants_terminal_line

COLLECTION_PREFIX = "bettercompute.bcd."
DEBUG_STRATEGIES = ("debug", "ansible.builtin.debug")  # these prompt after each failure


class CallbackModule(CallbackBase):
    """Shows a progress line during the run, and a table of the modules' results at its end."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "bettercompute.bcd.pass_report"
    CALLBACK_NEEDS_ENABLED = True

    def __init__(self) -> None:
        super().__init__()
        self._pass = PassReport()
        self._hidden: dict[str, bool] = {}  # for each host, whether the result hidden by no_log is a failure
        self._becomes = False  # whether a task of this collection had the keyword become
        self._progress = Progress()
        self._lock = threading.Lock()  # guards _progress, which the line's thread reads
        self._line: TerminalLine | PlainLines | None = None

    # Plays and tasks have no public identifier, so the progress line uses `_uuid`, as Ansible's own callbacks do.

    def v2_playbook_on_play_start(self, play: Any) -> None:
        """Start tracking a play or its next batch."""
        batch, total = _batch_hosts(play)
        with self._lock:
            self._progress.begin(str(play._uuid), batch, total)
        if self._line is None:
            self._open_line(play)

    def v2_playbook_on_vars_prompt(self, *_arguments: Any, **_keywords: Any) -> None:
        """Remove the progress line until the play starts, because a prompt writes to the terminal directly."""
        self._close_line()

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:
        """Register a task."""
        self._start_task(task)

    def v2_playbook_on_handler_task_start(self, task: Any) -> None:
        """Register a handler."""
        self._start_task(task)

    def v2_runner_on_start(self, host: Any, task: Any) -> None:
        """Mark a host as running."""
        with self._lock:
            self._progress.start(host.get_name(), task._uuid, time.monotonic())

    def v2_runner_retry(self, result: Any) -> None:
        """Show an `until` retry beside the host."""
        self._note(result, "retrying")

    def v2_runner_on_ok(self, result: Any) -> None:
        """Record a result."""
        self._record(result)
        self._finish_task(result)

    def v2_runner_on_skipped(self, result: Any) -> None:
        """Mark a skipped host as finished."""
        self._finish_task(result)

    def v2_runner_item_on_ok(self, result: Any) -> None:
        """Record a loop item's result."""
        self._record(result)
        self._note_item(result)

    def v2_runner_item_on_failed(self, result: Any) -> None:
        """Record a loop item's failure."""
        self._record_failure(result)
        self._note_item(result)

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        """Record a failure."""
        if "results" not in _part(result, "result"):  # a loop's items were already recorded
            self._record_failure(result)
        self._finish_task(result, lost=not ignore_errors)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        """Record an unreachable host."""
        why = f"Unreachable: {_part(result, 'result').get('msg') or 'no reason given'}"
        self._pass.add_error(_part(result, "host").get_name(), why, is_bcd_task=_is_bcd_task(result))
        self._finish_task(result, lost=True)

    def v2_on_file_diff(self, result: Any) -> None:
        """In a job, print the end of a long diff."""
        if not is_launched() or not _action(result).startswith(COLLECTION_PREFIX):
            return
        values = _part(result, "result")
        items = values.get("results", ()) if _part(result, "task").loop else [values]
        diffs = [self._get_diff(item["diff"]) for item in items if item.get("changed") and item.get("diff")]
        for event in end_of_diff("".join(diffs), _part(result, "host").get_name()):
            self._display.display(event)

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Print the table and write the JSON file."""
        self._close_line()
        for host in sorted(host for host, failed in self._hidden.items() if failed):
            self._pass.add_error(host, "The task failed, and no_log hides the reason.")
        self._pass.survived(host for host in stats.processed if not (stats.failures.get(host) or stats.dark.get(host)))
        lines = self._pass.lines()
        for remedy in self._pass.remedies(self._becomes):
            lines += wrap(remedy)
        if lines:
            self._display.banner("PASS REPORT")
            for event in as_events("\n".join(lines)):
                self._display.display(event)
        self._write_json()

    def _record(self, result: Any, failed: bool = False) -> bool:
        """Record a result of this collection, and return whether it was one."""
        planned = bool(_part(result, "task").check_mode)
        host = _part(result, "host").get_name()
        self._becomes |= _is_bcd_task(result) and bool(_part(result, "task").become)
        if _is_bcd_task(result) and "censored" in _part(result, "result"):
            self._hidden[host] = bool(result.is_failed())
            return True
        if _action(result) == f"{COLLECTION_PREFIX}_converge":
            return self._pass.add_status(host, {**unfold_failure(_part(result, "result")), "failed": failed}, planned)
        if _action(result) == f"{COLLECTION_PREFIX}_plan" and "registered" in _part(result, "result"):
            self._record_plan(host, _part(result, "result")["registered"])
            return True
        is_plan = _action(result) == f"{COLLECTION_PREFIX}host_plan"
        if not _is_bcd_task(result):
            return False
        is_role = _action(result).startswith(f"{COLLECTION_PREFIX}_")
        return self._pass.add(host, _part(result, "result"), planned, is_plan, failed, is_role=is_role)

    def _record_plan(self, host: str, parts: Mapping[str, Any]) -> None:
        for part in parts.values():
            is_recorded = self._pass.add(host, part, planned=True, is_plan=True, failed=bool(part.get("failed")))
            if part.get("unreachable"):
                self._pass.add_error(host, f"Unreachable: {part['msg']}")
            elif part.get("failed") and not is_recorded:
                self._pass.add_error(host, task_error(part) or "The task failed without a message.")

    def _record_failure(self, result: Any) -> None:
        if not self._record(result, failed=True) and _is_bcd_task(result):
            self._pass.add_error(
                _part(result, "host").get_name(),
                task_error(unfold_failure(_part(result, "result"))) or "The task failed without a message.",
            )

    def _write_json(self) -> None:
        path = self.get_option("json_path")
        if not path:
            return
        try:
            write_atomically(Path(os.path.abspath(path)), as_json(self._pass.document()), PRIVATE)
        except OSError as error:
            self._display.warning(f"pass_report: Cannot write {path}: {error.strerror or error}. Check json_path.")

    def _open_line(self, play: Any) -> None:
        """Open the progress line if it is wanted. The debugger and --step prompt on the terminal, so they get none."""
        mode = self.get_option("progress")
        slow = max(1, int(self.get_option("slow")))
        if (
            mode == "never"
            or constants.ENABLE_TASK_DEBUGGER
            or play.strategy in DEBUG_STRATEGIES
            or context.CLIARGS.get("step")
        ):
            return
        try:
            if wants_terminal_line(mode, sys.stdout, os.environ):
                line: TerminalLine | PlainLines = TerminalLine(self._progress_text)
            elif mode == "always":
                line = PlainLines(self._display.display, self._progress_text, slow)
            else:
                return
            line.open()
        except TERMINAL_ERRORS:
            return
        self._line = line

    def _close_line(self) -> None:
        if self._line is not None:
            self._line.close()
            self._line = None

    def _progress_text(self, columns: int) -> str:
        with self._lock:
            return self._progress.line(time.monotonic(), columns, max(1, int(self.get_option("slow"))))

    def _start_task(self, task: Any) -> None:
        if task.debugger not in (None, "never"):
            self._close_line()
        with self._lock:
            self._progress.task(task._uuid, task.get_name(), run_once=bool(task.run_once))

    def _finish_task(self, result: Any, lost: bool = False) -> None:
        with self._lock:
            self._progress.finish(_part(result, "host").get_name(), _part(result, "task")._uuid, lost)

    def _note_item(self, result: Any) -> None:
        values = _part(result, "result")
        item = values.get("_ansible_item_label", values.get(values.get("ansible_loop_var") or "item", ""))
        if item != "":  # a no_log task has no label
            self._note(result, f"{item} done")

    def _note(self, result: Any, text: str) -> None:
        with self._lock:
            self._progress.note(_part(result, "host").get_name(), text)


def _batch_hosts(play: Any) -> tuple[list[str], int]:
    """Return the hosts of the play's current batch, and the number of hosts in all its batches."""
    known = play.get_variable_manager().get_vars(play=play, include_hostvars=False)
    return [str(host) for host in known["ansible_play_batch"]], len(known["ansible_play_hosts_all"])


def _part(result: Any, name: Literal["host", "task", "result"]) -> Any:
    """Return a part of a task's result. Before ansible-core 2.19, these have only private names."""
    return getattr(result, name if hasattr(result, name) else f"_{name}")


def _action(result: Any) -> str:
    task = _part(result, "task")
    return str(getattr(task, "resolved_action", None) or task.action)


def _is_bcd_task(result: Any) -> bool:
    """Return whether the result belongs in the table. Two actions only repeat what earlier tasks returned."""
    action = _action(result)
    return action.startswith(COLLECTION_PREFIX) and action.removeprefix(COLLECTION_PREFIX) not in ("_show", "_report")
