# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the planning of a run keeps of each host."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ....module_utils.system.maintenance.pool_notes import Note
from ....module_utils.system.maintenance.state import NextRun
from ..decide.overdue import PatchAge
from ..decide.skips import SkipPolicy
from ..model.canary_state import CanaryState
from ..model.work import Request
from ..pool.member import Member
from ..report.lines import HostPreview

# The options that are read for a host while another's task runs. A host outside the run takes the first from a peer.
PEER_OPTIONS = ("max_unavailable", "dry_run", "kubernetes", "slurm", "skip_drained", "ready_timeout")
ENTRY_OPTIONS = (
    *PEER_OPTIONS,
    "retry",
    "soak",
    "ignore_lost",
    "unattended",
    "skip_unreachable",
    "keep_draining",
    "max_drain_days",
    "ignore_failed",
)


class Mark(NamedTuple):
    """What a rollout writes on a host before the first wave, so that converge and the agent hold its change back."""

    units: Mapping[str, Any] = {}  # the new settings
    description: str = ""
    variables: Sequence[str] = ()  # NAME=VALUE for the command that finishes the rollout
    lasting: Sequence[str] = ()  # the units that stay marked if the host is skipped
    superseded: Sequence[str] = ()  # the units that need no step, but for which the host remembers other settings
    omitted: Sequence[str] = ()  # the units that wait on the host, and that the section lacks


class EarlierRollout(NamedTuple):
    """What the host has of the rollouts before this run."""

    is_marked: bool = False
    phase: str = ""
    planned_by: str = ""  # the run that has marked it
    returned: Mapping[str, Any] = {}  # its run and its condition at the last return to service


class Entry(NamedTuple):
    """One host after its first probe."""

    member: Member
    options: Mapping[str, Any] = {}  # of ENTRY_OPTIONS
    preview: HostPreview = HostPreview()
    mark: Mark = Mark()
    earlier: EarlierRollout = EarlierRollout()
    keeps_mark: bool = False  # the run lacks the section that could finish or withdraw a marked change
    other_run: str = ""  # the holder of another run's lease
    next_run: NextRun | None = None
    has_other_drain: bool = False  # it is kept drained for another playbook or request
    is_idle: bool = False  # bcd keeps it drained, although it has no job
    is_in_window: bool = False  # of the run that has drained it
    is_cordoned_for_window: bool = False  # only its closed window prolongs its Node's kept drain
    is_local: bool = False
    skip_policy: SkipPolicy = SkipPolicy()
    is_parked: bool = False  # an administrator has drained or cordoned it, and the run leaves it alone
    files: Sequence[str] = ()  # the site's task files
    request: Request = Request()
    finished_requests: Sequence[str] = ()
    canary_state: CanaryState = CanaryState()
    patch_age: PatchAge | None = None
    pool_notes: Mapping[str, Note] = {}  # its copy
    node: str = ""  # its name in its scheduler
    is_drained_by_others: bool = False
    drained_nodes: Sequence[str] = ()  # those of its cluster for which that is so


class PoolMarks(NamedTuple):
    """The hosts of a pool that a rollout marks, and what it needs to know to remove their marks."""

    inside: Sequence[str] = ()  # of the run
    outside: Sequence[str] = ()
    unfinished: Sequence[str] = ()  # an earlier rollout has begun on them
    is_whole: bool = True  # every host answered the first probe
