# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state machine that chains operations to a walk.

It knows only what the site has done, not what bcd made of it. So a seed gives the same walk on any version of bcd,
and the short examples that Hypothesis begins with cost nothing.
"""

from __future__ import annotations

import hypothesis
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

from .hosts import CLUSTERS, KINDS
from .inventory import CHOICES, DRIVER, REMOVAL_WORDS, VARIABLES
from .walk import Walk
from .writers import HOLDS, KEYS

OPERATIONS = 20  # at least
VERBS = 7  # different ones, at least. Hypothesis turns some rules off for each example.
TRAITS = ("pair", "a100", "signed", "locked", "cordons", "unmonitored", *VARIABLES)
# Elsewhere a new MIG layout takes the site's own work on its containers or its gres.conf.
WITH_MIG = ("kubernetes", "operator", "gres")
WITH_HOLDS = ("docker",)
SITES = (*KINDS, *CLUSTERS)
WITH_PREBUILT = ("docker", "operator")
NAMED_STATES = ("shorter", "dropped", "absent")  # that follow "present"


def one_of(*words):
    return st.sampled_from(words)


def choices_of(*units):
    return one_of(*(choice for choice, (unit, _settings) in CHOICES.items() if unit in units))


def at(names, moments):
    return st.builds("{}@{}".format, names, st.sampled_from(moments))


HOSTS = one_of("", "2")
DISTURBANCES = st.one_of(
    at(one_of("kill", "tick"), range(3, 36)),
    at(one_of("crash", "cut"), range(1, 50)),
    at(one_of("kill", "tick", "xid79", "xid95"), ("drained", "pass", "reboot", "gpu_reset", "gpu_verify")),
)
EVENTS = st.booleans().flatmap(lambda happens: DISTURBANCES if happens else st.just(""))
ROLLOUTS = st.builds("rollout {} {}".format, one_of("", "", "", "first", "retry", "rollback"), EVENTS)
CONVERGES = st.one_of(
    one_of("", "", "first"),
    one_of("", "only-driver", "only-mig", "only-settings"),
    at(one_of("crash", "cut"), range(1, 16)),
).map("converge {}".format)
DELIVERIES = ROLLOUTS | CONVERGES
AFTER_WRITERS = st.one_of(ROLLOUTS, CONVERGES, one_of("agent", "alternate", "alternate 2"))


class HostLife(RuleBasedStateMachine):
    def __init__(self, kind, walks):
        super().__init__()
        self.kind, self.walks = kind, walks
        self.traits, self.operations = (), []
        self.has_bad_driver = self.is_drained = self.has_hold = self.has_null = False
        self.writers = set()  # those whose settings are present

    def add(self, *operations):
        if len(self.operations) < OPERATIONS:
            self.operations += [" ".join(operation.split()) for operation in operations]

    def teardown(self):
        verbs = {operation.split()[0] for operation in self.operations}
        if len(self.operations) >= OPERATIONS and len(verbs) >= VERBS:
            self.walks.append(Walk(self.kind, self.traits, tuple(self.operations)))

    def has_other_drivers(self):
        """The archive has prebuilt modules only for the host's own branch."""
        return "prebuilt" not in self.traits

    def takes_unsigned_input(self):
        return "signed" not in self.traits

    @initialize(data=st.data())
    def choose_site(self, data):
        traits = (*TRAITS, "prebuilt") if self.kind in WITH_PREBUILT else TRAITS
        if self.kind in CLUSTERS:
            traits = [trait for trait in traits if trait != "pair"]
        self.traits = tuple(trait for trait in traits if data.draw(one_of(False, False, True)))
        for writer in ("task", "play", "role", "team"):  # most losses show only if something is there from the start
            if self.takes_unsigned_input() and data.draw(st.booleans()):
                self._write(writer)

    @precondition(has_other_drivers)
    @rule(choice=choices_of(DRIVER), delivery=DELIVERIES)
    def change_driver(self, choice, delivery):
        self.add(f"set {choice}", delivery)

    @rule(choice=choices_of("gpu-settings", "sysctl") | st.just("mps"), delivery=DELIVERIES)
    def change_setting(self, choice, delivery):
        self.add(f"set {choice}", delivery)

    @precondition(lambda self: self.kind in WITH_MIG)
    @rule(choice=choices_of("mig-layout"), delivery=DELIVERIES)
    def change_layout(self, choice, delivery):
        self.add(f"set {choice}", delivery)

    @rule(verb=one_of("remove", "omit"), unit=one_of(*REMOVAL_WORDS), delivery=DELIVERIES)
    def drop_unit(self, verb, unit, delivery):
        self.add(f"{verb} {unit}", delivery)

    @rule()
    def take_over_power_limits(self):
        self.add("take-over")

    @precondition(takes_unsigned_input)
    @rule(writer=one_of("task", "play", "entry", "entry"), then=AFTER_WRITERS)
    def write_beside_inventory(self, writer, then):
        self._write(writer, then)

    @precondition(takes_unsigned_input)
    @rule(writer=one_of("role", "team"), state=one_of(*NAMED_STATES), then=AFTER_WRITERS)
    def write_with_name(self, writer, state, then):
        self._write(writer, then, leaving=state)

    @precondition(lambda self: self.has_null or self.writers & KEYS.keys())
    @rule(data=st.data(), delivery=DELIVERIES)
    def add_or_delete_null(self, data, delivery):
        writer = "" if self.has_null else data.draw(one_of(*sorted(self.writers & KEYS.keys())))
        self.add(f"null {writer}", delivery)
        self.has_null = not self.has_null

    @precondition(lambda self: self.kind in WITH_HOLDS and self.takes_unsigned_input())
    @rule(writer=one_of(*HOLDS), then=AFTER_WRITERS)
    def begin_or_end_job(self, writer, then):
        self._write(writer, then)

    def _write(self, writer, *then, leaving="absent"):
        self.add(f"{writer} {leaving if writer in self.writers else 'present'}", *then)
        self.writers ^= {writer}

    @precondition(has_other_drivers)
    @rule(choice=one_of("595", "595-locked"), rollout=ROLLOUTS)
    def try_or_give_up_bad_driver(self, choice, rollout):
        if self.has_bad_driver:
            self.add("give-up", rollout)
        else:
            self.add("bad-driver", f"set {choice}", rollout)
        self.has_bad_driver = not self.has_bad_driver

    @precondition(lambda self: self.kind in WITH_HOLDS)
    @rule()
    def hold_or_release(self):
        self.add("release" if self.has_hold else "hold", "converge")
        self.has_hold = not self.has_hold

    @rule(job=one_of("patch", "patch", "reboot", "reboot if-needed"), event=EVENTS)
    def reboot(self, job, event):
        self.add(f"{job} {event}")

    @rule(code=one_of(95, 119, 79), host=HOSTS, job=one_of("reset", "reset", "reboot if-needed", ""), event=EVENTS)
    def fall_sick(self, code, host, job, event):
        self.add(f"xid {code} {host}", f"{job} {event}" if job else "agent")

    @rule(operation=one_of("next", "next", "alternative", "recover", "recover status"))
    def follow_advice(self, operation):
        self.add(operation)

    @rule(
        job=one_of("rollout", "patch", "reboot if-needed", "reset"), then=one_of("window open", "next", "alternative")
    )
    def run_outside_window(self, job, then):
        self.add("window closed", job, then)

    @rule()
    def tick(self):
        self.add("agent")

    @rule(host=HOSTS)
    def uninstall(self, host):
        self.add(f"uninstall {host}")

    @rule(operation=one_of("power-cut", "update"), host=HOSTS)
    def disturb(self, operation, host):
        self.add(f"{operation} {host}")

    @precondition(lambda self: self.kind != "docker")
    @rule(load=one_of("idle", "busy", "long"))
    def change_load(self, load):
        self.add(f"load {load}")

    @precondition(lambda self: self.kind != "docker")
    @rule(host=HOSTS)
    def drain_or_resume(self, host):
        self.add("resume" if self.is_drained else f"drain {host}", "agent")
        self.is_drained = not self.is_drained


