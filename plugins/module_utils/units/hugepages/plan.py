# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the huge page pools, the transparent huge page policy, and their restoration at boot."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ...engine.plan import History, Plan, PlanBuilder
from ...engine.step import Effect, Step, set_value
from ...engine.unit_names import HUGEPAGES as UNIT
from ...engine.unit_names import SYSCTL
from ...errors import Refused
from ...system.kernel import page_pools
from ...system.kernel.memory import THP_ENABLED, Memory
from ...system.kernel.page_pools import LARGE_SIZES, SIZE_1G, SIZE_2M, Node, Pool, Size, Wanted
from ...system.systemd.model import DAEMON_RELOAD, Systemd, UnitFile
from ...system.systemd.steps import plan_daemon_reload
from . import boot_arguments, boot_service
from .boot_arguments import LargePages, Request, Reservation, default_size
from .boot_service import Mount
from .kubelet import KubeletAdvice
from .settings import POLICIES, Settings

HOST_RESERVE_KIB = 256 << 10  # the host needs this much memory outside the pools to boot
RESIZE = "huge page pools"  # the target by which a later probe of the pass knows of a resize


class State(NamedTuple):
    """The observed state of the hugepages unit. `transparent` is the active policy, or None if the kernel has no
    THP.
    """

    memory: Memory
    pools: Mapping[Size, Pool]
    transparent: str | None
    command_line: str
    release: str
    reservation: Reservation
    systemd: Systemd
    mounts: tuple[Mount, ...]
    service: UnitFile
    other_pools_kib: int = 0  # in the pools of unmanaged sizes; read only if a pool has to grow
    available_kib: int = 0  # MemAvailable, or 0 if it is unknown or no pool has to grow
    sysctl_override: str = ""  # a message if vm.nr_hugepages resizes a pool at boot
    tuned_override: str = ""  # a message if tuned sets another transparent policy at boot
    kubelet: KubeletAdvice = KubeletAdvice()


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the pools, the policy, a boot reservation for pages that the kernel could not allocate, and the units."""
    builder = PlanBuilder()
    wanted = wanted_pages(settings, observed)
    if settings.transparent and observed.transparent is None:
        raise Refused(
            f"{UNIT}: This kernel has no transparent huge pages ({THP_ENABLED} is missing). Remove the transparent "
            "setting."
        )
    supported = {size: by_node for size, by_node in wanted.items() if observed.pools[size].host is not None}
    withheld = _withhold_growth(builder, supported, observed)
    steps = [step for step in page_pools.resize_steps(supported, observed.pools, history) if step.group not in withheld]
    if steps:
        steps[0] = steps[0]._replace(warning=observed.kubelet.restart, targets=(RESIZE,))
    builder.add(*observed.kubelet.boot_steps, *steps)
    history = history._replace(failed=history.failed | withheld)  # these pools fall short, as after a rejected write
    if settings.transparent and settings.transparent != observed.transparent:
        builder.add(_set_transparent(settings.transparent, observed.transparent))
    for override in filter(None, (observed.tuned_override, observed.sysctl_override)):
        builder.wait_for_site(f"{UNIT}: {override}", in_spec="converged")
    _report_sysctl_unit(builder, wanted, observed, history)
    if SIZE_2M in wanted:
        _wait_for_2m_pages(builder, wanted[SIZE_2M], observed, history)
    large = [size for size in LARGE_SIZES if size in wanted]
    for size in large:
        _wait_for_pages_in_use(builder, size, wanted[size], observed.pools[size], history)
    if large or (SIZE_2M in wanted and not _defaults_to_2m(observed)):
        _plan_reservation(builder, wanted, observed, history)
    with builder.group("restore at boot"):
        _plan_systemd_units(builder, settings, wanted, observed, history)
    if not steps:  # only then is it known whether the pools need a reboot
        _warn_of_stale_state(builder, observed.kubelet)
    return builder.plan()


def _warn_of_stale_state(builder: PlanBuilder, kubelet: KubeletAdvice) -> None:
    if kubelet.stale_state and all(wait.reason != "RebootRequired" for wait in builder.plan().pending):
        builder.warn(kubelet.stale_state)


def plan_image(settings: Settings, observed: State, _history: History) -> Plan:
    """Plan the boot service and the mounts. Counts for NUMA nodes have to wait for the host."""
    builder = PlanBuilder()
    wanted = {}
    for size, counts in settings.counts.items():
        if any(counts) and (settings.per_numa or len(counts) > 1):
            builder.defer(f"Configure the {size.words} pages, once the NUMA nodes are known")
        else:
            wanted[size] = settings.targets(size, ())
            builder.defer(f"Allocate {sum(counts)} pages of {size.words}")
    if settings.transparent:
        builder.defer(f"Set transparent huge pages to {settings.transparent}")
    with builder.group(boot_service.SERVICE):
        commands = boot_service.service_commands(wanted, settings.transparent, observed.service.file)
        boot_service.plan_service(builder, observed.service, commands)
    for mount in observed.mounts:
        if mount.size in settings.counts:
            with builder.group(mount.unit.name):
                boot_service.plan_mount(builder, mount, any(settings.counts[mount.size]), in_use=False)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Undo nothing: virtual machines may be using the pages, so removing the unit must not release them."""
    builder = PlanBuilder()
    if observed.systemd.running:
        _reload_if_needed(builder, observed.systemd, (), False, history)
    large = [size for size in LARGE_SIZES if observed.pools[size].host is not None] or [SIZE_1G]
    names = " and ".join(size.wire for size in (SIZE_2M, *reversed(large)))
    notes = [f"The huge page pools are unchanged. To free them, first set {names} to 0."]
    if observed.service.file is not None:
        notes.append(f"{observed.service.name} stays installed and restores the pools at every boot.")
    notes += [f"{mount.unit.name} stays installed." for mount in observed.mounts if mount.unit.file is not None]
    if observed.reservation.exists:
        sizes = " and ".join(size.words for size in observed.reservation.records) or "huge"
        notes.append(f"The boot loader still reserves {sizes} pages.")
    builder.advise(*notes)
    return builder.plan()


