# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host's facts, parsed from a probe. A journal keeps the module's result instead, because that is JSON."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any, NamedTuple, TypeVar

from ...module_utils.formats import released_wording
from ...module_utils.nvidia.gpu import Gpu
from ...module_utils.system.abilities import Abilities, to_abilities
from ...module_utils.system.kept_drain import KeptDrain
from ...module_utils.system.maintenance_state import Maintenance, Records, Symptom
from ...module_utils.system.patch_record import PatchRecord
from ...module_utils.system.paused import Client, Proxy, Running, Work
from ...module_utils.system.rollout_record import APPLYING
from ...module_utils.system.unverified import Unverified
from ...module_utils.tenants.model import Kind, Tenant, from_facts, unreadable
from ...module_utils.units.gpu_sharing.settings import MPS
from ..sentences import sentences
from .operations import Result
from .waves import NO_ANSWER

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
    name: str = ""
    sharing: Mapping[str, object] | None = None
    mig_mode: str | None = None

    @property
    def has_mps(self) -> bool:
        """Whether bcd's MPS daemon serves it."""
        return (self.sharing or {}).get("mode") == MPS

    def to_gpu(self) -> Gpu:
        """Return it for comparison with selectors, none of which matches the index -1."""
        return Gpu(-1 if self.index is None else self.index, self.uuid, self.pci, self.name)


@dataclass(frozen=True)
class Finding(Fact):
    """A health finding that calls for an action."""

    code: str = ""
    verdict: str = ""
    uuid: str = ""
    pci: str = ""
    message: str = ""


@dataclass(frozen=True)
class NextBoot(Fact):
    """The messages of the next boot's problems by reason, and of those that a new boot menu would bring."""

    problems: Mapping[str, str] = field(default_factory=dict)
    menu_problems: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class RolloutRecord(Fact):
    """How far a rollout has come. `driver` has the version and flavour from before it."""

    phase: str = ""
    drained: bool = False
    reason: str = ""
    driver: Mapping[str, str] | None = None


@dataclass(frozen=True)
class RolloutRun(Fact):
    """The run that has `planned` a change of the host, and how its last rollout `returned` it to service."""

    planned: str = ""
    returned: Mapping[str, Any] = field(default_factory=dict)


class Facts(NamedTuple):
    """One probe of a host. An unreadable fact has its default here, and an entry in `errors`."""

    is_probed: bool = False
    failure: str = ""  # the message of a failed probe
    other_run: str = ""  # the holder of another run's lease
    errors: Mapping[str, Sequence[str]] = {}
    denied: Sequence[str] = ()  # the facts that only root can read
    boot_id: str = ""
    going_down: str = ""
    driver: Driver = Driver()
    next_boot: NextBoot = NextBoot()
    gpus: tuple[GpuFact, ...] | None = None
    tenants: tuple[Tenant, ...] = ()
    clients: tuple[Client, ...] = ()
    containers: tuple[Running, ...] = ()
    proxies: tuple[Proxy, ...] = ()
    work: tuple[Work, ...] = ()
    paused: Sequence[str] = ()  # the clients that a run has yet to restore
    fragile_cdi_specs: tuple[str, ...] = ()  # those that an update of the system may outdate for good
    applied: tuple[str, ...] = ()  # the names of units
    tuning_files: tuple[str, ...] = ()  # the site's scripts and services that tune the GPUs at boot
    mig_returns: bool | None = None  # after a boot; None without MIG devices
    reload_harm: str = ""
    node: Node | None = None
    slurm_node: SlurmNode | None = None
    reboot_required: bool | None = None
    reboot_reasons: Mapping[str, str] = {}
    rebooted_for: Mapping[str, str] = {}
    ineffective_reboots: Sequence[str] = ()
    rollout: RolloutRecord = RolloutRecord()
    rollout_run: RolloutRun = RolloutRun()
    is_marked: bool = False  # converge holds a rollout's change back
    unverified: Unverified | None = None
    patch: PatchRecord = PatchRecord()
    has_open_reset: bool = False
    kept_drain: KeptDrain | None = None
    request_reason: str = ""  # why a request of the reboot playbook takes the host; see reboot.with_due_reboots
    # Only in a probe with `health`
    accepted: Sequence[str] = ()  # the units of the last accepted input, which may not be applied yet
    reboot_causes: Mapping[str, str] = {}
    findings: tuple[Finding, ...] | None = None
    abilities: Abilities = Abilities()
    waiting_kernel: str = ""  # describes the one that bcd's lock keeps back
    unusable: Mapping[str, str] | None = None

    @property
    def probe_error(self) -> str:
        """Why the probe has no facts, or ""."""
        if self.is_probed:
            return ""
        return sentences(f"Cannot probe the host: {self.failure or NO_ANSWER}")

    @property
    def maintenance(self) -> Maintenance:
        """The host's state. A rollout whose record is unreadable counts as unfinished."""
        cordoned_by = self.node.cordoned_by if self.node else None
        purposes = self.slurm_node.purposes if self.slurm_node else ()
        records = Records(
            boot_id=self.boot_id,
            phase=APPLYING if "rollout" in self.errors else self.rollout.phase,
            is_marked=self.is_marked,
            patch=self.patch,
            unverified=self.unverified,
            has_open_reset=self.has_open_reset,
            symptoms=[Symptom(found.pci, found.code, found.verdict) for found in self.findings or ()],
            has_mismatch=self.driver.has_mismatch,
            kept_drain=self.kept_drain,
            is_kept_out=cordoned_by == "us" or "maintenance" in purposes,
            is_quarantined=cordoned_by == "health" or "health" in purposes,
        )
        return Maintenance(records)

    def error(self, name: str) -> str:
        """Return why a fact is unreadable, or ""."""
        return sentences(*self.errors.get(name, ()))


