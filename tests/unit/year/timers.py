# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's two hourly timers. They skip each hour in which a run would find what the last one has left."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.window import parse_windows

from .dates import DAY, HOUR

LONGEST_DRAIN = 7 * DAY


class Timer:
    playbook = window_variable = ""

    def __init__(self, pool):
        self.pool = pool
        window = pool.recipe.get(self.window_variable) or pool.recipe.get("bcd_maintenance_window", "always")
        self.windows = parse_windows(window, "window")
        self.last_run = None
        self.seen = None
        self.seen_ready = set()

    def variables(self):
        return {}

    def hosts_with_work(self):
        raise NotImplementedError

    def situation(self):
        """Return what can make a run act otherwise than the last one, apart from the end of a job."""
        pool = self.pool
        now = pool.clock.now
        hosts = self.hosts_with_work()
        if not hosts:
            return [pool.month]
        long_drains = [host for host, since in pool.out_since.items() if now - since - HOUR >= LONGEST_DRAIN]
        # The first overdue host is checked within two hours, and further ones at the next midnight.
        overdue = bool(pool.judge.overdue(now - HOUR)), pool.judge.overdue(now - now % DAY - HOUR)
        # A wait that began at midnight ends a day later, and a sick host's claim has to be renewed daily.
        has_deadline = pool.judge.idle_since or any(fault.has_deadline for fault in pool.active_faults)
        day = (now - 2 * HOUR) // DAY if has_deadline else None
        return [pool.month, list(pool.active_faults), hosts, list(pool.out_since), long_drains, overdue, day]

    def ready_hosts(self):
        """Return the hosts with work that wait for neither a job, nor a drain, nor the window."""
        if self.windows and not any(window.is_open(self.pool.clock.now) for window in self.windows):
            return set()
        idle = (host for host in self.hosts_with_work() if not host.is_booked)
        return {host for host in idle if host.is_out or not host.has_scheduler}

    def is_due(self):
        return self.situation() != self.seen or not self.ready_hosts() <= self.seen_ready

    def note_run(self, run, before):
        """A run that got somewhere is followed by another if it has left both budget and a host to spend it on."""
        self.last_run = run
        waiting = [host for host in self.hosts_with_work() if not (host.is_out or host.runs_ansible)]
        has_room = len(self.pool.out_since) < self.pool.budget
        self.seen_ready = self.ready_hosts()
        if has_room and any(host.has_scheduler or host in self.seen_ready for host in waiting):
            self.seen = before
        else:
            self.seen = self.situation()


class PatchTimer(Timer):
    playbook = "patch"
    window_variable = "bcd_patch_window"

    def hosts_with_work(self):
        unpatched = self.pool.judge.unpatched()
        return [host for host in self.pool.hosts.values() if host in unpatched or host in self.pool.out_since]


class ResetTimer(Timer):
    playbook = "reset"
    window_variable = "bcd_reset_window"

    def hosts_with_work(self):
        """It also meets the host of a failed patch, which it must not return to service."""
        return [host for host in self.pool.hosts.values() if host.is_sick or (host.fault and host.fault.fails_runs)]
