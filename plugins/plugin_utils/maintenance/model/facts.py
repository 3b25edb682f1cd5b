# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host has said of itself in one probe. Nothing edits these records."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any, NamedTuple, TypeVar

from ....module_utils.nvidia.gpu import Gpu
from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.system.maintenance.abilities import Abilities
from ....module_utils.system.maintenance.kept_drain import KeptDrain
from ....module_utils.system.maintenance.patch_record import PatchRecord
from ....module_utils.system.maintenance.patch_watch import PatchWatch
from ....module_utils.system.maintenance.paused import Client, Guest, Proxy, Running
from ....module_utils.system.maintenance.paused import Work as UserWork
from ....module_utils.system.maintenance.pool_notes import Note
from ....module_utils.system.maintenance.state import Maintenance, Records, Symptom
from ....module_utils.system.maintenance.unverified import Unverified
from ....module_utils.system.maintenance.updates import Versions
from ....module_utils.system.slurm.model import IN_USE
from ....module_utils.tenants.model import Tenant
from ....module_utils.units.gpu_sharing.settings import MPS
from ...sentences import sentences
from .results import NO_ANSWER, Result

Part = TypeVar("Part", bound="Fact")


@dataclass(frozen=True)
class Fact:
    """A fact with several keys. A subclass declares the keys that the playbooks use."""

    @classmethod
    def parse(cls: type[Part], value: Result | None) -> Part | None:
        """Return the fact, or None if it is empty or unreadable."""
        if not value:
            return None
        return cls(**{key.name: value[key.name] for key in fields(cls) if key.name in value})

    @classmethod
    def parse_list(cls: type[Part], values: Sequence[Result] | None) -> tuple[Part, ...] | None:
        """Return a list of facts, or None if it is unreadable."""
        if values is None:
            return None
        return tuple(filter(None, map(cls.parse, values)))


@dataclass(frozen=True)
class Node(Fact):
    """The host's Kubernetes Node."""

    name: str = ""
    ready: bool = False
    cordoned_by: str | None = None
    remembered: bool = False  # the host has the record of a cordon


@dataclass(frozen=True)
class SlurmNode(Fact):
    """The host's Slurm node."""

    name: str = ""
    ready: bool = False
    state: Sequence[str] = ()
    reason: str = ""
    drained_by: str | None = None
    purposes: Sequence[str] = ()
    jobs: list[str] = field(default_factory=list)

    @property
    def was_emptied_by_others(self) -> bool:
        """Whether someone else has taken it out of service and its jobs have ended, as sites do before a reboot."""
        return self.drained_by == "others" and not self.jobs and IN_USE.isdisjoint(self.state)

    def describe_foreign_drain(self) -> str:
        """Return a clause on someone else's drain."""
        return f"Slurm node {self.name} was taken out of service outside bcd ({self.reason or '+'.join(self.state)})"

    @property
    def stays_empty(self) -> bool:
        """Whether someone else's drain keeps it empty, even after a reboot."""
        return self.was_emptied_by_others and "DRAIN" in self.state


@dataclass(frozen=True)
class Control(Fact):
    """The scheduler of which the host is a control node, and the control programs that should run and do not."""

    scheduler: str = ""
    stopped: Sequence[str] = ()


@dataclass(frozen=True)
class Driver(Fact):
    """The versions of NVIDIA's loaded module and installed library."""

    loaded: str | None = None
    library: str | None = None
    flavour: str | None = None

    @property
    def has_mismatch(self) -> bool:
        """Whether the library differs from the loaded module, so that nvidia-smi and new programs fail."""
        return bool(self.loaded and self.library and self.loaded != self.library)


@dataclass(frozen=True)
class GpuFact(Fact):
    """A GPU. It has no index unless nvidia-smi lists it."""

    index: int | None = None
    uuid: str = ""
    pci: str = ""
    pci_id: str = ""
    name: str = ""
    sharing: Mapping[str, object] | None = None
    mig_mode: str | None = None

    @property
    def has_mps(self) -> bool:
        """Whether bcd's MPS daemon serves it."""
        return (self.sharing or {}).get("mode") == MPS

    def to_gpu(self) -> Gpu:
        """Return it for comparison with selectors, none of which matches the index -1."""
        return Gpu(-1 if self.index is None else self.index, self.uuid, self.pci, self.name, pci_id=self.pci_id)


