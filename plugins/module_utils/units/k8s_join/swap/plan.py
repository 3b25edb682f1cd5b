# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn swap off on a worker and keep it off, or restore it. By default a kubelet refuses to run with any swap area.

Swap is enabled at boot by fstab, by swap units (packaged, hand-written or generated from partition types), by
zram-generator and by dedicated services. Each is disabled in its own way, and swap.target, through which systemd
starts most of them, is masked. Everything is recorded before it is changed, and restored from that record.
"""

from __future__ import annotations

import string
from collections.abc import Mapping
from typing import NamedTuple

from ....engine.file_steps import HEADER, ensure_absent, ensure_file, file_matches
from ....engine.observations import File
from ....engine.plan import History, PlanBuilder
from ....engine.step import Effect, Step, command_line, fail, remove, run, write
from ....engine.unit_names import K8S_JOIN as UNIT
from ....system.systemd.model import DAEMON_RELOAD, Systemd, enabled_query
from ....system.systemd.steps import control, plan_daemon_reload
from .sources import (
    BOOT,
    FSTAB,
    HAND,
    MARK,
    RECORD,
    SWAP_FILE,
    SWAPS_HEADER,
    Area,
    Record,
    RecordedArea,
    comment_out_swap,
    count_commented,
    swap_devices,
    swap_lines,
    swap_specs,
    uncomment_swap,
)

SWAPS = "/proc/swaps"
TARGET = "swap.target"
ZRAM_FILE = "/etc/systemd/zram-generator.conf.d/zz-bcd-k8s.conf"
# Services that enable swap themselves, with the path prefix of their areas.
SERVICES = {
    "dphys-swapfile.service": "/var/swap",
    "swapspace.service": "/var/lib/swapspace/",
    "zram-config.service": "/dev/zram",
    "zramswap.service": "/dev/zram",
}

SWAPOFF = "swapoff"  # an attempt key
UNIT_NAME_CHARACTERS = frozenset(f":_.{string.digits}{string.ascii_letters}")
SWAPOFF_TIMEOUT = 3600.0  # seconds: every used page must be read back, possibly from a slow disk


class SwapUnit(NamedTuple):
    """A swap unit or one of SERVICES.

    `own` means that its file is in /etc, where a mask would collide with it. `starts` means that it starts at boot,
    and `runs` that it is an active service.
    """

    name: str
    own: bool = False
    starts: bool = False
    runs: bool = False
    masked: bool = False


class Swap(NamedTuple):
    """The active swap areas, the boot configuration that enables swap, and bcd's record.

    - `fstab` has its text even if it is a link. `has_carriage_returns` is probed only if it needs editing.
    - `zram` lists zram-generator's swap devices, such as "zram0".
    - `existing_paths` are the recorded paths that exist, probed only when restoring.
    - `link_targets` resolves the links in the record and fstab, probed only if swap is active or being restored.
    - `available` is the available memory in KiB, probed only if swap must be turned off.
    """

    areas: tuple[Area, ...]
    fstab: File | None = None
    has_carriage_returns: bool = False
    units: tuple[SwapUnit, ...] = ()
    target_masked: bool = False
    zram: tuple[str, ...] = ()
    zram_file: File | None = None
    record_file: File | None = None
    record: Record = Record()
    existing_paths: frozenset[str] = frozenset()
    link_targets: Mapping[str, str] = {}
    available: int = 0
    systemd: Systemd = Systemd(False)


def plan(builder: PlanBuilder, observed: Swap, allowed: bool, history: History) -> None:
    """Turn swap off and keep it off, or restore it if the kubelet tolerates swap (`allowed`)."""
    if allowed:
        restore(builder, observed, history)
        return
    if not _is_off(observed) or (DAEMON_RELOAD in history.follow_ups and observed.record_file is not None):
        _turn_off(builder, observed, history)
    for area in observed.record.areas:
        if area.by == HAND:
            builder.advise(
                f"Swap on {area.path} was not enabled by fstab or systemd. If a script or a cloud agent enables it at "
                "boot, turn that off, or the kubelet will not start."
            )


def _is_off(observed: Swap) -> bool:
    """Return whether no swap is active and no known boot configuration enables any."""
    return (
        not observed.areas
        and not swap_lines(observed.fstab.text if observed.fstab else "")
        and not any(unit.starts or unit.runs for unit in observed.units)
        and (not observed.zram or file_matches(observed.zram_file, zram_text(observed.zram)))
        and (observed.target_masked or not observed.systemd.running or observed.record_file is None)
    )


def zram_text(devices: tuple[str, ...]) -> str:
    """Return an override that disables the devices: zram-generator skips hosts above host-memory-limit (MiB)."""
    return HEADER + "".join(f"[{device}]\nhost-memory-limit = 1\n" for device in devices)


def _turn_off(builder: PlanBuilder, observed: Swap, history: History) -> None:
    """Write the record, disable each source of swap at boot, then turn off the active areas."""
    lines = swap_lines(observed.fstab.text if observed.fstab else "")
    if lines and _cannot_edit(builder, observed):
        return
    ensure_file(
        builder,
        RECORD,
        SWAP_FILE.render(_extended_record(observed)),
        observed.record_file,
        mode=SWAP_FILE.mode,
        why=" (records more swap to disable)",
    )
    needs_reload = False
    if lines and observed.fstab:
        text = comment_out_swap(observed.fstab.text)
        builder.add(
            write(
                FSTAB,
                text,
                f"Comment out the swap lines in {FSTAB}",
                mode=observed.fstab.mode,
                schedules=(DAEMON_RELOAD,),
            )
        )
        needs_reload = True
    if observed.zram:
        needs_reload |= ensure_file(
            builder, ZRAM_FILE, zram_text(observed.zram), observed.zram_file, schedules=(DAEMON_RELOAD,)
        )
    for unit in observed.units:
        needs_reload |= _keep_off(builder, unit)
    if observed.systemd.running and not observed.target_masked:
        builder.add(control("mask", TARGET, schedules=(DAEMON_RELOAD,)))
        needs_reload = True
    if observed.systemd.running:
        plan_daemon_reload(builder, observed.systemd, (), needs_reload, history)
    if observed.areas:
        _swapoff(builder, observed, history)


def _cannot_edit(builder: PlanBuilder, observed: Swap) -> bool:
    """Plan a failure, and return True, if fstab cannot be edited and later restored byte for byte."""
    why = _fstab_obstacle(observed)
    if why:
        message = f"{UNIT}: {FSTAB} {why}, or remove its swap lines, and run again."
        builder.add(fail(f"Comment out the swap lines in {FSTAB}", message))
    return bool(why)


def _fstab_obstacle(observed: Swap) -> str:
    """Return why fstab cannot be edited exactly and how to fix that, or ""."""
    if observed.fstab is not None and not observed.fstab.regular:
        return "is not a regular file. Replace it with one"
    return "has carriage returns. Convert it to Unix line endings" if observed.has_carriage_returns else ""


def _extended_record(observed: Swap) -> Record:
    """Return the record extended by everything that is about to be turned off."""
    record = observed.record
    fstab = observed.fstab.text if observed.fstab else ""
    starting = [unit for unit in observed.units if unit.starts]
    to_mask = [unit.name for unit in starting if not unit.own]
    if observed.systemd.running and not observed.target_masked:
        to_mask.append(TARGET)
    return Record(
        areas=(*record.areas, *_unrecorded_areas(observed, fstab)),
        fstab=_union(record.fstab, swap_lines(fstab)),
        masked=_union(record.masked, tuple(to_mask)),
        disabled=_union(record.disabled, tuple(unit.name for unit in starting if unit.own)),
        stopped=_union(record.stopped, tuple(unit.name for unit in observed.units if unit.runs)),
    )


def _unrecorded_areas(observed: Swap, fstab: str) -> list[RecordedArea]:
    """Return the active areas that the record lacks, by their names in fstab: kernel names can change at boot."""
    recorded = {observed.link_targets.get(area.path, area.path) for area in observed.record.areas}
    in_fstab = {observed.link_targets.get(node, node): node for node in swap_devices(fstab)}
    areas = []
    for area in observed.areas:
        if area.path in recorded:
            continue
        if area.path in in_fstab:
            areas.append(RecordedArea(in_fstab[area.path], area.priority, BOOT))
        else:
            areas.append(RecordedArea(area.path, area.priority, _enabled_by(area, observed)))
    return areas


def _union(first: tuple[str, ...], more: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys((*first, *more)))


def _enabled_by(area: Area, observed: Swap) -> str:
    """Return what enabled the area, as far as that can be determined."""
    device = area.path.rpartition("/")[2]
    if device in observed.zram and area.path == f"/dev/{device}":
        return f"dev-{device}.swap"
    for unit in observed.units:
        if unit.runs and area.path.startswith(SERVICES[unit.name]):
            return unit.name
    named = swap_specs(observed.fstab.text if observed.fstab else "")
    units = [unit.name for unit in observed.units if unit.starts]
    if unit_name(area.path) in units:
        return BOOT
    # UUID=... and names below /dev may be links, so any of them could be this partition.
    links = any(not spec.startswith("/") or spec.startswith("/dev/") for spec in named)
    links = links or any(name.startswith("dev-") and name.endswith(".swap") for name in units)
    return BOOT if links and area.kind == "partition" else HAND


def unit_name(path: str) -> str:
    """The swap unit of a path, as systemd.unit(5) escapes it: "/var/my-swap" has "var-my\\x2dswap.swap"."""
    normalized = "/".join(part for part in path.split("/") if part)
    escaped = ""
    for byte in normalized.encode("utf-8", "surrogateescape"):
        character = chr(byte)
        is_leading_dot = character == "." and not escaped
        if character == "/":
            escaped += "-"
        elif character in UNIT_NAME_CHARACTERS and not is_leading_dot:
            escaped += character
        else:
            escaped += f"\\x{byte:02x}"
    return f"{escaped}.swap"


def _keep_off(builder: PlanBuilder, unit: SwapUnit) -> bool:
    """Stop a service while its unit file is still readable, then disable or mask it. Return whether to reload."""
    if unit.runs:
        builder.add(control("stop", unit.name))
    if unit.starts:
        builder.add(control("disable" if unit.own else "mask", unit.name, schedules=(DAEMON_RELOAD,)))
    return unit.starts


def _swapoff(builder: PlanBuilder, observed: Swap, history: History) -> None:
    used = sum(area.used for area in observed.areas)
    paths = ", ".join(area.path for area in observed.areas)
    memory = (
        f"{_mib(used)} of swap is in use, but only {_mib(observed.available)} of memory is available "
        f"({_mib(max(used - observed.available, 0))} short)."
    )
    advice = "Free or add memory, and run again."
    if SWAPOFF in history.failed_attempts:
        error = history.tried.get(SWAPOFF) or f"swapoff -a succeeded, but {SWAPS} still lists {paths}"
        usage = memory if used > observed.available else f"{_mib(used)} of swap is in use."
        builder.wait("NotReady", f"{UNIT}: Swap is still enabled. {error.rstrip('.')}. {usage} {advice}")
    elif used > observed.available:
        builder.add(fail(f"Disable swap on {paths}", f"{UNIT}: Cannot disable swap: {memory} {advice}"))
    else:
        builder.add(
            run(
                ("swapoff", "-a"),
                f"Disable swap on {paths}",
                timeout=SWAPOFF_TIMEOUT,
                disruption="service",
                barrier=True,  # the join depends on it, so read /proc/swaps before going on
                tries=SWAPOFF,
                effects=(Effect("file", SWAPS, SWAPS_HEADER),),
            )
        )


def _mib(kib: int) -> str:
    """Format KiB as MiB, rounded up."""
    return f"{-(-kib // 1024)} MiB"


def restore(builder: PlanBuilder, observed: Swap, history: History) -> None:
    """Restore swap from the record, and note commented fstab lines that the record does not cover."""
    if (
        observed.record_file is not None
        or observed.zram_file is not None
        or (observed.fstab and MARK.rstrip() in observed.fstab.text)
    ):
        _restore_from_record(builder, observed, history)


def _restore_from_record(builder: PlanBuilder, observed: Swap, history: History) -> None:
    """Restore the boot configuration, then the active areas, and remove the record last.

    Only items that are still as bcd left them are restored. Missing ones are reported.
    """
    needs_reload = ensure_absent(builder, ZRAM_FILE, observed.zram_file, schedules=(DAEMON_RELOAD,))
    needs_reload |= _restore_units(builder, observed)
    edited, stuck = _restore_fstab(builder, observed)
    needs_reload |= edited
    if observed.systemd.running:
        plan_daemon_reload(builder, observed.systemd, (), needs_reload, history)
    services, unstarted = _restore_services(observed, history)
    areas, unfound = _restore_areas(observed, history)
    builder.add(*services, *areas)
    lost = ", ".join((*unstarted, *unfound))
    if observed.record_file is not None and not (needs_reload or stuck or services or areas):
        stays = f" (swap stays off on {lost}: missing or failed to start)" if lost else ""
        builder.add(remove(RECORD, f"Remove {RECORD}{stays}"))


def _restore_units(builder: PlanBuilder, observed: Swap) -> bool:
    """Unmask and enable the recorded units. Return whether to reload."""
    needs_reload = False
    units = {unit.name: unit for unit in observed.units}
    for name in observed.record.masked:
        if observed.target_masked if name == TARGET else name in units and units[name].masked:
            enabled = (Effect("answers", command_line(enabled_query(name)), "enabled\n"),)
            builder.add(control("unmask", name, schedules=(DAEMON_RELOAD,), effects=enabled))
            needs_reload = True
    for name in observed.record.disabled:
        if name in units and not (units[name].starts or units[name].masked):
            builder.add(control("enable", name, schedules=(DAEMON_RELOAD,)))
            needs_reload = True
    return needs_reload


def _restore_fstab(builder: PlanBuilder, observed: Swap) -> tuple[bool, bool]:
    """Uncomment the recorded fstab lines. Return whether fstab is edited, and whether a needed edit is impossible."""
    text = observed.fstab.text if observed.fstab else ""
    restored = uncomment_swap(text, observed.record.fstab)
    _note_commented_lines(builder, observed, count_commented(restored))
    if observed.fstab is None or restored == text:
        return False, False
    action = f"Uncomment the swap lines in {FSTAB}"
    why = _fstab_obstacle(observed)
    if why:
        message = f"{UNIT}: {FSTAB} {why}, or uncomment its swap lines manually, and run again."
        builder.add(fail(action, message, group=FSTAB))
    else:
        builder.add(write(FSTAB, restored, action, mode=observed.fstab.mode, schedules=(DAEMON_RELOAD,)))
    return not why, bool(why)


def _note_commented_lines(builder: PlanBuilder, observed: Swap, count: int) -> None:
    """Note lines that carry bcd's marker but were edited or are missing from the record."""
    if not count:
        return
    lines = "1 line has" if count == 1 else f"{count} lines have"
    mask = observed.record_file is None and observed.target_masked
    unmask = f" and run systemctl unmask {TARGET}" if mask else ""
    builder.advise(
        f"In {FSTAB}, {lines} bcd's comment marker but no match in the state file. To enable that swap, remove "
        f"the marker{unmask}."
    )


