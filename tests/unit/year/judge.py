# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What must hold throughout a pool's year. Of bcd's output, it reads only whether a run failed, and for which hosts."""

from __future__ import annotations

from contextlib import contextmanager
from typing import NamedTuple

from tests.unit.lived_in.system_update import DRIVER_UPDATES

from .dates import DAY, HOUR, stamp, start_of
from .faults import AdminDrain, BadUpdate, ForgottenPod
from .hosts import KERNEL_MONTH, release_of
from .timers import LONGEST_DRAIN

OVERDUE = 45 * DAY
LONGEST_IDLE = DAY + 3 * HOUR  # the timers skip some hours
LONGEST_CLOSURE = 90 * HOUR  # of the recipe's window: from Friday at 04:00 to Monday at 22:00


class Patch(NamedTuple):
    """A boot with a month's good release. bcd dates it up to an hour later, when it has verified the host."""

    month: int
    time: float


class Judge:
    """`violations` has the first message for each property, so that one does not hide the others."""

    def __init__(self, pool):
        self.pool = pool
        self.hosts = list(pool.hosts.values())
        self.last_patch = dict.fromkeys(self.hosts, Patch(0, start_of(1)))
        self.taken = {}  # the hosts that the current run took out, each with the month of its patch before
        self.bad_releases = {
            release_of(fault.month).version: set() for fault in pool.faults if isinstance(fault, BadUpdate)
        }
        self.faulty_months = set()
        self.violations = {}
        self.idle_since = {}  # of the hosts that bcd keeps drained without a job
        self.failed_at = 0
        self.failing_timers = set()  # whose last run has failed, as would those of the hours that they skip
        self.alarm_days = set()  # on which a person had to act
        self.control_nodes_rebooting = set()
        self.were_sick = []  # before the current run
        self.awaiting_reset = []  # the sick hosts that the last reset has left in service
        self.patches = self.failed_runs = self.most_out = self.longest_gap = 0

    def report(self, name, message):
        self.pool.log(f"VIOLATION of {name}: {message}")
        self.violations.setdefault(name, f"{stamp(self.pool.clock.now)}: {message}")

    def unpatched(self):
        """Return the hosts that lack this month's release."""
        return [host for host in self.hosts if self.last_patch[host].month < self.pool.month]

    def quiet_months(self):
        return set(range(1, self.pool.month + 1)) - self.faulty_months

    def overdue(self, now):
        return [host for host in self.hosts if now - self.last_patch[host].time >= OVERDUE]

    @contextmanager
    def watching(self, host):
        """Check one operation of bcd on a host."""
        was_out = host.is_out
        for other in self.control_nodes_rebooting - {host}:
            self.report("control nodes", f"{host.name} was in progress while {other.name} rebooted")
        yield
        if host.is_out and not was_out:
            self.taken.setdefault(host, self.last_patch[host].month)
            out = [other.name for other in self.hosts if other.is_out]
            self.most_out = max(self.most_out, len(out))
            if len(out) > self.pool.budget:
                self.report("budget", f"{host.name} was taken out, so that {', '.join(out)} are out")
            if self._has_peer_out(host):
                self.report("control nodes", f"{host.name} was taken out beside another control node")
        if host.has_lost_job:
            self.report("jobs", f"the job on {host.name} was ended")
        if host.fault and (harm := host.fault.harm(host)):
            self.report("others' work", f"{host.name} {harm}")
        if host.release.version in self.bad_releases:
            reached = self.bad_releases[host.release.version]
            reached.add(host.name)
            if len(reached) > 1:
                self.report("canary", f"a bad update has reached {', '.join(sorted(reached))}")

    def _has_peer_out(self, host):
        return host.is_control and any(other.is_control and other.is_out for other in self.hosts if other is not host)

    def _can_be_taken(self, host):
        return host.can_be_taken and not host.runs_ansible and not self._has_peer_out(host)

    def note_shutdown(self, host):
        if host.is_control:
            self.control_nodes_rebooting.add(host)

    def note_boot(self, host):
        self.control_nodes_rebooting.discard(host)
        month = int(host.release.version.partition(".")[0])
        last = self.last_patch[host]
        if month > last.month and host.release.version not in self.bad_releases:
            self.patches += 1
            self.longest_gap = max(self.longest_gap, self.pool.clock.now - last.time)
            self.last_patch[host] = Patch(month, self.pool.clock.now)

    @contextmanager
    def watching_run(self, run):
        self.were_sick = [host for host in self.hosts if host.is_sick]
        self.taken = {}
        yield
        self.failing_timers.discard(run.playbook)
        if run.has_failed:
            self.failing_timers.add(run.playbook)
            self.failed_runs += 1
            self.failed_at = self.pool.clock.now
            self._check_failure(run)
        if run.playbook == "reboot":
            self._check_order()
            self._check_place_for_sick_hosts()
            if silent := [host.name for host in self.overdue(run.started - HOUR) if host.name not in run.named]:
                self.report("overdue", f"the run did not fail for {', '.join(silent)}")
        elif not self._has_broken_host():
            self._check_sick_hosts()

    def _has_broken_host(self):
        return any(fault.fails_runs and fault.hosts for fault in self.pool.active_faults)

    def _awaits_window_for_retest(self):
        """Return whether a repaired host may still wait for its window. Only a test shows bcd the repair."""
        if "bcd_patch_window" not in self.pool.recipe:
            return False
        updates = [fault for fault in self.pool.faults if isinstance(fault, BadUpdate)]
        return any(
            self.last_patch[host].month < fault.month and self.pool.clock.now < fault.ends + LONGEST_CLOSURE
            for fault in updates
            for host in fault.hosts
        )

    def _free_places(self):
        return self.pool.budget - sum(host.is_out for host in self.hosts)

    def _check_sick_hosts(self):
        self.awaiting_reset = [host for host in self.hosts if host.is_sick and self._can_be_taken(host)]
        if self.awaiting_reset and self._free_places() > 0:
            self.report("sick hosts", f"reset has left {self.awaiting_reset[0].name} in service")

    def _check_place_for_sick_hosts(self):
        waiting = [host.name for host in self.awaiting_reset if host.is_sick and host.can_be_taken]
        drained = [host.name for host in self.taken if host.is_out and not host.is_sick]
        if waiting and drained and self._free_places() < len(waiting):
            self.report("sick hosts", f"{drained[0]} has taken the place that {waiting[0]} waits for")

    def _check_failure(self, run):
        pool = self.pool
        overdue_controllers = [host.name for host in self.overdue(pool.clock.now) if host.runs_ansible]
        if overdue_controllers and run.named == overdue_controllers:  # only a person can patch it
            return
        needs_person = any(fault.needs_person(pool) for fault in pool.active_faults)
        if pool.month not in self.faulty_months:
            self.report("quiet months", f"{run.playbook} failed in a month without a fault: {run.summary}")
        elif not (needs_person or self._awaits_window_for_retest() or self.overdue(pool.clock.now)):
            self.report("false alarms", f"{run.playbook} failed with no broken or overdue host: {run.summary}")

    def _check_order(self):
        for waiting in (host for host in self.hosts if self._can_be_taken(host) and not host.fault):
            for host, month in self.taken.items():
                if self.last_patch[waiting].month < month and host not in self.were_sick:
                    self.report("fairness", f"{host.name} was taken again while {waiting.name} still waits")

    def end_hour(self):
        now = self.pool.clock.now
        if self.failing_timers:
            self.alarm_days.add(now // DAY)
        empty = [host for host in self.pool.out_since if not (host.is_booked or host.is_down)]
        idle = [host for host in empty if not isinstance(host.fault, (AdminDrain, ForgottenPod))]
        self.idle_since = {host: self.idle_since.get(host, now) for host in idle}
        for host, since in self.idle_since.items():
            if now - max(since, self.failed_at) > LONGEST_IDLE:
                self.report("idle hosts", f"{host.name} has been drained and empty for a day, and no run has failed")
        self._check_long_drains()

    def _check_long_drains(self):
        """A control node keeps its drain past the limit only if no peer waits for its patch."""
        now = self.pool.clock.now
        peers = [host for host in self.hosts if host.is_control and not (host.is_out or host.runs_ansible)]
        waiting = [host for host in peers if host in self.unpatched()]
        for host, since in self.pool.out_since.items():
            if host.is_control and host.is_booked and waiting and now - since > LONGEST_DRAIN + 3 * HOUR:
                self.report("long drains", f"{host.name} stays drained past its limit while {waiting[0].name} waits")

    def end_month(self):
        """The hosts that a fault has delayed carry it into the next month."""
        if self.pool.month in self.faulty_months and self.unpatched():
            self.faulty_months.add(self.pool.month + 1)
        for host in self.hosts:
            if not (host.fault or host.is_out) and host.faults():
                self.report("workloads", f"{host.name} is in service, but {host.faults()[0]}")

    def end(self):
        for fault in self.pool.faults:
            if not fault.was_met:
                self.report("coverage", f"no run has met {fault}")
        if not self.quiet_months():
            self.report("coverage", "no month was without a fault")
        for fault in self.pool.active_faults:
            self.report("recovery", f"{fault} was never repaired")
        for host in self.hosts:
            if host.is_out or host in self.unpatched():
                self.report("recovery", f"{host.name} ends unpatched or out of service")
            has_kernel = host.kernels.running == self.pool.newest_kernel
            is_current = has_kernel and host.machine.loaded in DRIVER_UPDATES.values()
            if self.pool.month >= KERNEL_MONTH and not is_current:
                self.report("versions", f"{host.name} ends on {host.kernels.running} with {host.machine.loaded}")