def wanted_pages(settings: Settings, observed: State) -> dict[Size, dict[Node, int]]:
    """Return the requested pages by size and node. Raise Refused if this host can never provide them."""
    if settings.per_numa and not observed.memory.nodes:
        raise Refused(f"{UNIT}: perNuma is set, but this kernel reports no NUMA nodes. Remove perNuma.")
    wanted = {}
    for size, counts in settings.counts.items():
        if len(counts) > 1 and len(counts) != len(observed.memory.nodes):
            raise Refused(
                f"{UNIT}: {size.wire} has {len(counts)} counts, but this host has {len(observed.memory.nodes)} NUMA "
                "nodes with memory and CPUs. Specify one count per node."
            )
        wanted[size] = settings.targets(size, observed.memory.nodes, observed.memory.without_cpus)
    for size in LARGE_SIZES:
        if any(wanted.get(size, {}).values()) and observed.pools[size].host is None:
            raise Refused(
                f"{UNIT}: {size.wire} requests {sum(wanted[size].values())} pages, but this kernel does not support "
                f"{size.words} pages ({page_pools.pool_directory(size, None)} is missing). Set it to 0 or use "
                "pages2m. Arm kernels with 64 KiB base pages have pages512m and pages16g instead of pages1g."
            )
    _refuse_too_many(wanted, observed.memory, observed.other_pools_kib)
    return wanted


