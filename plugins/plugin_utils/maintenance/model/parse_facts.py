# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn the result of a probe into `Facts`."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.system.maintenance.abilities import to_abilities
from ....module_utils.system.maintenance.kept_drain import KeptDrain
from ....module_utils.system.maintenance.patch_record import from_fields
from ....module_utils.system.maintenance.patch_watch import PatchWatch
from ....module_utils.system.maintenance.paused import Client, Guest, Proxy, Running
from ....module_utils.system.maintenance.paused import Work as UserWork
from ....module_utils.system.maintenance.pool_notes import Note
from ....module_utils.tenants.model import Kind, Tenant, from_facts, unreadable
from ...sentences import sentences
from .facts import (
    BootFacts,
    Control,
    Driver,
    Facts,
    Finding,
    GpuFact,
    NextBoot,
    Node,
    NvidiaFacts,
    RolloutRecord,
    RolloutRun,
    SlurmNode,
    StoredFacts,
    UserFacts,
)
from .results import Result, problem_of


def published_facts(probed: Result) -> Result:
    """Return the facts of a probe as the user's own tasks get them, or {}."""
    return probed.get("ansible_facts", {}).get("bcd") or {}


def parse_facts(probed: Result) -> Facts:
    """Return the facts in the result of the request `probe`."""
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
        denied=values.get("denied") or (),
        boot=_boot(values),
        nvidia=_nvidia(values),
        users=_users(values, errors.get("tenants", ())),
        stored=_stored(values),
        node=Node.parse(values.get("node")),
        slurm_node=SlurmNode.parse(values.get("slurm_node")),
        control=Control.parse(values.get("control")) or Control(),
        drained_nodes=values.get("drained_nodes") or (),
    )


def with_sampled_work(facts: Facts, sampled: Result) -> Facts:
    """Return the facts with the result of the request `sample_work`."""
    users = facts.users._replace(needs_sample=False)
    if problem := problem_of(sampled):
        return facts._replace(users=users, errors={**facts.errors, "work": [problem]})
    return facts._replace(users=users._replace(work=tuple(UserWork(**work) for work in sampled["work"])))


def _boot(values: Result) -> BootFacts:
    return BootFacts(
        id=values.get("boot_id") or "",
        pid_namespace=values.get("pid_namespace") or "",
        kernel=values.get("kernel") or "",
        newest_kernel=values.get("newest_kernel") or "",
        old_kernel_commands=values.get("old_kernel_commands") or (),
        memory_state=values.get("memory_state") or "",
        has_debs=bool(values.get("has_debs")),
        packages_digest=values.get("packages_digest") or "",
        going_down=values.get("going_down") or "",
        next=_next_boot(values),
        is_required=values.get("reboot_required"),
        reasons=values.get("reboot_reasons") or {},
        rebooted_for=values.get("rebooted_for") or {},
        ineffective=list(values.get("ineffective_reboots") or ()),
        causes=values.get("reboot_causes") or {},
        waiting_kernel=values.get("waiting_kernel") or "",
    )


def _nvidia(values: Result) -> NvidiaFacts:
    return NvidiaFacts(
        driver=Driver.parse(values.get("driver")) or Driver(),
        gpus=GpuFact.parse_list(values.get("gpus")),
        tuning_files=values.get("tuning_files") or (),
        mig_returns=values.get("mig_returns"),
        findings=Finding.parse_list(values.get("findings")),
        driver_fault=values.get("driver_fault") or "",
        abilities=to_abilities(values.get("abilities")),
        unusable=values.get("unusable"),
        fragile_cdi_specs=values.get("fragile_cdi_specs") or (),
    )


def _users(values: Result, tenant_errors: Sequence[str]) -> UserFacts:
    return UserFacts(
        tenants=_tenants(values.get("tenants", ()), tenant_errors),
        clients=tuple(Client(**client) for client in values.get("clients") or ()),
        containers=tuple(Running(**container) for container in values.get("containers") or ()),
        guests=tuple(Guest(**guest) for guest in values.get("guests") or ()),
        proxies=tuple(Proxy(**proxy) for proxy in values.get("proxies") or ()),
        work=tuple(UserWork(**work) for work in values.get("work") or ()),
        needs_sample=bool(values.get("needs_sample")),
        paused=values.get("paused") or (),
        has_job_pods=bool(values.get("has_job_pods")),
        reload_harm=values.get("reload_harm") or "",
    )


def _stored(values: Result) -> StoredFacts:
    return StoredFacts(
        applied=tuple(values.get("applied") or ()),
        accepted=values.get("accepted") or (),
        rollout=RolloutRecord.parse(values.get("rollout")) or RolloutRecord(),
        rollout_run=RolloutRun.parse(values.get("rollout_run")) or RolloutRun(),
        is_marked=bool(values.get("rollout_planned")),
        unverified=values.get("unverified") or None,
        patch=from_fields(values.get("patch") or {}),
        has_open_reset=bool(values.get("open_reset")),
        kept_drain=KeptDrain(*values["kept_drain"]) if values.get("kept_drain") else None,
        early_kernel=values.get("early_kernel") or "",
        has_early_build=bool(values.get("has_early_build")),
        patch_watch=PatchWatch(*values["patch_watch"]) if values.get("patch_watch") else None,
        pool_notes={host: Note(*note) for host, note in (values.get("pool_notes") or {}).items()},
    )


def _tenants(listed: Sequence[Result] | None, errors: Sequence[str]) -> tuple[Tenant, ...]:
    """Return the tenants. If the whole list is unreadable, the host may have one of any kind."""
    if listed is None:
        return tuple(unreadable(kind, "the host's tenants", sentences(*errors)) for kind in Kind)
    return tuple(map(from_facts, listed))


def _next_boot(values: Result) -> NextBoot:
    """Return the next boot. If only its menu or its packages are unreadable, a missing module still counts."""
    if boot := NextBoot.parse(values.get("next_boot")):
        return boot
    kernel = values.get("next_kernel") or {}
    if kernel.get("nvidia_module") is False:
        cause = f"Kernel {kernel['release']} has no NVIDIA module."
        return NextBoot({"ModuleMissing": f"{cause} Install or build it."}, without_kernel=cause)
    return NextBoot()
