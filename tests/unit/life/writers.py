# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who writes to the hosts besides the inventory.

task     A module's task with a sysctl key.
entry    A module's task with a power limit for one GPU, which outranks the inventory's.
play     A play that passes units to the role.
job      A module's task with a hold.
role     A role of the site that names itself.
team     A second inventory with a name. It shares one key with the role.
booking  That inventory's hold.

Each is "present" or "absent". The role and the team may also be "shorter", and list only a key of their own, or
"dropped", and list no unit. The *claims* of an input map each thing in `Snapshot.values` that it names to its value,
or to None if it must be gone.
"""

from __future__ import annotations

from .observe import ENTRY_LIMIT
from .terminal import Output

KEYS = {"task": "vm.dirty_ratio", "play": "vm.overcommit_memory", "role": "fs.aio-max-nr", "team": "fs.file-max"}
SHARED_KEY = "vm.max_map_count"
NAMES = {"role": "tuning", "team": "storage"}
HOLDS = {"job": "job_2", "booking": "job_3"}
MODULE = "tun"
OWN, SHARED = 2, 262144  # the values of a named writer's keys
# The claims of each writer while it is present
BRINGS = {
    "task": {"sysctl": True, f"sysctl {KEYS['task']}": 5},
    "entry": {"gpu-settings": True, "entry": True},
    "play": {"sysctl": True, f"sysctl {KEYS['play']}": 1, "kernel-modules": True, f"module {MODULE}": True},
    **{it: {"sysctl": True, f"sysctl {KEYS[it]}": OWN, f"sysctl {SHARED_KEY}": SHARED} for it in NAMES},
    **{it: {f"hold {hold}": True} for it, hold in HOLDS.items()},
}
SHARED_UNITS = ("sysctl", "gpu-settings")  # a writer that leaves them removes only its own settings


def agree(claims, others):
    return all(others.get(thing, value) == value for thing, value in claims.items())


class Writers:
    """`states` has the state that each writer last asked for. None of them sets an option.

    `sharers` has, for each host, the named writer that has listed the shared key last, if that is certain.
    """

    def __init__(self, life):
        self.life, self.states, self.sharers = life, {}, {}
        for host in life.hosts.values():
            for key in (*KEYS.values(), SHARED_KEY):
                host.put(f"/proc/sys/{key.replace('.', '/')}", "0\n")

    def claims(self, writer):
        """The inventory's overrides also apply to the units that a play passes, unless that passes others."""
        state = self.states[writer]
        has_overrides = writer == "play" or (writer == "role" and state != "absent")
        nulled = self.life.inventory.nulled_keys() if has_overrides else ()
        return {**_own_claims(writer, state), **{f"sysctl {key}": None for key in nulled}}

    def listed_units(self, writer):
        """A writer that empties its part of a unit still lists that unit, which contradicts another's `absent`."""
        lists_unit = self.states[writer] == "absent" and writer in ("entry", *NAMES)
        return {unit: True for unit in SHARED_UNITS if lists_unit and unit in BRINGS[writer]}

    def wanted(self):
        return {thing for writer in self.states for thing, value in self.claims(writer).items() if value}

    def may_remove(self, writer, name):
        """Return the things that the writer's run names for removal, or that are its own and no longer listed."""
        gone = {thing for thing, value in self.claims(writer).items() if value is None}
        if self.states[writer] == "shorter" and self.sharers.get(name, writer) == writer:
            gone.add(f"sysctl {SHARED_KEY}")
        if self.states[writer] == "dropped" and gone:  # an override lists the unit, without the writer's keys
            gone |= BRINGS[writer].keys() - {"sysctl"}
        if self.states[writer] == "absent":
            inventory = self.life.inventory
            gone |= BRINGS[writer].keys() - {*inventory.units, *inventory.omitted, *self.wanted()}
        return gone

    def write(self, writer, state):
        """Run a writer on every host. Nobody but the control plane has the key of a site that signs its specs."""
        if self.life.inventory.signer:
            return
        self.states[writer] = state
        for name in self.life.hosts:
            self.run(writer, name)

    def run(self, writer, name):
        """Run a writer on one host, and return whether it has passed."""
        output = self.life.act(name, lambda: self._run(writer, name))
        has_passed = name in output.claims
        if writer in NAMES and self.states[writer] == "present":
            self.sharers.pop(name, None)
            if has_passed:
                self.sharers[name] = writer
        return has_passed

    def end_jobs(self):
        for writer in sorted(HOLDS.keys() & self.states.keys()):
            self.write(writer, "absent")

    def repeat(self):
        """Run each writer again. A rollout's mark may have held it back, or bcd_rollout_remove_units undone it.

        What a named writer leaves depends on its earlier runs, so each of those lists all its keys first.
        """
        for writer, state in sorted(self.states.items()):
            if state in ("shorter", "dropped"):
                self.write(writer, "present")
            self.write(writer, state)

    def _run(self, writer, name):
        state = self.states[writer]
        results = getattr(self, f"_{writer}")(state, name)
        lines = [line for result in results for line in (result.get("msg"), *result.get("warnings", ())) if line]
        output = Output(writer, [name], summary="\n".join(f"{name}: {line}" for line in lines))
        if all(map(_has_passed, results)):
            output.claims[name] = self.claims(writer)
            if state == "shorter" and self.sharers.get(name) == writer:
                output.claims[name][f"sysctl {SHARED_KEY}"] = None
        return output

    def _module(self, module, **options):
        return self.life.terminal.run_module(module, False, options)

    def _task(self, state, _name):
        return [self._module("sysctl", values={KEYS["task"]: 5}, state=state)]

    def _entry(self, state, _name):
        entries = [{"select": {"index": 0}, "power_limit_watts": ENTRY_LIMIT}] if state == "present" else []
        return [self._module("gpu_settings", gpus=entries)]

    def _play(self, state, name):
        terminal = self.life.terminal
        if state == "present":
            return [terminal.apply_role(name, {"sysctl": {KEYS["play"]: 1}, "kernel-modules": {"load": [MODULE]}})]
        key = self._module("sysctl", values={KEYS["play"]: 1}, state="absent")
        return [key, terminal.apply_role(name, {"kernel-modules": "absent"})]

    def _job(self, state, name):
        return [self._module("cdi_holds", assignments=[self._hold("job", name)], state=state)]

    def _role(self, state, name):
        return [self.life.terminal.apply_role(name, **_named_input("role", state))]

    def _team(self, state, name):
        return [self.life.terminal.converge_units(name, **_named_input("team", state))]

    def _booking(self, state, name):
        holds = [self._hold("booking", name)] if state == "present" else []
        return [self.life.terminal.converge_holds(name, holds, bcd_writer=NAMES["team"])]

    def _hold(self, writer, name):
        device = {"id": self.life.hosts[name].machine.cards[0].uuid}
        return {"allocation_id": HOLDS[writer], "binding": "BINDING_HOLD", "devices": [device]}


def _own_claims(writer, state):
    if state == "present":
        return BRINGS[writer]
    if state == "shorter":
        return {"sysctl": True, f"sysctl {KEYS[writer]}": OWN}
    if state == "dropped":
        return {}
    return {thing: None for thing in BRINGS[writer] if thing not in SHARED_UNITS}


def _named_input(writer, state):
    """A named writer that is absent removes its keys with nulls."""
    keys = {KEYS[writer]: OWN} if state == "shorter" else {KEYS[writer]: OWN, SHARED_KEY: SHARED}
    given = {"units": {} if state == "dropped" else {"sysctl": keys}, "bcd_writer": NAMES[writer]}
    if state == "absent":
        given["bcd_converge_overrides"] = {"sysctl": dict.fromkeys(keys)}
    return given


def _has_passed(result):
    return not result.get("failed") and result.get("state") != "progressing"