def _refuse_too_many(wanted: Wanted, memory: Memory, other_pools_kib: int) -> None:
    summary = " and ".join(f"{sum(by_node.values())} pages of {size.words}" for size, by_node in wanted.items())
    needed_kib = sum(count * size.kib for size, by_node in wanted.items() for count in by_node.values())
    elsewhere_kib = sum(memory.node_total.get(node, 0) for node in memory.without_cpus)
    host_kib = memory.total - elsewhere_kib
    if host_kib > 0 and needed_kib and needed_kib + other_pools_kib > host_kib - HOST_RESERVE_KIB:
        where = " on its NUMA nodes with CPUs" if elsewhere_kib else ""
        others = f" and {_mib(other_pools_kib)} is in pools of other sizes" if other_pools_kib else ""
        raise Refused(
            f"{UNIT}: {summary} need {_mib(needed_kib)}, but this host has {_mib(host_kib)}{where}, of which "
            f"{_mib(HOST_RESERVE_KIB)} is reserved for the system{others}. Request fewer pages."
        )
    for node, total in memory.node_total.items():
        needed_kib = sum(by_node.get(node, 0) * size.kib for size, by_node in wanted.items())
        if needed_kib > total:
            raise Refused(
                f"{UNIT}: The pages for NUMA node {node} need {_mib(needed_kib)}, but it has {_mib(total)}. Request "
                "fewer pages."
            )


def _withhold_growth(builder: PlanBuilder, wanted: Wanted, observed: State) -> set[str]:
    """Return the step groups of the growing pools if they would take the last memory from running work."""
    needed_kib = 0
    growing = set()
    for size, by_node in _with_cpus(wanted, observed.memory).items():
        for node, count in by_node.items():
            pages = observed.pools[size].at(node)
            needed_kib += (max(count, pages.used) - pages.total) * size.kib
            if count > pages.total:
                growing.add(page_pools.step_group(size, node))
    if not observed.available_kib or needed_kib <= max(0, observed.available_kib - HOST_RESERVE_KIB):
        return set()
    builder.warn(
        f"{UNIT}: The pools need another {_mib(needed_kib)}, which would leave running work less than "
        f"{_mib(HOST_RESERVE_KIB)}. They grow once that memory is free, or at the next boot."
    )
    return growing


def _with_cpus(wanted: Wanted, memory: Memory) -> Wanted:
    """Return the pools without those that are only emptied, which give the CPUs no memory and are empty at boot."""
    return {
        size: {node: count for node, count in by_node.items() if node not in memory.without_cpus}
        for size, by_node in wanted.items()
    }


def _report_sysctl_unit(builder: PlanBuilder, wanted: Wanted, observed: State, history: History) -> None:
    """Wait if the sysctl unit sets another size for a managed pool, unless the unit already waits because of that."""
    parameters = {name.replace("/", "."): value for name, value in history.applied.get(SYSCTL, {}).items()}
    count = parameters.get("vm.nr_hugepages")
    if count is None or observed.sysctl_override:
        return
    default_kib = default_size(observed.command_line, observed.reservation.native)
    for size, by_node in wanted.items():
        if size.kib == default_kib and str(count) != str(sum(by_node.values())):
            builder.wait_for_site(
                f"{UNIT}: vm.nr_hugepages = {count} in the {SYSCTL} unit has no effect, because {size.wire} resizes "
                f"the same pool. Remove it from {SYSCTL}."
            )


def _mib(kib: int) -> str:
    return f"{kib >> 10} MiB"


def _set_transparent(policy: str, current: str | None) -> Step:
    text = " ".join(f"[{word}]" if word == policy else word for word in POLICIES)
    action = f"Set transparent huge pages to {policy} (now: {current})"
    effect = Effect("file", THP_ENABLED, text + "\n")
    return set_value(THP_ENABLED, policy, action, group="transparent", effects=(effect,))


def _wait_for_2m_pages(builder: PlanBuilder, wanted: Mapping[Node, int], observed: State, history: History) -> None:
    pool = observed.pools[SIZE_2M]
    if pool.host is None:
        if any(wanted.values()) and not _needs_2m_argument(observed):
            builder.wait(
                "NotReady",
                f"{UNIT}: This kernel has no pool of 2 MiB pages ({page_pools.pool_directory(SIZE_2M, None)} is "
                "missing). Boot a kernel that supports them, or set pages2m to 0.",
                in_spec="failed",
            )
        return
    gaps = page_pools.shortfalls(SIZE_2M, wanted, pool, history)
    if gaps:
        builder.wait(
            "NotReady",
            f"{UNIT}: Not enough 2 MiB pages (allocated {page_pools.describe_gaps(gaps)}). Each pass retries. Free "
            "some memory, or lower pages2m.",
        )
    _wait_for_pages_in_use(builder, SIZE_2M, wanted, pool, history)