VERBATIM = (
    "accepted",
    "denied",
    "boot_id",
    "going_down",
    "paused",
    "mig_returns",
    "reload_harm",
    "reboot_required",
    "reboot_reasons",
    "rebooted_for",
    "reboot_causes",
    "waiting_kernel",
    "unusable",
)


def published_facts(probed: Result) -> Result:
    """Return the facts of a probe as the user's own tasks get them, or {}."""
    return probed.get("ansible_facts", {}).get("bcd") or {}


def parse_facts(probed: Result) -> Facts:
    """Return the facts in a result of the module _maintenance."""
    values = published_facts(probed)
    other_run = (probed.get("other_run") or {}).get("holder", "")
    if not values:
        return Facts(failure=str(probed.get("msg") or ""), other_run=other_run)
    errors: dict[str, list[str]] = {}
    for line in values["unreadable"]:  # "name: message", as host_info documents
        name, _separator, message = line.partition(": ")
        errors.setdefault(name, []).append(message)
    return Facts(
        is_probed=True,
        other_run=other_run,
        errors=errors,
        **{name: values[name] for name in VERBATIM if values.get(name) is not None},
        driver=Driver.parse(values.get("driver")) or Driver(),
        next_boot=_next_boot(values),
        gpus=GpuFact.parse_list(values.get("gpus")),
        tenants=_tenants(values.get("tenants", ()), errors.get("tenants", ())),
        clients=tuple(Client(**client) for client in values.get("clients") or ()),
        proxies=tuple(Proxy(**proxy) for proxy in values.get("proxies") or ()),
        containers=tuple(Running(**container) for container in values.get("containers") or ()),
        work=tuple(Work(**work) for work in values.get("work") or ()),
        fragile_cdi_specs=tuple(values.get("fragile_cdi_specs") or ()),
        applied=tuple(values.get("applied") or ()),
        tuning_files=tuple(values.get("tuning_files") or ()),
        node=Node.parse(values.get("node")),
        slurm_node=SlurmNode.parse(values.get("slurm_node")),
        ineffective_reboots=_ineffective_reboots(values),
        rollout=RolloutRecord.parse(values.get("rollout")) or RolloutRecord(),
        rollout_run=RolloutRun.parse(values.get("rollout_run")) or RolloutRun(),
        is_marked=bool(values.get("rollout_planned")),
        unverified=values.get("unverified") or None,
        patch=PatchRecord(**values.get("patch") or {}),
        has_open_reset=bool(values.get("open_reset")),
        kept_drain=KeptDrain(*values["kept_drain"]) if values.get("kept_drain") else None,
        findings=Finding.parse_list(values.get("findings")),
        abilities=to_abilities(values.get("abilities")),
    )


def _tenants(listed: Sequence[Result] | None, errors: Sequence[str]) -> tuple[Tenant, ...]:
    """If the account as a whole is unreadable, the host may have any tenant."""
    if listed is None:
        return tuple(unreadable(kind, "the host's tenants", sentences(*errors)) for kind in Kind)
    return tuple(map(from_facts, listed))


def _next_boot(values: Result) -> NextBoot:
    """The helper of an earlier release reports only whether the next kernel has the module."""
    if boot := NextBoot.parse(values.get("next_boot")):
        return boot
    kernel = values.get("next_kernel") or {}
    if kernel.get("nvidia_module") is False:
        return NextBoot({"ModuleMissing": f"Kernel {kernel['release']} has no NVIDIA module. Install or build it."})
    return NextBoot()


def _ineffective_reboots(values: Result) -> list[str]:
    """The helper of an earlier release does not report this fact."""
    if values.get("ineffective_reboots") is None:
        return list(released_wording.ineffective_reboots(values.get("reboot_reasons") or {}))
    return list(values["ineffective_reboots"])
