# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The last lines of a run: the commands that follow from the states in which it leaves its hosts."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from ...module_utils.system.maintenance_state import AGAIN, IF_NEEDED, REBOOT, RESET, RETRY, ROLL_BACK, ROLLOUT, NextRun
from ..next_command import repeat_command, repeat_with_playbook, repeat_without_dry_run
from .advice import CARRIED, advised_settings, offered_settings, without_names
from .control_plane import NEEDS_SPEC
from .messages import INCLUDE_IT, first_names
from .patch import KERNEL_WAITS, NEEDS_REQUEST, OWN_REQUEST
from .plan import Plan
from .waves import RolloutResult
from .window import ALWAYS, CLOSED

ORDER = (REBOOT, RESET, ROLLOUT, "converge")


class NextSteps:
    """`runs` has the next run of each host that needs one. `waiting` hosts need only time."""

    def __init__(
        self,
        plan: Plan,
        result: RolloutResult,
        runs: Mapping[str, NextRun],
        argv: Sequence[str],
        waiting: Collection[str],
    ) -> None:
        self.waiting = waiting
        self.plan, self.argv, self.runs = plan, argv, runs
        self.failed = result.failed
        self.ended = result.ended
        self.open = {**result.left_out, **result.failed}
        self.awaits_window = any(reason.startswith(CLOSED) for reason in self.open.values())
        remedies = {host: advised_settings(self.open.get(host, "")) for host in plan.pool_of}
        is_shared = len(set(remedies.values())) == 1
        self.advised = next(iter(remedies.values())) if is_shared else ()  # for every host of the run
        self.remedies = {host: settings for host, settings in remedies.items() if settings and not is_shared}

    def lines(self, has_losses: bool = False) -> list[str]:
        """Return the commands in the order to run them, and then the alternatives."""
        if self.plan.dry and self.plan.queue:
            command = repeat_without_dry_run(self.argv, self.plan.playbook, *self.advised)
            steps = [f"this was a dry run. To begin, run {command}"]
        else:
            # An unfinished host may block the others.
            unfinished = [host for host, run in self.runs.items() if self._is_repeat(host, run)]
            steps = [
                *self._other_playbooks(),
                *self._remedy_steps([host for host in self.remedies if host in unfinished]),
                *self._own_playbook(),
                *self._remedy_steps([host for host in self.remedies if host not in unfinished]),
            ]
        if not steps and self.plan.held_back:
            command = self._repeat_for(self.plan.held_back)
            work = "rollout" if self.plan.playbook == ROLLOUT else "request"
            steps.append(f"to finish the {work} on {first_names(self.plan.held_back)}, run {command}")
        if not steps and KERNEL_WAITS in self.plan.notes:
            steps.append("update the kernels that are kept back, as described above.")
        if self.plan.notes.get(NEEDS_REQUEST, {}).keys() - self.runs.keys():
            steps.append(f"to reboot the hosts that need it, run {repeat_command(self.argv, IF_NEEDED)}")
        if hosts := list(self.plan.notes.get(NEEDS_SPEC, ())):
            steps.append(f"for {first_names(hosts)}, run the rollout with their NodeSpecs.")
        if has_losses:
            steps.append("start or repair what did not come back, if you need it.")
        if not steps:
            status = repeat_with_playbook(self.argv, self.plan.playbook, "status")
            steps.append(f"nothing is left to do. To check the fleet, run {status}")
        return [f"Next: {steps[0]}", *(f"Then: {step}" for step in steps[1:]), *self._alternatives()]

    def _repeat_for(self, limit: Sequence[str], *settings: str) -> str:
        """Return this run's command with another limit, if any. Names and advice reach no host outside the run."""
        if self.plan.pool_of.keys() >= set(limit):
            return repeat_command(self.argv, *settings, *self.advised, limit=limit)
        return repeat_command(without_names(self.argv), *settings, limit=limit)

    def _remedy_steps(self, hosts: Sequence[str]) -> list[str]:
        """Return one command for each group of hosts with the same remedy."""
        groups: dict[tuple[str, ...], list[str]] = {}
        for host in hosts:
            settings = self.remedies[host]
            run = self.runs.get(host)
            if run and self._is_repeat(host, run) and not self.plan.has_patch:
                settings = (*run.settings, *settings)
            groups.setdefault(settings, []).append(host)
        return [f"for {first_names(it)}, run {self._repeat_for(it, *settings)}" for settings, it in groups.items()]

    def _other_playbooks(self) -> list[str]:
        groups: dict[tuple[str, tuple[str, ...]], list[str]] = {}
        for playbook in ORDER:
            for host, run in self.runs.items():
                if run.playbook == playbook and not self._is_repeat(host, run):
                    groups.setdefault((playbook, tuple(run.settings)), []).append(host)
        steps = []
        for (playbook, settings), hosts in groups.items():
            lead = "fix the host or the section, then run" if RETRY in settings else "run"
            steps.append(f"for {first_names(hosts)}, {lead} {self._command(playbook, settings, hosts)}")
        return steps

    def _is_repeat(self, host: str, run: NextRun) -> bool:
        """Return whether this run's command serves the host. With IF_NEEDED, it would take other hosts too."""
        if host in self.waiting:
            return True
        if self.plan.has_patch and OWN_REQUEST in self.open.get(host, ""):
            return False
        if (self.plan.playbook, run.playbook) == (REBOOT, RESET) and advised_settings(self.open.get(host, "")):
            return True  # the reboot that takes the place of its reset lacks only those
        is_own = run.playbook == self.plan.playbook and IF_NEEDED not in run.settings
        return is_own and (host in self.plan.pool_of or RETRY in run.settings)

    def _command(self, playbook: str, settings: Sequence[str], hosts: list[str]) -> str:
        """Return the command of a playbook for only these hosts."""
        limit = [] if self.plan.pool_of.keys() == set(hosts) else hosts
        if playbook == self.plan.playbook:
            return self._repeat_for(limit, *settings)
        argv = self.argv if self.plan.pool_of.keys() >= set(hosts) else without_names(self.argv)
        shared = CARRIED if playbook in (ROLLOUT, REBOOT, RESET) else ()
        return repeat_with_playbook(argv, self.plan.playbook, playbook, settings, shared, limit)

    def _own_playbook(self) -> list[str]:
        own = {host: run for host, run in self.runs.items() if self._is_repeat(host, run)}
        culprits = [host for host, run in own.items() if RETRY in run.settings] + self._restorable()
        if culprits and self.plan.pool_of.keys().isdisjoint(culprits):
            names = first_names(list(dict.fromkeys(culprits)))
            command = self._repeat_for(sorted(set(culprits)), RETRY)
            return [
                f"run the rollout on {names} too. Only that clears the failure: fix the cause, then run {command}",
                f"run {repeat_command(self.argv, *self.advised)}",
            ]
        if culprits:
            return [f"fix the host or the section, then run {repeat_command(self.argv, *self.advised, RETRY)}"]
        if self.remedies.keys() >= {*own, *filter(self._needs_repeat, self.open)}:
            return []
        if all(host in self.waiting for host in (*own, *self.open)):
            event = "the window is open" if self.awaits_window else "the jobs have ended"
            return [f"when {event}, run {repeat_command(self.argv)}"]
        settings = [] if self.plan.has_patch else [setting for run in own.values() for setting in run.settings]
        command = self._repeat_for(self._wider_limit(), *settings)
        return [f"resolve the reasons above, then run {command}"]

    def _wider_limit(self) -> list[str]:
        """Return the run's hosts and those outside it that have failed since their change, or [] if none has."""
        if not any(INCLUDE_IT in reason for reason in self.open.values()):
            return []
        return list(dict.fromkeys((*self.plan.pool_of, *self.ended.values())))

    def _needs_repeat(self, host: str) -> bool:
        """The reboot of a sick host leaves nothing to do for a reset, or for another reboot."""
        run = self.runs.get(host)
        return run is None or IF_NEEDED not in run.settings or self.plan.playbook == ROLLOUT

    def _restorable(self) -> list[str]:
        return [host for host, run in self.runs.items() if run.can_roll_back and self.plan.playbook == ROLLOUT]

    def _alternatives(self) -> list[str]:
        if self.plan.dry and self.plan.queue:
            return []
        lines = [
            f"Or, to {purpose}, run {repeat_command(self.argv, *self.advised, setting)}"
            for setting, purpose in offered_settings(self.plan.playbook, self.open.values()).items()
        ]
        if self.awaits_window:
            now = f"bcd_{self.plan.playbook}_window={ALWAYS}"
            lines.append(f"Or, to begin now, run {repeat_command(self.argv, *self.advised, now)}")
        if not self.plan.pool_of.keys().isdisjoint(self._restorable()):
            settings = [*self.advised, ROLL_BACK]
            if self.plan.is_retry:  # which would apply the change again
                settings.append("bcd_rollout_retry=false")
            lines.append(f"Or, to restore the failed hosts, run {repeat_command(self.argv, *settings)}")
        sick = [host for host, run in self.runs.items() if run.playbook == RESET and host in self.failed]
        if sick and self.plan.playbook == RESET:
            lines.append(f"Or, if a reset does not help, run {self._command(REBOOT, (IF_NEEDED, AGAIN), sick)}")
        return lines