@dataclass(frozen=True)
class Finding(Fact):
    """A health finding that calls for an action."""

    code: str = ""
    verdict: str = ""
    uuid: str = ""
    pci: str = ""
    message: str = ""
    is_of_test: bool = False


@dataclass(frozen=True)
class NextBoot(Fact):
    """The messages of the next boot's problems by reason, and of those that a new boot menu would bring."""

    problems: Mapping[str, str] = field(default_factory=dict)
    menu_problems: Mapping[str, str] = field(default_factory=dict)
    release: str | None = None
    without_kernel: str = ""  # the messages, without the fixes that need that kernel


@dataclass(frozen=True)
class RolloutRecord(Fact):
    """How far a rollout has come. `driver` has the version and flavour from before it."""

    phase: str = ""
    drained: bool = False
    reason: str = ""
    driver: Mapping[str, str] | None = None

    @property
    def has_partial_disruptive_change(self) -> bool:
        """Whether a rollout has begun to change the drained host, and has not verified it."""
        return self.phase in phases.MID_CHANGE and self.drained


@dataclass(frozen=True)
class RolloutRun(Fact):
    """The run that has `planned` a change of the host, and how its last rollout `returned` it to service."""

    planned: str = ""
    returned: Mapping[str, Any] = field(default_factory=dict)


class BootFacts(NamedTuple):
    """The present boot, the next one, and why the host needs it."""

    id: str = ""
    pid_namespace: str = ""
    kernel: str = ""
    newest_kernel: str = ""  # that is installed; needs `health`
    old_kernel_commands: Sequence[str] = ()  # they make the kernel from before the last patch the default
    memory_state: str = ""  # the file of the kubelet's Static memory manager, which a boot may outdate
    has_debs: bool = False
    packages_digest: str = ""  # during a patch; needs `health`
    going_down: str = ""
    next: NextBoot = NextBoot()
    is_required: bool | None = None
    reasons: Mapping[str, str] = {}  # by unit
    rebooted_for: Mapping[str, str] = {}
    ineffective: Sequence[str] = ()  # the units for which the last reboot had no effect
    causes: Mapping[str, str] = {}  # other than units; needs `health`
    waiting_kernel: str = ""  # describes the one that bcd's lock keeps back; needs `health`


class NvidiaFacts(NamedTuple):
    """The driver and the GPUs."""

    driver: Driver = Driver()
    gpus: tuple[GpuFact, ...] | None = None
    tuning_files: Sequence[str] = ()  # the site's scripts and services that tune the GPUs at boot
    mig_returns: bool | None = None  # after a boot; None without MIG devices
    # Only in a probe with `health`
    findings: tuple[Finding, ...] | None = None
    driver_fault: str = ""  # why CUDA cannot use GPUs that may be healthy
    abilities: Abilities = Abilities()
    unusable: Mapping[str, str] | None = None
    fragile_cdi_specs: Sequence[str] = ()  # those that an update of the system may outdate for good

    @property
    def lists_gpu(self) -> bool:
        """Whether nvidia-smi lists any GPU."""
        return any(gpu.index is not None for gpu in self.gpus or ())


class UserFacts(NamedTuple):
    """Who uses the host."""

    tenants: tuple[Tenant, ...] = ()
    clients: tuple[Client, ...] = ()
    containers: tuple[Running, ...] = ()
    proxies: tuple[Proxy, ...] = ()
    work: tuple[UserWork, ...] = ()
    needs_sample: bool = False  # `work` lacks the programs that are jobs if they work
    guests: tuple[Guest, ...] = ()
    paused: Sequence[str] = ()  # the clients that a run has yet to restore
    has_job_pods: bool = False  # of Jobs, or bare ones
    reload_harm: str = ""


