# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the shipped action _maintenance_step, with its link, ledger and keepers, without Ansible.

Only their surroundings are replaced: the connection, the clock, the terminal, the ledger's folder and the fork.
"""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible import constants
from ansible.errors import AnsibleConnectionFailure

from ansible_collections.bettercompute.bcd.plugins.action import _maintenance_step
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import controller, keeper, ledger, link
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.plain_lines import format_lines
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call
from tests.unit.maintenance.support.clock import Clock
from tests.unit.maintenance.support.machine import Machine, Result
from tests.unit.maintenance.support.memory_folder import MemoryFolder

RUN: ContextVar[Any] = ContextVar("run")  # whose task this thread runs
SECTION_OPERATIONS = {"host_section": "pass", "host_plan": "plan"}
MACHINE_PIDS = "pid:[4026531836]"
CONTAINER_PIDS = "pid:[4026532501]"


def run_ansible_in(boot_id: str, pid_namespace: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the controller a /proc in this folder."""
    (folder / "sys/kernel/random").mkdir(parents=True)
    (folder / "sys/kernel/random/boot_id").write_text(f"{boot_id}\n")
    (folder / "self/ns").mkdir(parents=True)
    (folder / "self/ns/pid").symlink_to(pid_namespace)
    monkeypatch.setattr(controller, "PROC", folder)


class Action(_maintenance_step.ActionModule):
    """One task, whose modules run on a model machine."""

    def __init__(self, run: Any) -> None:
        self._run = run
        self._task = SimpleNamespace(
            check_mode=run.check, diff="--diff" in run.argv, delegate_to=None, tags=[], module_defaults=[], async_val=0
        )
        self._connection = SimpleNamespace(connected=False, _shell=SimpleNamespace(tmpdir=None))
        self._templar = SimpleNamespace()  # no variable is a template

    def run_step(self, arguments: Result, variables: Result) -> Result:
        RUN.set(self._run)
        return self._run_task(Call("", arguments, {}, {}), variables)

    def _close(self, lines: list[str]) -> Result:
        self._run.last_screen = format_lines(self.ledger.read("printed"))
        return super()._close(lines)

    def _execute(self, call: Call, task_vars: Result, wrap_async: bool = False) -> Result:
        assert call.args.keys() <= call.options.keys()
        check = self._task.check_mode
        return self._send(_operation_name(call), call.args, lambda it: it.run_module(call.module, check, call.args))

    def reboot(self, options: Result, task_vars: Result) -> Result:
        return self._send("reboot", options, Machine.reboot)

    def _send(self, name: str, options: Any, perform: Any) -> Result:
        result = self._run.operate(self.host, name, options, perform)
        if result.get("unreachable"):
            raise AnsibleConnectionFailure(result["msg"])
        return result


def _operation_name(call: Call) -> str:
    if call.args.get("request") in ("record_rollout", "preview_rollout"):
        return f"rollout_state {call.args['arguments']['state']}"
    if call.module == "_maintenance":
        return call.args.get("request", "lease")
    return SECTION_OPERATIONS.get(call.module) or f"{call.module} {call.args.get('state', '')}".strip()


class Transcript:
    """Records the lines that a `Narrator` would print."""

    def __init__(self, host: str) -> None:
        self._host = host

    def say(self, line: str, prints: bool) -> None:
        if prints:
            RUN.get().said.append(f"{self._host}: {line}")

    def close(self) -> None:
        """There are no reminders to stop."""


class CommandLine:
    """The current run's `sys.argv`."""

    @property
    def argv(self) -> list[str]:
        return RUN.get().argv


def _start_keeper(shared: ledger.Ledger, host: str, set_lease: Any) -> None:
    RUN.get().keepers[host] = keeper.Keeper(shared, host, set_lease)


def _lock_keepers(_file: Any, _operation: int) -> None:
    """Each live keeper has a shared lock."""
    if RUN.get().keepers:
        raise BlockingIOError


def _fcntl(flock: Any) -> SimpleNamespace:
    return SimpleNamespace(flock=flock, LOCK_EX=fcntl.LOCK_EX, LOCK_NB=fcntl.LOCK_NB)


@contextmanager
def controller_side(clock: Clock) -> Iterator[None]:
    """Connect the controller's code to the current run."""
    virtual_time = SimpleNamespace(
        time=lambda: clock.now,
        monotonic=lambda: clock.now,
        sleep=lambda seconds: RUN.get().sleep(seconds),
        strftime=time.strftime,
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(constants, "DEFAULT_STDOUT_CALLBACK", "json")  # a program gets each message in full
        patch.setattr(_maintenance_step, "Ledger", lambda: RUN.get().ledger)
        patch.setattr(_maintenance_step, "start_keeper", _start_keeper)
        patch.setattr(_maintenance_step, "sys", CommandLine())
        patch.setattr(_maintenance_step, "secrets", SimpleNamespace(token_hex=lambda _size: next(RUN.get().tokens)))
        patch.setattr(link, "Narrator", Transcript)
        patch.setattr(link, "run_process", os.getppid)
        patch.setattr(link, "time", virtual_time)
        patch.setattr(keeper, "time", virtual_time)
        patch.setattr(keeper, "fcntl", _fcntl(_lock_keepers))
        patch.setattr(ledger, "fcntl", _fcntl(lambda _file, _operation: None))  # one worker runs at a time
        patch.setattr(ledger, "shutil", SimpleNamespace(rmtree=MemoryFolder.rmtree))
        yield