def _restore_services(observed: Swap, history: History) -> tuple[list[Step], list[str]]:
    """Return the steps that start the stopped services, and the services that are missing or failed to start."""
    steps: list[Step] = []
    lost: list[str] = []
    units = {unit.name: unit for unit in observed.units}
    for name in observed.record.stopped:
        start = f"start {name}"
        if name not in units or start in history.failed_attempts:
            lost.append(name)
        elif not units[name].runs:
            steps.append(control("start", name, tries=start)._replace(group=name))
    return steps, lost


def _restore_areas(observed: Swap, history: History) -> tuple[list[Step], list[str]]:
    """Return the steps that enable the recorded areas, one step group each, and the areas that cannot be enabled."""
    steps: list[Step] = []
    lost: list[str] = []
    active = list(observed.areas)
    for recorded in observed.record.areas:
        end = observed.link_targets.get(recorded.path, recorded.path)
        if end in {area.path for area in observed.areas} or recorded.by in SERVICES:
            continue
        if not _exists(recorded, observed) or _attempt_key(recorded) in history.failed_attempts:
            lost.append(recorded.path)
            continue
        active.append(Area(end))
        effects = (Effect("file", SWAPS, _render_swaps(active)),)
        steps.append(_turn_on(recorded, effects)._replace(group=_attempt_key(recorded)))
    return steps, lost


def _attempt_key(recorded: RecordedArea) -> str:
    return f"swapon {recorded.path}"


def _exists(recorded: RecordedArea, observed: Swap) -> bool:
    """Return whether the area exists. A zram-generator device is created by its unit."""
    if recorded.by.endswith(".swap"):
        return recorded.path[len("/dev/") :] in observed.zram
    return recorded.path in observed.existing_paths


def _turn_on(recorded: RecordedArea, effects: tuple[Effect, ...]) -> Step:
    action = f"Re-enable swap on {recorded.path}"
    if recorded.by.endswith(".swap"):
        return control("start", recorded.by, action, tries=_attempt_key(recorded), effects=effects)
    priority = ("-p", str(recorded.priority)) if recorded.priority >= 0 else ()
    return run(("swapon", *priority, "--", recorded.path), action, tries=_attempt_key(recorded), effects=effects)


def _render_swaps(areas: list[Area]) -> str:
    """Render the areas in the format of /proc/swaps."""
    lines = (
        f"{area.path.replace(' ', chr(92) + '040')}\t{area.kind}\t{area.size}\t{area.used}\t-2\n" for area in areas
    )
    return SWAPS_HEADER + "".join(lines)