def _needs_2m_argument(observed: State) -> bool:
    """Return whether a boot argument is needed for 2 MiB pages, as before Linux 5.8 beside another default size."""
    return (
        observed.pools[SIZE_2M].host is None
        and not _defaults_to_2m(observed)
        and SIZE_2M.argument not in observed.command_line
    )


def _defaults_to_2m(observed: State) -> bool:
    return default_size(observed.command_line, observed.reservation.native) == SIZE_2M.kib


def _wait_for_pages_in_use(
    builder: PlanBuilder, size: Size, wanted: Mapping[Node, int], pool: Pool, history: History
) -> None:
    gaps = page_pools.excess_in_use(size, wanted, pool, history)
    if gaps:
        summary = ", ".join(f"{gap.got} instead of {gap.wanted}{page_pools.node_suffix(gap.node)}" for gap in gaps)
        builder.wait(
            "Busy",
            f"{UNIT}: Some {size.words} pages are in use, so the pool has {summary}. They are freed when their users "
            "exit.",
        )


def _plan_reservation(builder: PlanBuilder, wanted: Wanted, observed: State, history: History) -> None:
    totals = {size: sum(by_node.values()) for size, by_node in wanted.items()}
    release = parse_release(observed.release)
    request = Request(
        large={
            size: LargePages(
                totals[size],
                page_pools.boot_arguments(size, wanted[size], observed.memory.memory_nodes, release),
                page_pools.shortfalls(size, wanted[size], observed.pools[size], history),
            )
            for size in LARGE_SIZES
            if size in wanted
        },
        small=totals.get(SIZE_2M),
        needs_small_pool=bool(totals.get(SIZE_2M)) and _needs_2m_argument(observed),
    )
    boot_arguments.reserve(builder, request, observed.reservation, history)


def parse_release(text: str) -> tuple[int, ...]:
    """Return (6, 12) for "6.12.48+deb13-amd64"."""
    match = re.match(r"(\d+)\.(\d+)", text)
    return (int(match.group(1)), int(match.group(2))) if match else (0, 0)


def _plan_systemd_units(
    builder: PlanBuilder, settings: Settings, wanted: Wanted, observed: State, history: History
) -> None:
    """Plan the mounts and the service that restores the settings at boot."""
    managed = [mount for mount in observed.mounts if mount.size in wanted]
    needed = [mount for mount in managed if any(wanted[mount.size].values())]
    if not observed.systemd.running:
        for mount in needed:
            boot_service.mount_without_systemd(builder, mount)
        if wanted or settings.transparent:
            builder.advise(
                "systemd is not running, so after a reboot these settings are not restored until the next pass."
            )
        return
    restored = _with_cpus(wanted, observed.memory)
    lines = boot_service.service_commands(restored, settings.transparent, observed.service.file)
    needs_reload = (
        boot_service.plan_service(builder, observed.service, lines) if wanted or settings.transparent else False
    )
    for mount in managed:
        in_use = observed.pools[mount.size].at(None).used > 0
        needs_reload = boot_service.plan_mount(builder, mount, mount in needed, in_use) or needs_reload
    units = (*(mount.unit for mount in observed.mounts), observed.service)
    _reload_if_needed(builder, observed.systemd, units, needs_reload, history)
    for mount in needed:
        boot_service.start_mount(builder, mount)


def _reload_if_needed(
    builder: PlanBuilder, manager: Systemd, units: tuple[UnitFile, ...], changed: bool, history: History
) -> None:
    if changed or DAEMON_RELOAD in history.follow_ups or any(unit.behind for unit in units):
        plan_daemon_reload(builder, manager, units, changed, history, optional=True)


def falls_short(wanted: Wanted, pools: Mapping[Size, Pool]) -> bool:
    """Return whether the host has fewer large pages than requested, in which case the boot loader is needed."""
    return any(
        pools[size].at(node).persistent < count for size in LARGE_SIZES for node, count in wanted.get(size, {}).items()
    )
