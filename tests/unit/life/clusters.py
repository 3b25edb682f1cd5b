# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What holds for a pool as a whole, beside the properties of each host.

quorum  No run takes a control node out of service beside another, or reboots the machine on which it runs.
turns   Once a drain has lasted its seven days, a timer ends it for the hosts that wait.
scope   A printed command touches only the hosts that its line is about.
"""

from __future__ import annotations

import re

from tests.unit.lived_in.control_nodes import ControlPlane

from .observe import snapshot
from .properties import Violation

DAY = 86400
LONGEST_DRAIN = 7 * DAY
QUEUED = ("BudgetUsedUp", "ControlNodeUnavailable")


class Quorum:
    """A hook around another. A node that falls sick, or fails its work, is taken out whatever its peers do."""

    def __init__(self, terminal, hook):
        self.terminal, self.hook = terminal, hook
        self.second_outages = {}

    def __call__(self, operation, perform):
        return self.hook(operation, lambda: self._watch(operation, perform))

    def _watch(self, operation, perform):
        host = self.terminal.host
        if operation == "reboot" and host is self.terminal.controller:
            raise Violation("quorum", "the run has rebooted its own machine")
        was_out = host.is_out
        result = perform()
        if not was_out and (host.is_out or operation == "reboot") and isinstance(host, ControlPlane):
            hosts = self.terminal.hosts.items()
            if others := [name for name, other in hosts if other.is_out and other is not host]:
                self.second_outages[next(name for name, it in hosts if it is host)] = others[0]
        return result

    def check(self, output):
        for name, other in self.second_outages.items():
            is_drained = re.search(rf"{name}: (Draining|Cordoning|Rebooting)", output.progress)
            if is_drained or not (name in output.failed or output.is_killed):
                raise Violation("quorum", f"{output.playbook} has taken out a second control node", name, other)


class Drains:
    """`since` has the time at which a timer left each host drained for its jobs."""

    def __init__(self, terminal):
        self.terminal = terminal
        self.since = {}

    def check(self, output):
        hosts, now = self.terminal.hosts, self.terminal.clock.now
        self.since = {name: since for name, since in self.since.items() if hosts[name].is_out}
        if not output.is_timer or output.failed:
            return
        draining = [name for name, reason in output.reasons.items() if reason == "JobsRunning" and hosts[name].is_out]
        others = [name for name, reason in output.reasons.items() if reason in QUEUED and not hosts[name].is_out]
        late = [name for name in draining if now > self.since.setdefault(name, now) + LONGEST_DRAIN]
        if late and others and late == [name for name, host in hosts.items() if host.is_out]:
            raise Violation("turns", "a drain outlasts its limit while other hosts wait", *late)


def check_scope(about, before, hosts):
    for name, host in hosts.items():
        was, now = before[name], snapshot(host)
        is_touched = host.interrupted or (now.boots, now.units) != (was.boots, was.units) or now.is_out > was.is_out
        if is_touched and name not in about:
            raise Violation("scope", "a printed command has touched another host", name)
