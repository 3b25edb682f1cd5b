# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What goes wrong in a pool, and how its administrator repairs it."""

from __future__ import annotations

import time
from math import inf

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes import sick_host
from tests.unit.lived_in.system_update import NEW_KERNEL, NEXT_KERNEL, kernel_packages

from .dates import DAY, HOUR, start_of
from .hosts import KERNEL_MONTH, KINDS, PACKAGE, release_of


class Fault:
    """It lasts for `days`, or else until some days after a failing run has named one of its `hosts`."""

    kinds = tuple(KINDS)
    days = inf
    latest_day = 1  # of its month
    fails_runs = False  # even before a host is overdue
    has_deadline = False  # bcd acts otherwise after a day

    def __init__(self, month, day=1):
        self.month = month
        self.begins = start_of(month) + (day - 1) * DAY
        self.ends = self.begins + self.days * DAY
        self.hosts = []
        self.was_met = False  # by a run

    def __str__(self):
        return " ".join((type(self).__name__, *(host.name for host in self.hosts)))

    def begin(self, pool):
        for host in self.choose([host for host in pool.shuffled() if not host.fault], pool.budget):
            self.claim(host)
            self.strike(host)

    def choose(self, hosts, _budget):
        return [next(host for host in hosts if not host.is_out)]

    def claim(self, host):
        host.fault = self
        self.hosts.append(host)

    def is_over(self, now):
        return now >= self.ends

    def end(self, _pool):
        for host in self.hosts:
            self.repair(host)
            host.fault = None

    def strike(self, host):
        raise NotImplementedError

    def repair(self, host):
        raise NotImplementedError

    def after_boot(self, host):
        """Take effect on a host that bcd has rebooted."""

    def begin_day(self, pool):
        """Act at midnight."""

    def after_run(self, pool, run):
        """Judge a timer's run, or react to it."""

    def needs_person(self, _pool):
        """Return whether runs may fail for it now."""
        return self.fails_runs and bool(self.hosts)

    def harm(self, _host):
        """Return what bcd has done to the host that this fault forbids, or ""."""
        return ""


class DeadHost(Fault):
    def strike(self, host):
        host.power_off()

    def repair(self, host):
        host.boot()


class PowerCut(DeadHost):
    """It strikes in the middle of the patch days, if possible a host that bcd is draining."""

    days = 2
    latest_day = 6

    def choose(self, hosts, _budget):
        return [max(hosts, key=lambda host: host.is_out)]


class DeadRack(DeadHost):
    """It leaves a budget of one, so that a month may end before all hosts have had their turn."""

    days = 36

    def choose(self, hosts, budget):
        return hosts[: budget - 1]


class Xid119(Fault):
    """Nobody repairs it but the reset timer."""

    latest_day = 20
    xid = 119
    has_deadline = True

    def strike(self, host):
        host.is_sick = True
        sick_host.xid(host, 1, self.xid)

    def is_over(self, _now):
        return not self.hosts[0].is_sick

    def repair(self, host):
        pass


class Xid79(Xid119):
    xid = 79


class DyingGpu(Fault):
    """Xid 119 returns at the midnight after each repair, until a run fails and the administrator replaces the GPU."""

    has_deadline = True
    latest_day = 10

    def __init__(self, month, day=1):
        super().__init__(month, day)
        self.resets = []
        self.failures = 0

    @property
    def fails_runs(self):
        return self.failures > 2

    def strike(self, host):
        self.failures += 1
        Xid119(self.month).strike(host)

    def begin_day(self, pool):
        for host in self.hosts:
            if not host.is_sick:
                self.strike(pool.select(host.name))

    def after_run(self, pool, run):
        [host] = self.hosts
        if run.playbook == "reset" and host.name in run.stats["reset"]:
            self.resets = [*(it for it in self.resets if pool.clock.now - it < 7 * DAY), pool.clock.now]
            if len(self.resets) > 2 or self.ends < inf:
                pool.judge.report("worn GPUs", f"{host.name} was reset once more")

    def repair(self, host):
        host.power_off()
        host.machine.cards[1].uuid = "GPU-99999999-0000-4000-8000-000000000009"
        host.boot()


class AdminDrain(Fault):
    kinds = ("slurm", "kubernetes")

    def strike(self, host):
        host.set_drained(True)
        self.before = host.boots, host.release

    def repair(self, host):
        host.set_drained(False)

    def harm(self, host):
        if (host.boots, host.release) != self.before:
            return "was patched or rebooted, although an administrator had taken it out"
        return "" if host.is_drained else "has lost an administrator's drain"


