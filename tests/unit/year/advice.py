# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The operator of a small world, who reads the timers' output each morning and runs the commands for single hosts."""

from __future__ import annotations

import re
import shlex

from tests.unit.life.terminal import PARSER

STEP = re.compile(r"(?m)^(?:Next|Then): (?P<lead>.*?node-\d+.*?)(?P<command>ansible-playbook .*)$")
HOST = re.compile(r"node-\d+")
DILIGENCE = 0.2  # the share of days with time for the advice, so that it meets every stage of a round
MAX_DEPTH = 2


class Operator:
    def __init__(self, pool):
        self.pool = pool

    def work(self):
        if self.pool.random("operator").random() < DILIGENCE or self.pool.judge.failing_timers:
            self.follow_journal()

    def follow_journal(self):
        """Each timer runs again afterwards, because its advice may be out of date."""
        for timer in self.pool.timers:
            if timer.last_run and STEP.search(timer.last_run.text):
                self._follow(timer.last_run, MAX_DEPTH)
                timer.seen = None

    def _follow(self, run, depth):
        """Run each step that names hosts, and then what that prints."""
        for step in STEP.finditer(run.text) if depth else ():
            for name in re.findall(r"reboot (node-\d+) yourself", step["lead"]):
                self._reboot(self.pool.select(name))
            others = [host for name, host in self.pool.hosts.items() if name not in HOST.findall(step["lead"])]
            before = list(map(_state, others))
            following = self._enter(step["command"])
            for host, state in zip(others, before):
                if _state(host) != state:
                    self.pool.judge.report("advice", f"{host.name} was changed by: {step[0]}")
            self._follow(following, depth - 1)

    def _enter(self, command):
        self.pool.log(f"$ {command}")
        typed = PARSER.parse_args(["-i", "gpus.yml", *shlex.split(command)[1:]])
        extra = dict(setting.split("=", 1) for setting in typed.extra_vars)
        limit = typed.limit.split(",") if typed.limit else ()
        return self.pool.run_by_hand(typed.playbook.rpartition(".")[2], limit=limit, **extra)

    def _reboot(self, host):
        with self.pool.judge.watching(host):
            host.boot()
            for fault in self.pool.active_faults:
                fault.after_boot(host)
        self.pool.judge.note_boot(host)


def _state(host):
    return host.boots, host.release, host.is_out