class StoredFacts(NamedTuple):
    """What earlier runs have left in the host's state files."""

    applied: tuple[str, ...] = ()  # the names of units
    accepted: Sequence[str] = ()  # the units of the last accepted input, applied or not; needs `health`
    rollout: RolloutRecord = RolloutRecord()
    rollout_run: RolloutRun = RolloutRun()
    is_marked: bool = False  # converge holds a rollout's change back
    unverified: Unverified | None = None
    patch: PatchRecord = PatchRecord()
    has_open_reset: bool = False
    kept_drain: KeptDrain | None = None
    early_kernel: str = ""  # the release that a patch has installed before its outage
    has_early_build: bool = False  # of NVIDIA's module
    patch_watch: PatchWatch | None = None
    pool_notes: Mapping[str, Note] = {}

    @property
    def has_failed_test(self) -> bool:
        """Whether an unattended run has recorded a failure of the host's verification."""
        return self.unverified is not None and "failure" in self.unverified


class Facts(NamedTuple):
    """One probe of a host. An unreadable fact has its default here, and an entry in `errors`."""

    is_probed: bool = False
    failure: str = ""  # the message of a failed probe
    other_run: str = ""  # the holder of another run's lease
    errors: Mapping[str, Sequence[str]] = {}
    denied: Sequence[str] = ()  # the facts that only root can read
    boot: BootFacts = BootFacts()
    nvidia: NvidiaFacts = NvidiaFacts()
    users: UserFacts = UserFacts()
    stored: StoredFacts = StoredFacts()
    node: Node | None = None
    slurm_node: SlurmNode | None = None
    control: Control = Control()
    drained_nodes: Sequence[str] = ()  # of its whole cluster, outside bcd; only a replica of the pool's notes has them

    @property
    def probe_error(self) -> str:
        """Why the probe has no facts, or ""."""
        if self.is_probed:
            return ""
        cause = " ".join(self.failure.split())
        return sentences(f"Cannot probe the host: {cause or NO_ANSWER}")

    @property
    def running_versions(self) -> Versions:
        return Versions(kernel=self.boot.kernel, driver=self.nvidia.driver.loaded or "")

    @property
    def installed_versions(self) -> Versions:
        """The probe must include `health`."""
        return Versions(kernel=self.boot.newest_kernel, driver=self.nvidia.driver.library or "")

    @property
    def awaits_manual_reboot(self) -> bool:
        return self.stored.patch.attempt.awaits_manual_reboot(self.boot.id)

    @property
    def has_unverified_boot(self) -> bool:
        """Whether the host has rebooted, and no run has returned it to service since."""
        return self.maintenance.has_rebooted or bool(self.boot.ineffective)

    @property
    def maintenance(self) -> Maintenance:
        """The state of the host's maintenance."""
        return self.derive_state(counts_cordon=True)

    def derive_state(self, *, counts_cordon: bool) -> Maintenance:
        """Return the state of the host's maintenance. A rollout whose record is unreadable counts as unfinished."""
        cordoned_by = self.node.cordoned_by if self.node and counts_cordon else None
        purposes = self.slurm_node.purposes if self.slurm_node else ()
        records = Records(
            boot_id=self.boot.id,
            phase=phases.APPLYING if "rollout" in self.errors else self.stored.rollout.phase,
            is_marked=self.stored.is_marked,
            patch=self.stored.patch,
            unverified=self.stored.unverified,
            has_open_reset=self.stored.has_open_reset,
            symptoms=[Symptom(it.pci, it.code, it.verdict, it.is_of_test) for it in self.nvidia.findings or ()],
            has_mismatch=self.nvidia.driver.has_mismatch,
            kept_drain=self.stored.kept_drain,
            is_kept_out=cordoned_by == "us" or "maintenance" in purposes,
            is_quarantined=cordoned_by == "health" or "health" in purposes,
        )
        return Maintenance(records)

    def error(self, name: str) -> str:
        """Return why a fact is unreadable, or ""."""
        return sentences(*self.errors.get(name, ()))
