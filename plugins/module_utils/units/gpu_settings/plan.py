# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the power limit and ECC mode of each GPU, and the service that restores the limits at boot."""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.plan import History, Plan, PlanBuilder
from ...engine.predicted_host import is_known
from ...engine.step import Effect, Step, run
from ...engine.unit_names import GPU_SETTINGS as UNIT
from ...engine.unit_names import NVIDIA_DRIVER
from ...errors import NotReady, Refused
from ...formats.pci_address import normalize_pci_address
from ...nvidia import persistence
from ...nvidia.boot_service import WANTED_BY, BootService, plan_boot_service
from ...nvidia.gpu import (
    MODES,
    NOT_SUPPORTED,
    Gpu,
    describe_unmatched,
    is_unmatched,
    missing_value_error,
    report_unused_entries,
)
from ...nvidia.site_commands import LIMIT_OPTION, SiteCommand
from ...nvidia.smi import client as smi
from ...nvidia.smi.client import SETTINGS_FIELDS
from ...nvidia.smi.errors import LOST
from ...system.systemd.model import UnitFile
from .settings import ECC, WATTS, Settings, Wanted, check

SERVICE = UnitFile("bcd-power-limits.service", WANTED_BY)
UNKNOWN_ERROR = "[Unknown Error]"  # printed for a limit that NVML does not support, with [N/A] as the minimum
FORGETS = f"Without persistence mode an idle GPU forgets its limit. Check {persistence.SETTING} in {NVIDIA_DRIVER}."
DECIMAL = re.compile(r"[0-9]{1,9}(?:\.[0-9]{1,9})?")


class GpuReadings(NamedTuple):
    """The values of one GPU as nvidia-smi prints them, such as "700.00" for watts and "Enabled" for a mode."""

    limit: str
    min_limit: str
    max_limit: str
    persistent: bool | None
    ecc: str
    ecc_pending: str


class ObservedGpu(NamedTuple):
    """One GPU. If it did not respond, using `readings` raises the error (see engine.predicted_host)."""

    gpu: Gpu
    readings: GpuReadings

    @property
    def responds(self) -> bool:
        """Whether nvidia-smi has answered for it."""
        return is_known(self.readings) and LOST not in self.readings.limit


class State(NamedTuple):
    """The boot service, the host's GPUs in nvidia-smi's order, and those that the vfio unit has taken."""

    service: BootService
    gpus: tuple[ObservedGpu, ...] = ()
    taken: tuple[Gpu, ...] = ()
    site_commands: tuple[SiteCommand, ...] = ()
    known_as_lost: tuple[str, ...] = ()  # the addresses that the health record has, and reports


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Validate the settings against every GPU that responds, then plan each GPU in its own step group."""
    builder = PlanBuilder()
    if settings.is_empty:
        _plan_service(builder, observed, ())
        return builder.plan()
    if not (observed.gpus or observed.taken):
        raise NotReady(
            f"{UNIT}: nvidia-smi lists no GPU on this host. Check that the driver supports its GPUs, or remove the "
            "unit."
        )
    _validate(settings, observed)
    _refuse_hidden_values(settings, observed, history)
    selects = tuple(entry.select for entry in settings.gpus)
    values = [(entry.watts, entry.ecc) for entry in settings.gpus]
    report_unused_entries(builder, UNIT, selects, [each.gpu for each in observed.gpus], observed.taken, values)
    # The driver forgets the limit of an idle GPU without persistence mode, so that comes first.
    persists = history.applied.get(NVIDIA_DRIVER, {}).get(persistence.SETTING) is not False
    limited = [each for each in observed.gpus if _is_limited(settings, each)]
    without_persistence = _without_persistence(limited)
    if persists:
        builder.add(*(persistence.set_mode(gpu, True) for gpu in without_persistence))
    _plan_gpus(builder, settings, observed, history)
    if without_persistence and not persists:
        indexes = ", ".join(str(gpu.index) for gpu in without_persistence)
        builder.wait_for_site(
            f"{UNIT}: Persistence mode is off on GPU(s) {indexes}, so the power limit is reset when the last client "
            f"exits.\nSet {persistence.SETTING}: true in {NVIDIA_DRIVER}, or remove the limit.",
            in_spec="converged",
        )
    _plan_service(builder, observed, _boot_commands(settings, [each.gpu for each in limited], persists))
    _report_site_limits(builder, observed.site_commands, {str(settings.of(gpu).watts) for gpu, _readings in limited})
    return builder.plan()


def _without_persistence(gpus: list[ObservedGpu]) -> list[Gpu]:
    return [gpu for gpu, readings in gpus if is_known(readings) and readings.persistent is False]


def _plan_gpus(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> None:
    """Plan each GPU's power limit and ECC mode, and wait for the reset that a new mode needs."""
    awaiting_reset = []
    for each in observed.gpus:
        gpu, readings = each
        wanted = settings.of(gpu)
        if not each.responds and normalize_pci_address(gpu.pci) in observed.known_as_lost:
            builder.warn(f"{UNIT}: GPU {gpu.pci} is lost, and gets its settings when it is back.")
            continue
        with builder.group(gpu.uuid):
            if wanted.watts is not None:
                _plan_limit(builder, gpu, readings, wanted.watts)
            if wanted.ecc is not None and _plan_ecc(builder, gpu, readings, wanted.ecc, history):
                awaiting_reset.append(str(gpu.index))
    if awaiting_reset:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: the ECC mode of GPU(s) {', '.join(awaiting_reset)} changes at their next reset: reboot the node.",
        )


