# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What can happen in the middle of a run.

An event is written NAME@WHEN. WHEN is the number or the name of the operation that it follows, such as kill@12 or
xid79@gpu_reset. For `crash` and `cut` it is the number of the change on a host that they prevent.
"""

from __future__ import annotations

from tests.unit.fakes import fake_host, sick_host
from tests.unit.maintenance.support.clock import Killed


def power_cut(host):
    interrupted = list(host.interrupted)
    host.power_cuts += 1
    host.boot()
    host.interrupted = interrupted


class Event:
    """A hook of a run. `kill` ends the controller, `crash` the module too, and `cut` the power. `tick` is the agent."""

    def __init__(self, text, terminal, log):
        self.name, _at, self.when = text.partition("@")
        self.terminal, self.log = terminal, log
        self.operations = self.changes = 0

    def __call__(self, operation, perform):
        if self.name == "crash" and operation == "reboot":  # no module runs, and the host boots by itself
            return perform()
        if self.name in ("crash", "cut"):
            return self._until_change(perform)
        result = perform()
        self.operations += 1
        if self.when in (str(self.operations), operation.split()[-1]):
            self.log(f"({self.name} after {operation})")
            self._happen()
        return result

    def _happen(self):
        if self.name == "kill":
            raise Killed
        if self.name == "tick":
            self.log(self.terminal.tick())
        else:
            sick_host.xid(self.terminal.host, 0, int(self.name.removeprefix("xid")))

    def _until_change(self, perform):
        host = self.terminal.host
        before = len(host.calls)
        host.kill_at = before + int(self.when) - self.changes
        try:
            return perform()
        except fake_host.Killed as change:
            self.log(f"({self.name} before {change})")
            if self.name == "cut":
                power_cut(host)
            raise Killed from None
        finally:
            host.kill_at = 0
            self.changes += len(host.calls) - before