class GpuSwap(AdminDrain):
    """The administrator has taken a sick host out, so the reset timer must leave it alone too."""

    days = 6
    latest_day = 20

    def strike(self, host):
        super().strike(host)
        host.is_sick = True
        sick_host.xid(host, 1, 79)

    def repair(self, host):
        host.boot()
        super().repair(host)


class CanaryRepair(AdminDrain):
    """A kernel comes when all workers but one are busy. That one gets it, and is drained and switched off for days."""

    days = 6

    def begin(self, pool):
        pool.newest_kernel = NEXT_KERNEL
        for host in pool.hosts.values():
            host.apt.offer(kernel_packages(NEXT_KERNEL))
        idle, *busy = [host for host in pool.shuffled() if not (host.fault or host.is_out or host.is_control)]
        idle.end_job()
        for host in busy:
            if not host.is_booked:
                host.start_job()

    def after_run(self, pool, _run):
        canaries = [host for host in pool.hosts.values() if host.kernels.running == NEXT_KERNEL and not host.fault]
        if canaries and not self.hosts:
            self.claim(canaries[0])
            self.strike(canaries[0])

    def begin_day(self, _pool):
        for host in self.hosts:
            host.power_off()

    def repair(self, host):
        host.boot()
        super().repair(host)


class ForgottenPod(Fault):
    kinds = ("kubernetes",)
    pod, owner = "debug", ""

    def strike(self, host):
        host.run_pod(self.pod, owner=self.owner)
        self.boots = host.boots

    def repair(self, host):
        host.cluster.delete_pod("default", self.pod)

    def harm(self, host):
        is_running = ("default", self.pod) in host.cluster.pods and host.boots == self.boots
        return "" if is_running else f"has lost the pod {self.pod}"


class BlockingBudget(ForgottenPod):
    pod, owner = "database", "ReplicaSet"

    def strike(self, host):
        super().strike(host)
        host.cluster.faults.eviction = 429

    def repair(self, host):
        host.cluster.faults.eviction = 0


class LongJob(Fault):
    """A job outlasts the longest drain twice. It begins before the month's patch."""

    kinds = ("slurm", "kubernetes")
    days = 16

    def choose(self, hosts, _budget):
        """The one that is next in the queue, which is the busy one that was patched first."""
        return [min(hosts, key=lambda host: (host.is_out, host.up_at, host.name))]

    def strike(self, host):
        if not host.is_booked:
            host.start_job()
        host.booked_until = self.ends

    def repair(self, host):
        pass


class BadUpdate(Fault):
    """CUDA fails with the month's release. The administrator downgrades the host, and a fixed release appears."""

    fails_runs = True

    def choose(self, _hosts, _budget):
        return []

    def after_boot(self, host):
        if host.release == release_of(self.month):
            if host not in self.hosts:
                self.claim(host)
            self.strike(host)

    def strike(self, host):
        host.machine.cards[0].cuda = "46"

    def end(self, pool):
        super().end(pool)
        pool.publish(release_of(self.month, is_fix=True))

    def repair(self, host):
        host.machine.cards[0].cuda = ""
        host.apt.set_up([[f"{PACKAGE}={release_of(0).version}"]])
        host.power_off()  # without a scheduler, it may have got a job meanwhile
        host.boot()


class UnbootableUpdate(BadUpdate):
    def strike(self, host):
        host.is_down = True


class PoolFault(Fault):
    """It belongs to no single host."""

    has_deadline = True

    def choose(self, _hosts, _budget):
        return []

    def after_run(self, _pool, _run):
        self.was_met = True


class MirrorOutage(PoolFault):
    """It is over before anybody has to act."""

    days = 1
    latest_day = 4
    ERROR = (
        "E: Failed to fetch http://mirror.example/dists/noble/InRelease  Could not connect to mirror.example:80\n"
        "E: Some index files failed to download. They have been ignored, or old ones used instead.\n"
    )

    def begin(self, pool):
        self.programs = {host: host.programs["apt-get"] for host in pool.hosts.values()}
        for host in self.programs:
            host.programs["apt-get"] = self._apt_get
            host.is_offline = True

    def _apt_get(self, host, argv):
        return Answer(100, "", self.ERROR) if "update" in argv else self.programs[host](host, argv)

    def end(self, _pool):
        for host, program in self.programs.items():
            host.programs["apt-get"] = program
            host.is_offline = False

    def needs_person(self, pool):
        return pool.clock.now >= self.begins + DAY


