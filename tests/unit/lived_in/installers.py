# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What surrounds apt on a lived-in host: needrestart in automatic mode, and another installer with dpkg's lock.

tests/real has both with the real programs, in test_needrestart.py and test_busy_manager.py.
"""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer

LOCKED = "dpkg: error: dpkg frontend lock was locked by another process with pid 4242\n"


class Installers:
    """Starts apt as bcd starts a real program, so that it gets bcd's environment and retries."""

    def __init__(self, host, monkeypatch):
        self.host, self.locked_until = host, 0
        host.put("/etc/needrestart/conf.d/README.needrestart", "")
        monkeypatch.setattr(machine, "run_program", self._run)
        for name in ("apt-get", "apt-mark"):
            host.programs[name] = lambda host, argv: machine.Host.ask(host, argv, timeout=1200)

    def lock_for(self, seconds):
        self.locked_until = self.host.clock() + seconds

    def _run(self, _path, argv, _timeout, _stdin, environment, _launcher):
        host = self.host
        if host.clock() < self.locked_until and "-s" not in argv:
            return Answer(100, "", LOCKED)
        library = host.machine.library
        answer = host.apt.programs[argv[0]](host, argv)
        if host.machine.library != library and "NEEDRESTART_SUSPEND" not in environment:
            for unit in host.daemons:
                if unit.removesuffix(".service") in host.pids:
                    host.restart(unit)
        return answer