class ClusterLife(HostLife):
    """A small cluster also has a timer that patches it."""

    @rule(event=EVENTS, then=one_of("next", "timer", "agent"))
    def run_timer(self, event, then):
        self.add("publish", f"timer {event}", then)

    @rule(host=one_of(1, 2, 3), load=one_of("idle", "busy"))
    def outlast_drain(self, host, load):
        self.add("publish", "load long", "timer", f"load {load} {host}", "days 14", "timer")

    @rule(hosts=one_of("", "first"), event=EVENTS)
    def patch_by_hand(self, hosts, event):
        self.add("publish", f"patch-by-hand {hosts} {event}", "next")

    @rule()
    def begin_next_month(self):
        self.add("days 35", "timer")


def draw(seed, kinds=SITES):
    """Return a seed's walk. Successive seeds take turns with the kinds of site."""
    kind, walks = kinds[seed % len(kinds)], []
    machine = ClusterLife if kind in CLUSTERS else HostLife
    settings = hypothesis.settings(
        max_examples=4,
        stateful_step_count=OPERATIONS + 1,
        database=None,
        deadline=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    attempt = 0
    while not walks:
        attempt += 1
        factory = hypothesis.seed(f"{seed}.{attempt}")(lambda: machine(kind, walks))
        run_state_machine_as_test(factory, settings=settings)
    return walks[0]