class LongMirrorOutage(MirrorOutage):
    days = 3
    latest_day = 1

    def after_run(self, pool, run):
        super().after_run(pool, run)
        if run.playbook == "reboot" and run.started > self.begins + DAY + HOUR and not run.has_failed:
            pool.judge.report("mirror", "a run has passed after a day without the mirror")


class ManualRun(PoolFault):
    """The administrator starts it once, and forgets it. When a timer fails, they repeat it daily until it is done."""

    kinds = ("slurm", "kubernetes")
    is_reminded = False

    def start(self, pool):
        raise NotImplementedError

    def is_done(self, host):
        raise NotImplementedError

    def begin(self, pool):
        self.start(pool)

    def begin_day(self, pool):
        if self.is_reminded:
            self.start(pool)
        if all(self.is_done(host) for host in pool.hosts.values() if not host.fault):
            self.ends = pool.clock.now

    def after_run(self, pool, run):
        super().after_run(pool, run)
        self.is_reminded |= run.has_failed

    def needs_person(self, pool):
        return any(pool.clock.now - since >= DAY - HOUR for since in pool.judge.idle_since.values())


class UrgentPatch(ManualRun):
    def begin(self, pool):
        pool.publish(release_of(self.month, is_fix=True))
        super().begin(pool)

    def start(self, pool):
        pool.run_by_hand("patch", bcd_patch_since=time.strftime("%Y-%m-%d", time.gmtime(self.begins)))

    def is_done(self, host):
        return float(host.release.version) > self.month


class Rollout(ManualRun):
    def start(self, pool):
        """It leaves the busy hosts drained, which the monthly settings ask only of a patch."""
        section = {"gpu-settings": {"ecc": False}}
        pool.run_by_hand("rollout", section=section, unattended=True, max_unavailable=pool.budget)

    def is_done(self, host):
        return not host.machine.cards[0].ecc


class LateFailure(PoolFault):
    """The new kernel passes, and causes Xid 119 by the next midnight. Three days later, new firmware ends that."""

    def __init__(self):
        super().__init__(KERNEL_MONTH)
        self.sick = []

    def _reached(self, pool):
        return [name for name, host in pool.hosts.items() if NEW_KERNEL in host.kernels.installed]

    def begin_day(self, pool):
        if not self.sick and self._reached(pool):
            self.sick = self._reached(pool)
            self.ends = pool.clock.now + 3 * DAY
            for name in self.sick:
                Xid119(self.month).strike(pool.select(name))

    def after_run(self, pool, run):
        self.was_met |= run.has_failed
        if self.sick and self._reached(pool) != self.sick:
            pool.judge.report("canary", f"the new kernel has gone past {', '.join(self.sick)}")

    def needs_person(self, _pool):
        return bool(self.sick)

    def end(self, pool):
        pool.run_by_hand("patch", bcd_reboot_ignore_failed=",".join(self.sick))


def draw_year(random):
    """Return each fault once. Most share four months, so that they overlap, and other months have none."""
    months = random.sample(range(KERNEL_MONTH + 1, 11), 4)
    faults = [BadUpdate(months[0]), UnbootableUpdate(months[1]), DeadRack(months[2]), LateFailure()]
    faults += [LongMirrorOutage(2), UrgentPatch(2, random.randint(5, 22)), Rollout(months[3], day=22)]
    for fault in (DeadHost, PowerCut, Xid119, Xid79, AdminDrain, GpuSwap, ForgottenPod, BlockingBudget, MirrorOutage):
        faults.append(fault(random.choice(months), random.randint(1, fault.latest_day)))
    return [*faults, CanaryRepair(11), DyingGpu(random.choice(months), random.randint(1, DyingGpu.latest_day))]


def draw_small_year(random):
    """Return the faults of a small world, one a month: two at once would leave too few hosts to strike."""
    kinds = [LongJob, LongJob, DeadHost, PowerCut, Xid119, Xid79, AdminDrain, GpuSwap, BadUpdate]
    months = random.sample([month for month in range(1, 12) if month != KERNEL_MONTH], len(kinds))
    return [kind(month, random.randint(1, kind.latest_day)) for kind, month in zip(kinds, months)]
