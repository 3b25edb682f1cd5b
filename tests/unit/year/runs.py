# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One run of a timer: the shipped controller and the real modules, with only the variables of the manual's recipe."""

from __future__ import annotations

import yaml

from tests import manual
from tests.unit.lived_in.playbooks import SiteRun
from tests.unit.maintenance.support.fleet import TIMEOUTS, UNREACHABLE

from .dates import DAY

POLL_SECONDS = 100  # at least, because polls would take most of the CPU time


def read_recipe(*, has_scheduler):
    recipe = yaml.safe_load(manual.FILES["group_vars/all/maintenance.yml"])
    recipe |= yaml.safe_load(manual.FILES["group_vars/all/reset.yml"])
    if not has_scheduler:
        recipe |= yaml.safe_load(manual.FILES["group_vars/servers/maintenance.yml"])
    return recipe


class TimerRun(SiteRun):
    """It has more forks than the budget, so that only bcd limits how many hosts are in progress."""

    def __init__(self, pool, playbook, section=None, limit=(), **extra):
        argv = ["ansible-playbook", f"bettercompute.bcd.{playbook}"]
        argv += ["--limit", ",".join(limit)] if limit else []
        argv += [word for name, value in extra.items() for word in ("-e", f"{name}={value}")]
        variables = pool.recipe | extra
        super().__init__(pool, playbook, argv=argv, section=section, limit=limit, forks=pool.budget + 1, **variables)
        pool.runs[-1] = self.id  # only their number matters

    def _variables(self, section):
        injected = {f"bcd_{self.playbook}_{name}" for name in TIMEOUTS} - self.given.keys()
        return {name: value for name, value in super()._variables(section).items() if name not in injected}

    @property
    def named(self):
        """The hosts for which the run has failed."""
        return [host for host in self.hosts if host in (self.error or self.end["errors"])]

    def sleep(self, seconds):
        self.fleet.clock.sleep(max(seconds, POLL_SECONDS) if seconds else 0)
        assert self.clock() - self.started < DAY, "the run does not end"
        self._poll_keepers()

    def operate(self, name, operation, options, perform):
        pool = self.fleet
        host = pool.select(name)
        if host.fault:
            host.fault.was_met = True
        if host.is_down or pool.clock.now < host.up_at:
            return UNREACHABLE
        if self.is_keeper:
            return perform(pool)
        if operation == "reboot":
            return self._reboot(host, options["reboot_timeout"])
        started = host.now
        with pool.judge.watching(host):
            result = perform(pool)
            host.settle()
        if operation == "gpu_reset" and result.get("reset"):
            host.is_sick = False
        if host.now > started:
            pool.clock.sleep(host.now - started)
        return result

    def _reboot(self, host, timeout):
        pool = self.fleet
        with pool.judge.watching(host):
            host.is_down = True
        started = pool.clock.now
        host.up_at = started + host.boot_seconds
        pool.judge.note_shutdown(host)
        pool.clock.sleep(min(host.boot_seconds, timeout))
        with pool.judge.watching(pool.select(host.name)):
            host.boot()
            for fault in pool.active_faults:
                fault.after_boot(host)
        pool.judge.note_boot(host)
        if host.is_down or host.boot_seconds > timeout:
            pool.clock.sleep(max(0, started + timeout - pool.clock.now))
            return {"failed": True, "rebooted": True, "msg": f"Timed out waiting for last boot time check ({timeout=})"}
        return {"changed": True, "rebooted": True}
