# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The last lines of a run: the commands that follow from its hosts' remedies and states.

A command takes only the hosts that its line is about. Their pools' other hosts still count against the budget.
"""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Collection, Mapping, Sequence

from ....module_utils.formats.playbook_commands import AGAIN, IF_NEEDED, RETRY, own_settings
from ....module_utils.formats.playbook_commands import ROLL_BACK as ROLLBACK_SETTING
from ....module_utils.formats.text import counted
from ....module_utils.system.maintenance.patch_record import AWAITS_REBOOT
from ....module_utils.system.maintenance.state import PATCH, REBOOT, REBOOTING, RESET, ROLLOUT, NextRun
from ...command_line import is_launched
from ...next_command import (
    describe_arguments,
    has_limit,
    repeat_command,
    repeat_with_playbook,
    repeat_without_dry_run,
    shell_command,
)
from ...play_hosts import host_pattern
from ...roles.maintenance_settings import ALL
from ..model.blocker import (
    CANNOT_REBOOT_CONTROLLER,
    FAILED_OUTSIDE_RUN,
    OTHER_PATCH,
    PACKAGES_UNAVAILABLE,
    POOL_BLOCKED,
    POOL_LEASED,
    POOL_STOPPED,
    SOAKING,
    WINDOW_CLOSED,
    Blocker,
    Effect,
)
from ..model.names import first_names
from ..model.options import CARRIED, ONE_OFF
from ..model.outcome import WORK
from ..model.schedule import format_moment
from ..model.window import ALWAYS
from ..pool.canaries import advise_override
from .lines import (
    BROKEN_BOOT,
    KERNEL_WAITS,
    LACKS_URGENT,
    NEEDS_REQUEST,
    NEEDS_SPEC,
    NOT_DUE,
    NOT_FULLY_PATCHED,
    NOT_PATCHED,
    NOT_READY,
)
from .run_summary import RunSummary

RUN_ORDER = (REBOOT, PATCH, RESET, ROLLOUT, "converge")
VERBS = {ROLLOUT: "change", PATCH: "patch and reboot", REBOOT: "reboot", RESET: "reset the GPUs of"}
PURPOSES = {
    "keep_draining": "keep the busy hosts drained until a later run",
    "allow_reboot": "reboot the hosts instead",
}
EVENTS = {
    POOL_LEASED: "the other run has ended",
    PACKAGES_UNAVAILABLE: "the package sources are back",
    SOAKING: "the soak has ended",
}
NAMED_CLIENTS = re.compile(r"\s*\bbcd_[a-z]+_pause_(services|containers)=\S*")


class NextSteps:
    """The commands after a run that was typed as `argv`. `selects_units` is whether it left some units out."""

    def __init__(self, summary: RunSummary, argv: Sequence[str], *, selects_units: bool, now: int) -> None:
        self.now = now
        self.selects_units = selects_units
        self.summary = summary
        self.argv = argv
        self.playbook = summary.plan.playbook
        self.own_playbooks = REBOOTING if self.playbook == PATCH else (self.playbook,)  # which its command serves
        self.targets = summary.plan.pool_of.keys()
        blockers = summary.skipped | summary.waiting | summary.failed
        self.controllers = _blocked_controllers(blockers)
        self.to_reboot = [host for host, blocker in blockers.items() if blocker.code == AWAITS_REBOOT]
        manual = {*self.controllers, *self.to_reboot}
        self.blockers = {host: blocker for host, blocker in blockers.items() if host not in manual}
        self.next_runs = {host: run for host, run in summary.next_runs.items() if host not in manual}
        self.awaits_window = any(blocker.code == WINDOW_CLOSED for blocker in summary.waiting.values())
        self.shared, self.remedies = _split_remedies({host: self._settings_of(host) for host in self.targets})
        # The next runs that this run's own command serves
        self.repeats = {host: run for host, run in self.next_runs.items() if self._is_repeat(host, run)}
        self.unfinished = [host for host in self.targets if host in self.blockers or host in self.repeats]
        self.is_unattended = any(pool.is_unattended for pool in summary.pools.values())
        self.restorable = _restorable_hosts(summary)

    def lines(self) -> list[str]:
        """Return the commands in the order to run them, and then the alternatives."""
        is_preview = self.summary.plan.is_dry and bool(self.summary.plan.queue)
        steps = [self._begin()] if is_preview else self._continue()
        if self.to_reboot:
            command = repeat_without_dry_run(self.argv, (), "", self._limit(self.to_reboot))
            steps.insert(0, f"{self._reboot_lead(self.to_reboot)} {command}")
        steps += self._other_needs()
        steps += self._manual_steps()
        alternatives = self._begin_now() if is_preview else self._alternatives()
        if not steps:
            steps.append(self._work_anyway() or self._finished())
        return [f"Next: {steps[0]}", *(f"Then: {step}" for step in steps[1:]), *alternatives]

    def _work_anyway(self) -> str:
        """Return how to reboot or reset the chosen hosts although none needs it, or ""."""
        plan_summary = self.summary.plan_summary
        is_chosen = has_limit(self.argv) or plan_summary.outside or plan_summary.unnamed
        if not is_chosen or self.summary.plan.operations or self.is_unattended:
            return ""
        if self.playbook == RESET:
            command = repeat_command(self.argv, "bcd_reset_gpus=all")
            return f"to reset all GPUs of {first_names(list(self.targets))} anyway, run {command}"
        hosts = [host for host in self.targets if host not in plan_summary.local]
        if self.playbook != REBOOT or not hosts or IF_NEEDED in self.argv:
            return ""
        verb = VERBS[PATCH if plan_summary.has_patch else REBOOT]
        return f"to {verb} {first_names(hosts)} anyway, run {self._new_request(hosts)}"

    def _finished(self) -> str:
        status = repeat_with_playbook(self.argv, "status")
        if NOT_DUE in self.summary.notes:
            since = format_moment(self.now + 1)  # a host that this run has read in its last second must be due too
            command = repeat_command(self.argv, f"bcd_patch_since={since}")
            return f"no further host is due. To install newer updates now, run {command}"
        if self.selects_units:
            return f"nothing is left to do for the units and hosts of this run. To check the other units, run {status}"
        if self.summary.plan_summary.outside or self.summary.plan_summary.unnamed:
            return f"nothing is left to do on the hosts of this run. To check them, run {status}"
        return f"nothing is left to do. To check the fleet, run {status}"

    def _settings_of(self, host: str) -> tuple[str, ...]:
        return tuple(self.blockers[host].remedy.settings) if host in self.blockers else ()

    def _is_repeat(self, host: str, run: NextRun) -> bool:
        """Return whether this run's command serves the host. With IF_NEEDED, it would take other hosts too."""
        if host in self.summary.waiting:
            return True
        if run.needs_repair:
            return False
        plan_summary = self.summary.plan_summary
        needs_other_patch = host in self.blockers and self.blockers[host].code == OTHER_PATCH
        if plan_summary.has_patch and (needs_other_patch or host in plan_summary.other_drains):
            return False
        if self.playbook in REBOOTING and run.playbook == RESET and self._settings_of(host):
            return True  # the reboot that takes the place of its reset lacks only those
        is_own = run.playbook in self.own_playbooks and IF_NEEDED not in run.settings
        return is_own and (host in self.targets or RETRY in run.settings)

    def _begin(self) -> str:
        plan = self.summary.plan
        closed = self.summary.plan_summary.closed_windows
        due = {host for host, operation in plan.operations.items() if operation == WORK}
        in_window = due.difference(closed)
        purpose = f"{VERBS[self.playbook]} {counted(len(in_window or due), 'host')}" if due else "begin"
        if closed and in_window:
            purpose += " whose window is open"
        wait = "wait until the window is open, and " if closed and not in_window else ""
        return f"this was a dry run. To {purpose}, {wait}run {self._without_dry_run()}"

    def _begin_now(self) -> list[str]:
        command = self._without_dry_run(f"bcd_{self.playbook}_window={ALWAYS}")
        return [f"Or, to ignore the window, run {command}"] if self.summary.plan_summary.closed_windows else []

    def _without_dry_run(self, *settings: str) -> str:
        switch = f"bcd_{self.playbook}_dry_run" if self.summary.plan_summary.has_dry_run_variable else ""
        return repeat_without_dry_run(self.argv, self._own([*self.shared, *settings]), switch)

    def _continue(self) -> list[str]:
        steps = [
            *self._other_playbooks(),
            *self._remedy_steps([host for host in self.remedies if host in self.repeats]),  # they may block the others
            *self._own_playbook(),
            *self._remedy_steps([host for host in self.remedies if host not in self.repeats]),
        ]
        if steps:
            return steps
        if hosts := self._within_reach(self.summary.plan_summary.left_to_do):
            work = "rollout" if self.playbook == ROLLOUT else "request"
            return [f"to finish the {work} on {first_names(hosts)}, run {self._repeat_for(hosts)}"]
        hosts = self._within_reach(self.summary.plan_summary.outside)
        if self.playbook == ROLLOUT and self.summary.changed and hosts:
            preview = self._repeat_for(hosts, "bcd_rollout_dry_run=true")  # their sections are unknown
            return [f"this run left out {first_names(hosts)}. To see what is left to change there, run {preview}"]
        return []

    def _within_reach(self, hosts: Sequence[str]) -> list[str]:
        """Return the hosts that this run's command can take. No limit gets past the `when` of the site's import."""
        return [host for host in hosts if host not in self.summary.plan_summary.excluded]

    def _other_needs(self) -> list[str]:
        summary = self.summary
        steps = []
        if due := summary.notes.get(NEEDS_REQUEST, {}).keys() - summary.next_runs.keys():
            command = self._command(self.playbook, [IF_NEEDED], sorted(due))
            steps.append(f"to reboot the hosts that need it, {self._reboot_lead(due)} {command}")
        if hosts := list(summary.notes.get(NEEDS_SPEC, ())):
            steps.append(f"for {first_names(hosts)}, run the rollout with their NodeSpecs.")
        if hosts := list(summary.notes.get(NOT_READY, ())):
            command = repeat_command(self.argv, limit=self._limit(hosts))
            steps.append(f"for {first_names(hosts)}, resolve the wait above, then run {command}")
        if hosts := list(summary.notes.get(LACKS_URGENT, ())):
            names = first_names(hosts)
            steps.append(f"to have later runs patch {names}, put that bcd_patch_since into the inventory files.")
        if incomplete := list(summary.notes.get(NOT_FULLY_PATCHED, ())):
            again = repeat_command(self.argv, limit=self._limit(incomplete))
            command = again if self.playbook == PATCH else self._new_request(incomplete)
            steps.append(f"for {first_names(incomplete)}, apply the fix above, and run {command}")
        handled = {*incomplete, *self.blockers, *self.controllers, *self.to_reboot, *summary.plan.operations}
        if hosts := sorted({*summary.notes.get(NOT_PATCHED, ()), *(summary.overdue.keys() - handled)}):
            steps.append(f"to patch {first_names(hosts)}, run {self._new_request(hosts)}")
        return steps

    def _new_request(self, hosts: Sequence[str]) -> str:
        """Return the command with a request that no host has finished yet, and that is for only these."""
        name = ONE_OFF + time.strftime("%Y-%m-%dT%H:%M", time.gmtime(self.now))
        return repeat_command(self.argv, f"bcd_{self.playbook}_request={name}", limit=self._limit(hosts))

    def _reboot_lead(self, hosts: Collection[str]) -> str:
        """Return the words before a command that reboots on need. On the controller, it can only verify."""
        local = [host for host in self.summary.plan_summary.local if host in hosts]
        return f"reboot {first_names(local)} yourself, then run" if local else "run"

    def _manual_steps(self) -> list[str]:
        """Return the work that no playbook can do from here."""
        summary = self.summary
        steps = list(map(self._controller_step, self.controllers))
        if KERNEL_WAITS in summary.notes:
            steps.append("update the kernels that are kept back, as described above.")
        if hosts := list(summary.notes.get(BROKEN_BOOT, ())):
            steps.append(f"repair the next boot of {first_names(hosts)}, as described above.")
        if summary.kept_out:
            steps.append(f"for {first_names(summary.kept_out)}, resolve the cause of the drain or cordon, and lift it.")
        if any(outcome.not_back for outcome in summary.outcomes.values()):
            steps.append("start or repair what did not come back, if you need it.")
        return steps

    def _controller_step(self, host: str) -> str:
        """Return the step for the host that runs Ansible. This run's command may have a local connection."""
        limit = describe_arguments(["--limit", host_pattern([host])])
        step = f"for {host}, run the playbook from another machine, over ssh, adding {limit}."
        if self.summary.plan_summary.has_patch:
            command = shell_command(self.argv, PATCH, "bcd_patch_unattended=false", CARRIED, host)
            return f"{step} Or, in a shell on that host, run {command}"
        return f"{step} Or reboot it yourself." if self.playbook in REBOOTING else step

    def _remedy_steps(self, hosts: Sequence[str]) -> list[str]:
        """Return one command for each group of hosts with the same remedy."""
        groups: dict[tuple[str, ...], list[str]] = {}
        for host in hosts:
            groups.setdefault((*self._settings_to_resume(host), *self.remedies[host]), []).append(host)
        steps = []
        for settings, group in groups.items():
            lead = "resolve the reasons above, then run" if AGAIN in settings else "run"
            steps.append(f"for {first_names(group)}, {lead} {self._repeat_for(group, *settings)}")
        return steps

    def _settings_to_resume(self, host: str) -> Sequence[str]:
        """Return the settings of the host's unfinished work. A run that has a patch keeps its own."""
        if host not in self.repeats or self.summary.plan_summary.has_patch:
            return ()
        return self.repeats[host].settings

    def _other_playbooks(self) -> list[str]:
        groups: dict[tuple[str, tuple[str, ...], bool], list[str]] = {}
        for playbook in RUN_ORDER:
            for host, run in self.next_runs.items():
                if run.playbook == playbook and host not in self.repeats and not self._awaits_repair(host, run):
                    groups.setdefault((playbook, tuple(run.settings), run.needs_repair), []).append(host)
        steps = []
        for (playbook, settings, needs_repair), hosts in groups.items():
            lead = "fix the host or its settings, then run" if RETRY in settings else "run"
            if needs_repair:
                lead = "power off, check or replace the GPU, power on, and run"
            elif IF_NEEDED in settings:
                lead = self._reboot_lead(hosts)
            steps.append(f"for {first_names(hosts)}, {lead} {self._command(playbook, settings, hosts)}")
        return steps

    def _awaits_repair(self, host: str, run: NextRun) -> bool:
        """Return whether the host's failed patch would only fail again, because the rollout that repairs it has."""
        has_tried = self.playbook == ROLLOUT and self.summary.plan.operations.get(host) == WORK
        return has_tried and run.playbook == PATCH and host in self.summary.failed

    def _own_playbook(self) -> list[str]:
        culprits = {host for host, run in self.repeats.items() if RETRY in run.settings}.union(self.restorable)
        if culprits:
            return self._retry(sorted(culprits))
        if self.remedies.keys() >= {*self.repeats, *filter(self._needs_repeat, self.blockers)}:
            return []
        if self.summary.waiting.keys() >= {*self.repeats, *self.blockers}:
            return [f"when {self._awaited_event()}, run {repeat_command(self.argv, limit=self._rest())}"]
        settings = [setting for host in self.repeats for setting in self._settings_to_resume(host)]
        limit = self._limit(self.unfinished) if settings and self.playbook != ROLLOUT else self._rest()
        if outside := [pool.culprit for pool in self.summary.pools.values() if pool.stop_code == FAILED_OUTSIDE_RUN]:
            limit = [*(limit or self.targets), *outside]
        return [f"resolve the reasons above, then run {self._repeat_for(limit, *settings)}"]

    def _awaited_event(self) -> str:
        if self.awaits_window:
            return "the window is open"
        codes = {blocker.code for blocker in self.summary.waiting.values()}
        return next((event for code, event in EVENTS.items() if code in codes), "the jobs have ended")

    def _retry(self, culprits: list[str]) -> list[str]:
        if not self.targets.isdisjoint(culprits):
            return [f"fix the host or its settings, then run {self._repeat(RETRY)}"]
        retry = f"fix the cause, then run {self._repeat_for(culprits, RETRY)}"
        return [
            f"run the rollout on {first_names(culprits)} too. Only that clears the failure: {retry}",
            f"run {self._repeat()}",
        ]

    def _needs_repeat(self, host: str) -> bool:
        """Return whether the host needs this run again. A sick host's reboot takes the place of a reset or a reboot."""
        run = self.summary.next_runs.get(host)
        if run is None or self.playbook == ROLLOUT:
            return True
        return not (IF_NEEDED in run.settings or run.needs_repair)

    def _alternatives(self) -> list[str]:
        prefix = f"bcd_{self.playbook}_"
        offered = {option for blocker in self.blockers.values() for option in blocker.remedy.alternatives}
        lines = []
        for option, purpose in PURPOSES.items():
            if option in offered:
                lines.append(f"Or, to {purpose}, run {self._repeat(f'{prefix}{option}=true')}")
        lines += self._overrides() if self.playbook in REBOOTING else self._without_culprits()
        if self.awaits_window:
            lines.append(f"Or, to begin now, run {self._repeat(f'{prefix}window={ALWAYS}')}")
        if restorable := [host for host in self.restorable if host in self.targets]:
            settings = [ROLLBACK_SETTING]
            if self.summary.plan_summary.is_retry:  # which would apply the change again
                settings.append("bcd_rollout_retry=false")
            lines.append(f"Or, to restore the failed hosts, run {self._repeat_for(self._limit(restorable), *settings)}")
        return lines

    def _overrides(self) -> list[str]:
        """Return the commands that go past the hosts that stop their pools. Later runs need the larger budget too."""
        plan = self.summary.plan
        pools = {it.remedy.override: plan.pool_of[host] for host, it in self.blockers.items()}
        stopping = [host for host, it in self.summary.failed.items() if it.effect is Effect.STOP_POOL]
        stopped = [host for host, it in self.summary.skipped.items() if it.code in (POOL_STOPPED, POOL_BLOCKED)]
        for name in {plan.pool_of[host] for host in stopped}.difference(plan.taken):
            if hosts := [host for host in stopping if plan.pool_of[host] == name]:
                pools[advise_override(hosts, self.playbook).remedy.override] = name
        lines = []
        for override in sorted(pools.keys() - {""}):
            pool = self.summary.pools[pools[override]]
            returning = {*pool.releasable, *pool.draining()}.difference(self.summary.failed)
            lasting = len(pool.unavailable.keys() - returning)
            lead = "run"
            if lasting >= pool.budget:
                budget = f"bcd_{self.playbook}_max_unavailable"
                lead = f"raise {budget} to {lasting + 1} in the inventory files, and run"
            hosts = override.partition("=")[2].split(",")
            lines.append(f"Or, if the fault is only in {first_names(hosts)}, {lead} {self._repeat(override)}")
        return lines

    def _without_culprits(self) -> list[str]:
        """Advise how to omit hosts that cannot be repaired soon. A control node stays, because its peers count it."""
        plan = self.summary.plan
        pools = {plan.pool_of[host] for host in self.summary.skipped}
        culprits = {
            self.summary.culprit_of(pool) for pool in pools if self.summary.pools[pool].stop_code != POOL_LEASED
        }
        hosts = sorted(culprits - {"", *plan.control_nodes})
        if not hosts:
            return []
        them = "it" if len(hosts) == 1 else "them"
        fix = f"take {them} out of the inventory files, and run again"
        line = f"Or, if the fault is only in {first_names(hosts)}, {fix}."
        return [f"{line} Never take out a control node." if plan.control_nodes else line]  # one that is down is unknown

    def _repeat(self, *settings: str) -> str:
        """Return this run's command with more settings."""
        return repeat_command(self.argv, *self._own([*self.shared, *settings]), limit=self._rest())

    def _rest(self) -> list[str]:
        """Return the limit that keeps this run's command from the hosts that it has finished, if it needs one.

        A rollout, a reboot and a timer pass over those. By hand, patch would install whatever has appeared since, and
        reset would reset the named GPUs again.
        """
        is_repeatable = self.is_unattended or self.playbook in (ROLLOUT, REBOOT)
        return [] if is_repeatable else self._limit(self.unfinished)

    def _limit(self, hosts: Sequence[str]) -> list[str]:
        """Return the limit with which this run's command takes only these hosts, or [] if it does so already."""
        return [] if self.targets == set(hosts) else list(hosts)

    def _own(self, settings: Sequence[str]) -> list[str]:
        return own_settings(self.playbook, settings)

    def _repeat_for(self, limit: Sequence[str], *settings: str) -> str:
        """Return this run's command with another limit, if any. Names and remedies reach no host outside the run."""
        if self.targets >= set(limit):
            return repeat_command(self.argv, *self._own([*settings, *self.shared]), limit=limit)
        return repeat_command(_without_names(self.argv), *self._own(settings), *self._widened(limit), limit=limit)

    def _widened(self, limit: Sequence[str]) -> list[str]:
        """Return the setting for a limit beyond this run's bcd_hosts. A launched job gets it in place of any limit."""
        if is_launched() or set(limit).isdisjoint(self.summary.plan_summary.unnamed):
            return []
        return [f"bcd_hosts={shlex.quote(host_pattern(limit))}"]

    def _command(self, playbook: str, settings: Sequence[str], hosts: list[str]) -> str:
        """Return the command of a playbook for only these hosts."""
        limit = self._limit(hosts)
        if playbook in self.own_playbooks:
            return self._repeat_for(limit, *settings)
        if (
            self.summary.plan_summary.outside or self.summary.plan_summary.unnamed
        ):  # a job's survey or a site's play chose them
            limit = hosts
        argv = self.argv if self.targets >= set(hosts) else _without_names(self.argv)
        carried = CARRIED if playbook in ALL else ()
        more = [*own_settings(playbook, settings), *self._widened(limit)]
        return repeat_with_playbook(argv, playbook, more, carried, limit)


def _blocked_controllers(blockers: Mapping[str, Blocker]) -> list[str]:
    """Return the hosts that run Ansible, and that no command from this machine can reboot."""
    return [host for host, it in blockers.items() if it.code == CANNOT_REBOOT_CONTROLLER and not it.remedy.settings]


def _split_remedies(remedies: Mapping[str, tuple[str, ...]]) -> tuple[tuple[str, ...], dict[str, tuple[str, ...]]]:
    """Return the settings for the whole run's command if every host has the same remedy, or else those of each host."""
    distinct = set(remedies.values())
    if len(distinct) == 1:
        return distinct.pop(), {}
    return (), {host: settings for host, settings in remedies.items() if settings}


def _restorable_hosts(summary: RunSummary) -> list[str]:
    if summary.plan.playbook != ROLLOUT:
        return []
    return [host for host, run in summary.next_runs.items() if run.can_roll_back]


def _without_names(argv: Sequence[str]) -> list[str]:
    """Return a command line without the clients that it names. On another host, their namesakes may run jobs."""
    words: list[str] = []
    for word in argv:
        rest = NAMED_CLIENTS.sub("", word)
        if rest or not word:
            words.append(rest)
        else:
            words.pop()  # its -e
    return words
