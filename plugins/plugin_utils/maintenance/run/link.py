# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The `Link` of a host's sequence in a real run: an action plugin's connection, variables and output."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.utils.display import Display

from ...ansible_internals.values import warning_text
from ...transport.request import Call
from ..model.blocker import Blocker
from ..model.canary_state import VersionsRequest
from ..model.parse_facts import published_facts
from ..model.results import Result
from ..remote.stops import CanaryDue
from ..report.progress import Narrator
from .keeper import run_process
from .ledger import Ledger
from .machines import check_answer

# A rollout never forces a worker out of its cluster.
# The plan after a reboot applies nothing, so it has no generation.
NOT_IN_ROLLOUT = ["force_leave", "only", "keep_units"]
NOT_AFTER_REBOOT = [*NOT_IN_ROLLOUT, "generation", "allow_older_generation"]
WITHOUT = {"rollout": NOT_IN_ROLLOUT, "patch": NOT_AFTER_REBOOT, "reboot": NOT_AFTER_REBOOT}


class ActionLink:
    """`action` is the action _maintenance_step. `facts` are those of the last probe, for the user's own tasks."""

    def __init__(self, action: Any, ledger: Ledger, host: str, variables: dict[str, Any]) -> None:
        self._action = action
        self._ledger = ledger
        self._host = host
        self.variables = variables
        self._worker = os.getpid()
        self.narrator = Narrator(host)
        self.lease: dict[str, Any] = dict(ledger.plan().lease)
        self.known: list[str] = []
        self.keep_units: bool | None = None
        self.facts: Result = {}
        self.has_changed = False

    def module(self, name: str, options: Mapping[str, Any], *, check: bool = False) -> Result:
        """Run a module of this collection."""
        spec = import_module(f".....modules.{name}", __name__).OPTIONS
        call = Call(name, {**self.lease, **options} if name == "_maintenance" else options, spec, {})
        result = self._guarded(lambda: self._action.run_module(call, self.variables, check=check))
        self.has_changed |= bool(result.get("changed")) and not check
        facts = published_facts(result)
        if mistake := check_answer(self._ledger, self._host, facts):
            self._action.close_connection()
            return {"unreachable": True, "msg": mistake.message}
        self.facts = facts or self.facts
        return result

    def section(self, options: Mapping[str, Any], *, plan: bool = False) -> Result:
        """Converge or plan the section in the host's variables."""
        without = WITHOUT[self._action.playbook]
        given = {**options, "plan": plan, "without": without, "fail_on": "never", "ignore_rollout": True}
        given["spare_driver"] = False  # maintenance makes the change that other runs leave to it
        given["finds_work"] = False  # and asks what a reboot would end when that is due
        if self.keep_units is not None:
            given.setdefault("keep_units", self.keep_units)
        if "known" in given:
            given["known"] = [*self.known, *given["known"]]
        result = self._guarded(lambda: self._action.run_section(given, self.variables))
        self.has_changed |= bool(result.get("changed"))
        return result

    def reboot(self, message: str, timeout: int) -> Result:
        """Reboot the host and wait until it answers."""
        self.has_changed = True
        return self._guarded(lambda: self._action.reboot({"msg": message, "reboot_timeout": timeout}, self.variables))

    def _guarded(self, operation: Callable[[], Any]) -> Result:
        self._end_if_orphaned()
        try:
            result = dict(operation())
        except AnsibleConnectionFailure as error:
            self._action.close_connection()  # paramiko would keep trying the dead one
            return {"unreachable": True, "msg": str(error)}
        except AnsibleError as error:
            return {"failed": True, "msg": error.message}
        for warning in result.pop("warnings", ()):
            Display().warning(f"{self._host}: {warning_text(warning)}")
        result = {key: value for key, value in result.items() if key not in ("invocation", "diff", "inventory")}
        # A module that breaks down has no result key of its own.
        return {**result, "failed": True} if result.get("rc") and "msg" in result else result

    def _end_if_orphaned(self) -> None:
        """End a worker whose ansible-playbook was killed, or it would go on changing the host."""
        if os.getpid() == self._worker and os.getppid() != run_process():
            os._exit(1)

    def stop_pool(self, cause: Blocker) -> None:
        """Let no further host of the pool begin its change."""
        self._ledger.stop_pool(self._ledger.entry(self._host).member, cause)

    def pool_stopped(self) -> str:
        """Return why the pool has stopped, or ""."""
        return self._ledger.pool(self._ledger.entry(self._host).member.pool).stop_message

    def request_versions(self, request: VersionsRequest) -> Blocker | None:
        """Return why the pool refuses the host a kernel and a driver, or None. Raises CanaryDue."""
        with self._ledger.editing(self._ledger.entry(self._host).member.pool) as pool:
            admission = pool.admit_to_versions(self._host, request)
        if admission.verdict == "wait":
            raise CanaryDue(request)
        return admission.blocker

    def remember(self, name: str, value: Any) -> None:
        """Keep a JSON value of this host for the rest of the run."""
        self._ledger.write(name, self._host, value)

    def recall(self, name: str) -> Any:
        """Return such a value, or None."""
        return self._ledger.read(name, self._host)

    def say(self, line: str, *, prints: bool = True) -> None:
        """Name what the host does now."""
        self.narrator.say(line, prints=prints)

    def clock(self) -> float:
        """Return a time that is the same in every worker."""
        return time.time()

    def sleep(self, seconds: float) -> None:
        """Wait."""
        time.sleep(seconds)
        self._end_if_orphaned()