def _report_site_limits(builder: PlanBuilder, commands: tuple[SiteCommand, ...], wanted: set[str]) -> None:
    """Wait while the site sets another limit at boot. Only warn if its value is a variable."""
    limits = {(command.path, watts) for command in commands for watts in LIMIT_OPTION.findall(command.line)}
    advice = "at each boot, which can replace this unit's. Remove that command, or disable its service."
    for path, watts in sorted(limits):
        if not watts:
            builder.warn(f"{UNIT}: {path} sets a power limit {advice}")
        elif watts not in wanted:
            builder.wait_for_site(f"{UNIT}: {path} sets a power limit of {watts} W {advice}", in_spec="converged")


def absent(observed: State, _history: History) -> Plan:
    """Remove the boot service, and leave the GPUs as they are."""
    builder = PlanBuilder()
    _plan_service(builder, observed, ())
    builder.advise("Power limits stay in place until the driver is reloaded. ECC modes are unchanged.")
    return builder.plan()


def _is_limited(settings: Settings, observed: ObservedGpu) -> bool:
    """Return whether the GPU is to have a limit. One that does not respond may do so after the next boot."""
    gpu, readings = observed
    return settings.of(gpu).watts is not None and not (is_known(readings) and _has_no_limit(readings))


def _boot_commands(settings: Settings, limited: list[Gpu], persists: bool) -> tuple[str, ...]:
    """Return nvidia-smi's arguments at boot.

    The host-wide limit comes first, for GPUs that are new or have moved. That command ends at the first GPU that
    fails, so each known GPU follows on its own. It is named by its address, because no UUID is found beside a lost GPU.
    """
    limits = []
    if settings.watts and limited:
        limits.append(("", settings.watts))
    limits += [(f" -i {gpu.pci}", settings.of(gpu).watts or 0) for gpu in limited]
    commands = []
    for target, watts in limits:
        if persists:
            commands.append(f"-pm 1{target}")
        commands.append(f"-pl {watts}{target}")
    return tuple(commands)


def _plan_service(builder: PlanBuilder, observed: State, commands: tuple[str, ...]) -> None:
    plan_boot_service(builder, observed.service, "power limits", commands)


def _validate(settings: Settings, observed: State) -> None:
    """Raise Refused if a selector matches no GPU or a GPU does not support its settings."""
    problems = []
    selects = [entry.select for entry in settings.gpus]
    gpus = [gpu for gpu, _readings in observed.gpus]
    for number, select in enumerate(selects):
        if is_unmatched(select, selects, (*observed.taken, *gpus)):
            problems.append(describe_unmatched(f"gpus[{number}].select", select, gpus))
    for gpu, readings in observed.gpus:
        if is_known(readings):  # an unresponsive GPU fails only its own step group
            problems += _unsupported_settings(gpu, readings, settings.of(gpu))
    if problems:
        raise Refused(f"{UNIT}: {' '.join(problems)}")


