# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the huge page pools and the files that restore them at boot."""

from __future__ import annotations

from collections.abc import Mapping

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import HUGEPAGES
from ...system import tuned
from ...system.boot.probe import probe_boot
from ...system.kernel import memory
from ...system.kernel.modules import running_release
from ...system.kernel.page_pools import LARGE_SIZES, SIZE_1G, SIZE_2M, SIZES, Pool, Size, Wanted, count_file
from ...system.kernel.parameters import find_overrides
from ...system.systemd.model import ADMIN_UNIT_DIR, Systemd, UnitFile
from ...system.systemd.probe import probe_systemd, probe_unit_file
from . import boot_service
from .boot_arguments import ARGUMENTS, RECORD_FILES, RECORDS, Reservation, default_size, native_size
from .kubelet import probe_kubelet
from .plan import RESIZE, State, falls_short
from .settings import Settings

NR_HUGEPAGES = "/proc/sys/vm/nr_hugepages"
LIBVIRT_DAEMONS = ("virtqemud", "libvirtd")


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the requested pools, the mount and the boot service. Read the boot loader only if it is needed."""
    host_memory = memory.probe_memory(host)
    without_cpus = host_memory.without_cpus
    targets = {}
    if settings:
        targets = {size: settings.targets(size, host_memory.nodes, without_cpus) for size in settings.counts}
    pools = dict.fromkeys(SIZES, Pool())
    for size in SIZES:
        if settings is None or size in targets:
            pools[size] = memory.probe_pool(host, size, targets.get(size, {}))
    manager = probe_systemd(host)
    meminfo = host.read("/proc/meminfo") or ""
    command_line = host.read("/proc/cmdline") or ""
    native = native_size(meminfo)
    large = [size for size in LARGE_SIZES if settings is None or size in (SIZE_1G, native, *targets)]
    mounts = tuple(_read_mount(host, manager, size, targets) for size in large)
    is_short = falls_short(targets, pools) or (SIZE_2M in targets and pools[SIZE_2M].host is None)
    grows = _must_grow(targets, pools, without_cpus)
    differs = _must_resize(targets, pools)
    policy = settings.transparent if settings else ""
    return State(
        memory=host_memory,
        pools=pools,
        transparent=memory.read_thp_policy(host),
        command_line=command_line,
        release=running_release(host),
        reservation=_read_reservation(host, large, native, is_short),
        systemd=manager,
        mounts=mounts,
        service=probe_unit_file(host, boot_service.SERVICE, boot_service.WANTED_BY),
        other_pools_kib=_other_pools_kib(host, targets) if grows else 0,
        available_kib=memory.read_available(host, meminfo, without_cpus) if grows else 0,
        sysctl_override=_describe_sysctl_override(host, targets, default_size(command_line, native)),
        tuned_override=tuned.describe_override(host, "vm", "transparent_hugepages", policy),
        kubelet=probe_kubelet(host, {} if host.is_image else targets, differs or RESIZE in history.targets),
    )


def _must_grow(targets: Wanted, pools: Mapping[Size, Pool], without_cpus: tuple[int, ...]) -> bool:
    """Return whether a pool has fewer pages in the CPUs' memory than requested."""
    for size, by_node in targets.items():
        elsewhere = sum(pools[size].at(node).persistent for node in without_cpus)
        if pools[size].at(None).persistent - elsewhere < sum(by_node.values()):
            return True
    return False


def _must_resize(targets: Wanted, pools: Mapping[Size, Pool]) -> bool:
    """Return whether a pool differs from its requested count on any node."""
    return any(
        pools[size].at(node).persistent != count for size, by_node in targets.items() for node, count in by_node.items()
    )


def _describe_sysctl_override(host: Host, targets: Wanted, default_kib: int | None) -> str:
    """Return a message if vm.nr_hugepages resizes a managed pool at boot, or "".

    bcd's service runs after systemd-sysctl, but it has no command for an empty pool, and tuned applies the files again.
    """
    size = next((size for size in targets if size.kib == default_kib), None)
    if size is None:
        return ""
    wanted = sum(targets[size].values())
    if wanted and not host.exists(tuned.ENABLED):
        return ""
    counts = [(file, values[NR_HUGEPAGES]) for file, values in find_overrides(host, {NR_HUGEPAGES}, "") if values]
    if not counts:
        return ""
    file, count = counts[-1]
    if count == str(wanted):
        return ""
    return f"{file} sets vm.nr_hugepages = {count}, which overrides {size.wire} at every boot. Remove that setting."


def _other_pools_kib(host: Host, targets: Wanted) -> int:
    """Return the memory in the pools that the settings do not manage."""
    others = (size for size in SIZES if size not in targets)
    return sum((memory.read_count(host, count_file(size, None)) or 0) * size.kib for size in others)


def _read_mount(host: Host, manager: Systemd, size: Size, targets: Wanted) -> boot_service.Mount:
    """Read a size's mount, and all of /proc/mounts if it will change."""
    line = memory.find_mount(host, boot_service.MOUNTS, boot_service.mount_point(size))
    name = boot_service.mount_unit(size)
    query_unit = manager.running and not line and host.exists(f"{ADMIN_UNIT_DIR}/{name}")
    unit = probe_unit_file(host, name, boot_service.WANTED_BY, query_unit)
    will_change = size in targets and bool(line) != any(targets[size].values())
    table = (host.read(boot_service.MOUNTS) or "") if will_change else ""
    by_site = (host.is_image or boot_service.mounts_pages(line, size)) and _site_mounts_at_boot(host, unit, size)
    is_new = will_change and not line
    libvirt = next((name for name in LIBVIRT_DAEMONS if is_new and host.exists(f"/run/{name}.pid")), "")
    return boot_service.Mount(size, unit, line, table, by_site, libvirt)


def _site_mounts_at_boot(host: Host, unit: UnitFile, size: Size) -> bool:
    """Return whether the site has its own enabled unit or fstab line, which bcd's unit would replace."""
    if unit.file is not None and unit.file.text.startswith(HEADER):
        return False
    wants = (f"{ADMIN_UNIT_DIR}/{name}" for name in host.names(ADMIN_UNIT_DIR) if name.endswith(".wants"))
    if unit.file is not None:
        return "[Mount]" in unit.file.text and any(unit.name in host.names(folder) for folder in wants)
    entries = (line.partition("#")[0].split() for line in (host.read("/etc/fstab") or "").splitlines())
    return any(fields[1:2] == [boot_service.mount_point(size)] for fields in entries)


def _read_reservation(host: Host, sizes: list[Size], native: Size, is_short: bool) -> Reservation:
    records = {size: file for size in sizes if (file := host.file(RECORDS[size])) is not None}
    for size, record in records.items():
        if record.regular:
            RECORD_FILES[size].require_valid(record.text)
    reservation = Reservation(records, host.file(ARGUMENTS), native)
    if not (reservation.exists or is_short):
        return reservation
    return reservation._replace(boot=probe_boot(host, HUGEPAGES))
