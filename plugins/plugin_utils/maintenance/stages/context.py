# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What every stage of one host's maintenance gets: the host, the options, the work, and a way to ask the rules."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial, reduce

from ....module_utils.system.maintenance.abilities import Speeds
from ....module_utils.system.maintenance.paused import Work as UserWork
from ....module_utils.system.maintenance.state import Need
from ....module_utils.system.maintenance.updates import Updates
from ..decide.availability import borrows_cordon
from ..decide.decision import find_blocker
from ..decide.situation import Moment, Situation
from ..model.blocker import WINDOW_CLOSED, Blocker
from ..model.facts import Facts, SlurmNode
from ..model.options import Options
from ..model.parse_facts import parse_facts, with_sampled_work
from ..model.results import Result
from ..model.work import Work, WorkKind
from ..remote.host import RemoteHost, client_selection
from ..remote.stops import OutsideWindow, Stop
from .losses import Losses
from .sample import is_sample_due, with_sample


@dataclass
class PauseState:
    """How far the pause of the GPU clients has come. Only pause.py changes it."""

    has_clients: bool = False  # a probe has shown one to pause or to restart
    has_workloads: bool = False  # one of them is more than a known monitor
    has_mig_manager: bool = False
    is_active: bool = False
    must_restore: bool = False  # the host may have the record of a pause
    failure: Blocker | None = None  # of the last restore
    is_retryable: bool = True
    endangered: list[UserWork] = field(default_factory=list)  # the jobs in the clients that would be paused now
    reloaded: set[str] = field(default_factory=set)  # the containers of proxies
    started_over: set[str] = field(default_factory=set)  # programs


@dataclass
class GpuTest:
    """What has failed in the last GPU test that the host has passed, as it did before the work."""

    failures: list[str] = field(default_factory=list)
    has_no_working_gpu: bool = False
    failing: set[str | None] = field(default_factory=set)  # the addresses of the GPUs that fail it
    unfit: str = ""  # why the host fails the run all the same
    speeds_before: Speeds = field(default_factory=dict)  # those of a baseline that this run has recorded


@dataclass
class EarlyWork:
    """What this run has done before the outage. Only early_kernel.py and early_build.py change it."""

    release: str = ""  # the kernel that it has installed
    has_build: bool = False  # of NVIDIA's module


@dataclass
class BrokenKernel:
    """Why this run has given up a kernel during the outage. Only broken_kernel.py changes it."""

    cause: str = ""
    retry: list[str] = field(default_factory=list)  # the commands that bring it back


@dataclass(frozen=True)
class Context:
    """One host's maintenance. `start` is its first probe."""

    host: RemoteHost
    options: Options
    start: Facts
    work: Work
    losses: Losses
    pause: PauseState = field(default_factory=PauseState)
    gpu_test: GpuTest = field(default_factory=GpuTest)
    early: EarlyWork = field(default_factory=EarlyWork)
    broken_kernel: BrokenKernel = field(default_factory=BrokenKernel)
    installed: list[Updates] = field(default_factory=list)  # by this run

    def with_work(self, work: Work) -> Context:
        return replace(self, work=work)

    @property
    def cordons(self) -> bool:
        """Whether the run cordons a Node of this host."""
        return self.options.drain.cordons and self.start.node is not None

    @property
    def borrows_cordon(self) -> bool:
        return borrows_cordon(self.start, self.options.drain)

    @property
    def has_slurm(self) -> bool:
        return self.options.drain.slurm and self.start.slurm_node is not None

    @property
    def drains_slurm(self) -> bool:
        """Whether the run drains and resumes a Slurm node itself, instead of relying on someone else's drain."""
        node = self.start.slurm_node or SlurmNode()
        if WorkKind.REBOOT in self.work.kinds:
            return self.has_slurm and node.drained_by != "others"
        return self.has_slurm and not (self.options.drain.include_drained and node.stays_empty)

    @property
    def needs_of_other_runs(self) -> tuple[Need, ...]:
        """What the host needs after this run, before it may return to service."""
        needs = self.start.maintenance.needs_after(self.options.playbook)
        if self.start.stored.kept_drain and not self.work.unfinished_work.owns_drain:
            return (*needs, Need.DRAIN)
        return needs

    def probe(self, *, health: bool = False) -> Facts:
        """Return fresh facts."""
        return parse_facts(self.host.probe(client_selection(self.options, self.work.pause), health=health))

    def poll_facts(self, awaited: Callable[[Facts], str], timeout: int, *, health: bool = False) -> Facts:
        """Probe the host while `awaited` names something to wait for, up to the timeout. Return the last facts."""
        probe = partial(self.host.probe, client_selection(self.options, self.work.pause), health=health)
        return parse_facts(self.host.poll(probe, lambda probed: awaited(parse_facts(probed)), timeout))

    def poll_rules(
        self, moment: Moment, awaited: Callable[[Facts], str], timeout: int, *, only_local_jobs: bool
    ) -> Facts:
        """Like `poll_facts`, with a sample wherever the rules of this moment need one."""

        def probe() -> list[Result]:
            probed = self.host.probe(client_selection(self.options, self.work.pause))
            if is_sample_due(self._situation(moment, parse_facts(probed), only_local_jobs=only_local_jobs)):
                return [probed, self.host.sample_work(self.options.declarations)]
            return [probed]

        def parse(results: list[Result]) -> Facts:
            return reduce(with_sampled_work, results[1:], parse_facts(results[0]))

        return parse(self.host.poll(probe, lambda results: awaited(parse(results)), timeout))

    def blocker_at(
        self, moment: Moment, facts: Facts | None = None, *, only_local_jobs: bool = False
    ) -> Blocker | None:
        """Ask the rules about these facts, or else about those of the start."""
        if facts is None:
            return find_blocker(Situation.before_drain(self.start, self.options, self.work, moment, self.host.clock()))
        return find_blocker(self._situation(moment, facts, only_local_jobs=only_local_jobs))

    def _situation(self, moment: Moment, facts: Facts, *, only_local_jobs: bool = False) -> Situation:
        pause = self.work.pause.with_clients(facts.users.clients)  # a later probe has the run's selection
        return Situation(facts, self.options, pause, self.work, self.start, moment, only_local_jobs=only_local_jobs)

    def require(self, moment: Moment, facts: Facts | None = None) -> None:
        """Raise unless the rules let the work go on."""
        if facts is not None:
            facts = with_sample(self.host, self._situation(moment, facts))
        raise_blocker(self.blocker_at(moment, facts))


def raise_blocker(blocker: Blocker | None) -> None:
    """Raise OutsideWindow or Stop if there is a blocker."""
    if blocker and blocker.code == WINDOW_CLOSED:
        raise OutsideWindow(blocker)
    if blocker:
        raise Stop(blocker)