def _refuse_hidden_values(settings: Settings, observed: State, history: History) -> None:
    """Raise Refused if a new entry takes a GPU from an entry that stays, and omits one of its settings.

    A second task's entry would otherwise undo the first task's for that GPU.
    """
    earlier = check(dict(history.applied.get(UNIT, {})))
    for gpu, _readings in observed.gpus:
        old = earlier.override_of(gpu)
        new = settings.override_of(gpu)
        if old is None or new is None or old not in settings.gpus:
            continue
        values = ((WATTS, old.watts, new.watts), (ECC, old.ecc, new.ecc))
        if lost := [name for name, before, after in values if before is not None and after is None]:
            raise Refused(
                f"{UNIT}: GPU {gpu.index} would lose {lost[0]} of the entry for {old.select}, because it uses only the "
                f"first entry that matches it. Set {lost[0]} in the entry for {new.select} too."
            )


def _unsupported_settings(gpu: Gpu, readings: GpuReadings, wanted: Wanted) -> list[str]:
    """Return a message for each setting that the GPU cannot take. Host-wide settings skip features that it lacks."""
    problems = []
    if wanted.watts is not None:
        low = _parse_watts(readings.min_limit)
        high = _parse_watts(readings.max_limit)
        if low is not None and high is not None and not low <= wanted.watts <= high:
            problems.append(f"GPU {gpu.index} takes {low:g} to {high:g} W, not {wanted.watts}.")
        if wanted.own_watts and _has_no_limit(readings):
            problems.append(
                f"GPU {gpu.index} ({gpu.name}) has no power management, but an entry in gpus sets its power limit."
            )
    if wanted.own_ecc and wanted.ecc and readings.ecc in NOT_SUPPORTED:
        problems.append(f"GPU {gpu.index} ({gpu.name}) does not support ECC, but an entry in gpus enables it.")
    return problems


def _parse_watts(text: str) -> float | None:
    """Return the watts, or None if the text is not a number."""
    return float(text) if DECIMAL.fullmatch(text) else None


def _has_no_limit(readings: GpuReadings) -> bool:
    return readings.limit in NOT_SUPPORTED or (
        readings.limit == UNKNOWN_ERROR and {readings.min_limit, readings.max_limit} <= NOT_SUPPORTED
    )


def _plan_limit(builder: PlanBuilder, gpu: Gpu, readings: GpuReadings, watts: int) -> None:
    """Set the limit if it differs by a watt or more. Raise StepFailed if it is unreadable."""
    if _has_no_limit(readings):
        builder.advise(f"Skipped the power limit of GPU {gpu.index}: it has no power management.")
        return
    limit = _parse_watts(readings.limit)
    if limit is None:
        raise missing_value_error(UNIT, gpu, "power limit", readings.limit)
    if abs(limit - watts) >= 1:
        action = f"Set the power limit of GPU {gpu.index} to {watts} W (now: {limit:g} W)"
        step = _set_step(gpu, ("-pl", str(watts)), action, "the power limit")
        builder.add(step._replace(causes=(("had no effect", FORGETS),) if readings.persistent is False else ()))


def _set_step(gpu: Gpu, arguments: tuple[str, ...], action: str, setting: str) -> Step:
    """Return a step that sets one value. nvidia-smi can exit 0 without a change, so only the read-back counts."""
    effect = Effect("program", smi.query_line(SETTINGS_FIELDS), f"{setting} of GPU {gpu.index} is set")
    return run((smi.SMI, "-i", gpu.selector, *arguments), action, effects=(effect,), timeout=60.0)


def _plan_ecc(builder: PlanBuilder, gpu: Gpu, readings: GpuReadings, ecc: bool, history: History) -> bool:
    """Set the pending ECC mode and return whether a reset is needed. Raise StepFailed if the mode is unreadable.

    This disturbs no workload: the current mode changes only at a reset, which this unit never performs.
    """
    if readings.ecc in NOT_SUPPORTED:
        builder.advise(f"Skipped the ECC mode of GPU {gpu.index}: it does not support ECC.")
        return False
    for text in (readings.ecc, readings.ecc_pending):
        if text not in MODES:
            raise missing_value_error(UNIT, gpu, "ECC mode", text)
    set_already = MODES[readings.ecc_pending] is ecc
    if not set_already:
        verb, value = ("Enable", "1") if ecc else ("Disable", "0")
        action = f"{verb} ECC on GPU {gpu.index} at its next reset"
        builder.add(_set_step(gpu, ("-e", value), action, "the ECC mode"))
    return MODES[readings.ecc] is not ecc and (set_already or gpu.uuid not in history.failed)
