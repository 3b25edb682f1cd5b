# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who writes to the hosts besides the inventory: a module's task, a play with the role, and a job with a hold."""

from __future__ import annotations

from .terminal import Output

TASK_KEY, PLAY_KEY, JOB = "vm.dirty_ratio", "vm.overcommit_memory", "job_2"
MODULE = "tun"
# What each of them puts on a host, in the words of `Snapshot.managed`
BRINGS = {
    "task": {"sysctl", f"sysctl {TASK_KEY}"},
    "play": {"sysctl", f"sysctl {PLAY_KEY}", "kernel-modules"},
    "job": {f"hold {JOB}"},
}


class Writers:
    """`states` has the state that each writer last asked for, "present" or "absent". None of them sets an option."""

    def __init__(self, life):
        self.life, self.states = life, {}
        for host in life.hosts.values():
            for key in (TASK_KEY, PLAY_KEY):
                host.put(f"/proc/sys/{key.replace('.', '/')}", "0\n")

    def wanted(self):
        return {thing for writer, state in self.states.items() if state == "present" for thing in BRINGS[writer]}

    def write(self, writer, state):
        """Run a writer on every host. Nobody but the control plane has the key of a site that signs its specs."""
        if self.life.inventory.signer:
            return
        self.states[writer] = state
        for name in self.life.hosts:
            self.life.act(name, lambda name=name: self._run(writer, state, name))

    def end_job(self):
        if "job" in self.states:
            self.write("job", "absent")

    def repeat(self):
        """Run each writer again. A rollout's mark may have held it back, or bcd_rollout_remove_units undone it."""
        for writer, state in sorted(self.states.items()):
            self.write(writer, state)

    def _run(self, writer, state, name):
        results = getattr(self, f"_{writer}")(state, name)
        lines = [line for result in results for line in (result.get("msg"), *result.get("warnings", ())) if line]
        return Output(writer, [name], summary="\n".join(f"{name}: {line}" for line in lines))

    def _module(self, module, **options):
        return self.life.terminal.run_module(module, False, options)

    def _task(self, state, _name):
        return [self._module("sysctl", values={TASK_KEY: 5}, state=state)]

    def _play(self, state, name):
        terminal = self.life.terminal
        if state == "present":
            return [terminal.apply_role(name, {"sysctl": {PLAY_KEY: 1}, "kernel-modules": {"load": [MODULE]}})]
        key = self._module("sysctl", values={PLAY_KEY: 1}, state="absent")
        return [key, terminal.apply_role(name, {"kernel-modules": "absent"})]

    def _job(self, state, name):
        device = {"id": self.life.hosts[name].machine.cards[0].uuid}
        hold = {"allocation_id": JOB, "binding": "BINDING_HOLD", "devices": [device]}
        return [self._module("cdi_holds", assignments=[hold], state=state)]
