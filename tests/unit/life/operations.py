# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The operations of a walk. Each is possible at any time, so any part of a walk is a walk too."""

from __future__ import annotations

from tests.unit.fakes import sick_host
from tests.unit.fakes.driver_archives import R595

from . import advice, sharing, uninstall
from .clusters import DAY
from .inventory import CHOICES, DRIVER, WINDOW, WINDOWS
from .observe import snapshot
from .properties import Violation
from .terminal import PREFIX
from .writers import KEYS

ARGUMENTS = {
    "first": "--limit gpu-01",
    "retry": "-e bcd_rollout_retry=true",
    "rollback": "-e bcd_rollout_rollback=true",
    "if-needed": "-e bcd_reboot_if_needed=true",
    "only-driver": "--tags bcd_nvidia_driver",
    "only-mig": "--tags bcd_mig_layout",
    "only-settings": "--tags bcd_gpu_settings",
}


class Operations:
    """A method's name is the operation's first word. Without a number, one that takes a host takes the first."""

    def __init__(self, life):
        self.life, self.inventory = life, life.inventory
        self.month, self.drained = 0, {}
        self.good_driver = self.inventory.units[DRIVER]

    def _name(self, number):
        return list(self.life.hosts)[: int(number)][-1]

    # The inventory

    def set(self, choice):
        unit, settings = CHOICES[choice]
        if unit == "gpu-sharing" and self.life.kind == "gres":  # MPS leaves Slurm's GPUs alone
            return
        rival = {"mig-layout": "gpu-sharing", "gpu-sharing": "mig-layout"}.get(unit)
        if rival not in self.inventory.units:
            self.inventory.set(unit, settings)

    def remove(self, unit):
        self.inventory.remove(unit)

    def omit(self, unit):
        self.inventory.omit(unit)

    def null(self, writer=""):
        """Remove a writer's sysctl key with an override, or end that."""
        self.inventory.nulls = {KEYS[writer]} if writer else set()

    def hold(self):
        device = {"id": self.life.hosts["gpu-01"].machine.cards[1].uuid}
        self.inventory.holds = [{"allocation_id": "job_1", "binding": "BINDING_HOLD", "devices": [device]}]

    def release(self):
        self.inventory.holds = []

    def window(self, state):
        self.inventory.settings[WINDOW] = WINDOWS[state]

    def give_up(self):
        """Name the driver from before the bad one."""
        self.inventory.set(DRIVER, self.good_driver)

    # The other writers

    def task(self, state):
        self.life.writers.write("task", state)

    def play(self, state):
        self.life.writers.write("play", state)

    def job(self, state):
        self.life.writers.write("job", state)

    def entry(self, state):
        self.life.writers.write("entry", state)

    def role(self, state):
        self.life.writers.write("role", state)

    def team(self, state):
        self.life.writers.write("team", state)

    def booking(self, state):
        self.life.writers.write("booking", state)

    def alternate(self, number=1):
        sharing.alternate(self.life, self._name(number))

    def take_over(self):
        sharing.take_over_power_limits(self.life)

    # bcd's jobs, with words of ARGUMENTS and an event

    def _play(self, playbook, words):
        event = next((word for word in words if "@" in word), "")
        arguments = [ARGUMENTS[word] for word in words if word != event]
        return self.life.run(" ".join((PREFIX + playbook, *arguments)), event)

    def converge(self, *words):
        return self._play("converge", words)

    def rollout(self, *words):
        return self._play("rollout", words)

    def reboot(self, *words):
        self._play("reboot", words)

    def reset(self, *words):
        self._play("reset", words)

    def patch(self, *words):
        self.month += 1
        request = f"-e bcd_reboot_request=month-{self.month} -e bcd_reboot_patch_tasks=patch.yml"
        if "updates-driver" in self.life.traits:
            self._play(f"patch {request} -e bcd_patch_update_system=false -e bcd_patch_update_driver=true", words)
        else:
            self._play(f"reboot {request}", words)

    def timer(self, *words):
        self._play("patch -e bcd_patch_unattended=true", words)

    def patch_by_hand(self, *words):
        self._play("patch", words)

    def agent(self):
        self.life.tick()

    def uninstall(self, number=1):
        uninstall.leave_and_return(self.life, self._name(number))

    def next(self, event=""):
        """Run the first command that the last run printed."""
        output = self.life.last
        advice.do_chores(self.life, output)
        for command in advice.commands(output)[:1]:
            self.life.run(command, event)

    def alternative(self):
        for command in advice.alternatives(self.life.last)[:1]:
            self.life.run(command)

    # What happens without bcd

    def bad_driver(self):
        """From now on, CUDA fails with driver 595 on the hosts that do not have it yet."""
        if self.inventory.units.get(DRIVER, {}).get("branch") == "580":
            self.good_driver = self.inventory.units[DRIVER]
        for host in self.life.hosts.values():
            if R595 not in (host.machine.loaded, host.machine.library):
                for card in host.machine.cards:
                    card.cuda = f"46@{R595}"

    def xid(self, code, number=1):
        sick_host.xid(self.life.hosts[self._name(number)], 0, int(code))

    def update(self, number=1):
        self.life.hosts[self._name(number)].upgrade()

    def power_cut(self, number=1):
        self.life.boot(self._name(number))

    def publish(self):
        for host in self.life.hosts.values():
            host.publish()

    def days(self, number):
        self.life.terminal.clock.sleep(int(number) * DAY)

    def load(self, load, number=None):
        """Set the load of one host, or of all."""
        for name, host in self.life.hosts.items():
            if host.has_scheduler and (number is None or name == self._name(number)):
                host.set_load(load)

    def drain(self, number=1):
        """An administrator takes a host out of service."""
        host = self.life.hosts[self._name(number)]
        if host.has_scheduler and not host.is_out:
            host.set_out(True)
            self.drained[self._name(number)] = host

    def resume(self):
        while self.drained:
            self.drained.popitem()[1].set_out(False)

    def recover(self, source="last"):
        """End the outside causes, follow the advice of the `last` run or of `status`, and deliver the inventory."""
        life = self.life
        self.resume()
        self.window("open")
        for host in life.hosts.values():
            for card in host.machine.cards:
                card.cuda = ""
            if host.has_scheduler and host.load == "long":
                host.set_load("busy")
        if source == "last":
            self.next()  # This command is older than the latest events, so only those that follow it count.
            life.follow(life.last)
        else:
            life.follow(life.terminal.enter(f"{PREFIX}status"))
        life.follow(self.rollout())
        uninstall.finish_adoption(life)
        life.writers.end_jobs()
        self.inventory.remove_omitted()
        if advice.commands(self.converge()):
            life.follow(life.last)
            self.converge()
        life.writers.repeat()
        life.tick()
        for name, host in life.hosts.items():
            if snapshot(host).is_out:
                raise Violation("way-out", "no command is printed for a host that is out of service", name)
            if name not in life.last.passed:
                raise Violation("way-out", "the host does not converge", life.last.summary)
