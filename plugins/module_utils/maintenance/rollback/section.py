# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Bring a host back to its configuration from before a rollout.

Only an exact `version` installs the earlier driver, and that also locks and pins it. So the driver has those settings
until it is loaded, and then gets its earlier settings, locks and pin back.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ...converge.accepted_input import remember_section, with_settings, with_writers
from ...converge.applied import reconcile_applied
from ...converge.merging import Merge
from ...converge.node_spec.desired import accepted_config, signed_units
from ...converge.options import Origin, SectionOptions
from ...converge.order import EMPTY_CONTEXT, reconcile_unit
from ...converge.policy import Policy, includes
from ...converge.result import render_unit
from ...converge.summary import UnitRequest
from ...engine.asked import Asked, decode_section
from ...engine.host import Host
from ...engine.results import UnitResult
from ...engine.state_files import StateFiles
from ...engine.unit_names import CONTAINER_TOOLKIT, FABRIC_MANAGER, GPU_SHARING, MIG_LAYOUT, NVIDIA_DRIVER
from ...engine.writer_kinds import INVENTORY, NAMED, TASKS
from ...errors import Refused, StepFailed
from ...nvidia.driver import OPEN, Loaded, library_version, loaded_driver
from ...nvidia.packages.kernel_lock import read_packages
from ...nvidia.packages.packagers import SETTING_OF, named_packagers, present_packager
from ...nvidia.pci import gpus
from ...operations.passes.section import converge_section
from ...system.distribution import distribution
from ...system.maintenance.abilities import to_abilities
from ...system.maintenance.rollout_plan import read_mark
from ...system.maintenance.rollout_record import ROLLED_BACK, Pinning, Record
from ...system.maintenance.unverified import read_unverified
from ...units import registry
from ...units.container_toolkit.cdi_spec import STAMP as CDI_STAMP
from ...units.gpu_sharing.settings import MPS
from ...units.nvidia_driver.pinning import is_exact_pin
from ...units.nvidia_driver.settings import AUTO, check
from ...units.nvidia_driver.target import branch_of, flavour_on_host
from ..temporary_source import raise_failure
from .pinning import restore_pinning

SELECTING = ("branch", "version", "open", "hold")  # the settings that say which driver, and keep it


def roll_back(
    record: Record, params: Mapping[str, Any], host: Host, records: StateFiles
) -> tuple[list[UnitResult], tuple[str, ...]]:
    """Make the earlier section, or the signed spec, the accepted input, and apply it. Return results and warnings."""
    options = SectionOptions(**decode_section(record.accepted, records.asked()).host._asdict())
    options = options._replace(max_disruption=params["max_disruption"], ignore_rollout=True, spare_driver=False)
    if params["signed_spec"] is None:
        kept = set() if params["remove_units"] else _unfinished_removals(record, records)
        units = _restore_section(record, params["remove_units"], kept, host, records)
        options = options._replace(units=units, origin=Origin.ROLLOUT, only=_without_waiting(units, records, kept))
    else:  # new input, which has to be accepted like any other
        only = _without_waiting(signed_units(params["signed_spec"]), records)
        options = options._replace(signed_spec=params["signed_spec"], generation=None, only=only)
    finished = converge_section(options, host, records)
    if finished.error is not None:
        raise finished.error
    results = [render_unit(it) for it in finished.outcomes if options.only is None or it.unit in options.only]
    return results, finished.warnings


def _unfinished_removals(record: Record, records: StateFiles) -> set[str]:
    """Return the applied units that neither section lists. A later converge removes them. MPS may have to go now."""
    return records.applied().keys() - {*records.accepted_units(), *record.accepted["units"], GPU_SHARING}


def _without_waiting(units: Mapping[str, Any], records: StateFiles, kept: Collection[str] = ()) -> list[str] | None:
    """Return the pass's units if it must leave out some: the `kept`, or a new one that the drain would let begin."""
    waiting = {unit for unit, earlier in records.before_waiting().items() if earlier is None and unit in units}
    waiting = waiting.difference([NVIDIA_DRIVER]).union(kept)
    return sorted({*units, *records.applied()} - waiting) if waiting else None


def _restore_section(
    record: Record, remove_units: bool, kept: set[str], host: Host, records: StateFiles
) -> dict[str, Any]:
    """Put the earlier section back in one write, so that the agent cannot apply the new one again. Return its units."""
    earlier = _earlier_section(record, host, records)
    units = {unit: dict(settings) for unit, settings in (earlier.units or {}).items()}
    current = records.accepted_units()
    if MIG_LAYOUT in current and units.get(GPU_SHARING, {}).get("mode") == MPS and _had_no_mig(host):
        units.setdefault(MIG_LAYOUT, {"layout": "off"})  # MPS needs its GPUs back
    if record.rollback_driver and NVIDIA_DRIVER in current:
        is_untouched = current[NVIDIA_DRIVER] == _earlier_settings(record, record.rollback_driver, host)
        if not is_untouched or changes_driver(record, host):
            units[NVIDIA_DRIVER] = {**_other_settings(record, host), **_exactly(record.rollback_driver)}
            if _has_other_packager(record, host) and library_version(host) == record.rollback_driver["version"]:
                units[NVIDIA_DRIVER]["packager"] = SETTING_OF[record.packager]  # the version alone would change nothing
            if MIG_LAYOUT in current:
                units.setdefault(MIG_LAYOUT, _added_layout(current[MIG_LAYOUT], record, host))
            if CONTAINER_TOOLKIT in current and host.exists(CDI_STAMP):  # its CDI spec must follow the driver back
                units.setdefault(CONTAINER_TOOLKIT, _added_toolkit(current[CONTAINER_TOOLKIT]))
    for unit in _units_of_others(host, records):  # also if added since
        units.setdefault(unit, current[unit])
    if not remove_units:
        # Changing the driver back stops MPS, and its service would bring it back at the next boot.
        leaving = {GPU_SHARING} if changes_driver(record, host) or GPU_SHARING not in current else set()
        for added in records.applied().keys() - units.keys() - leaving - kept:  # it stays on the host, unmanaged
            records.need_reboot(added, "")
            records.end_waiting(added)
            records.apply(added, None)
    return _accept_earlier(earlier, units, records)


def _accept_earlier(earlier: Asked, units: dict[str, Any], records: StateFiles) -> dict[str, Any]:
    """Save these units with their earlier writers, and return those that the rollback applies."""
    current = records.accepted_units()
    writers = {**records.asked().writers, **earlier.writers}
    dropped = {
        **{unit: own for unit, own in records.asked().dropped.items() if unit not in earlier.writers},
        **earlier.dropped,
    }
    remember_section(records, earlier._replace(units=units, writers=_of(units, writers), dropped=_of(units, dropped)))
    applied = records.applied()  # a dropped unit goes back only if the rollout has changed it
    return {
        unit: it
        for unit, it in units.items()
        if records.asked().is_enforced(unit) or _is_changed(unit, it, current, applied)
    }


def _of(units: Collection[str], by_unit: Mapping[str, Any]) -> dict[str, Any]:
    return {unit: value for unit, value in by_unit.items() if unit in units}


def _is_changed(unit: str, settings: Any, *later: Mapping[str, Any]) -> bool:
    return all(settings != units.get(unit) for units in later)


def _other_writers(unit: str, host: Host) -> tuple[str, ...]:
    """Return the kinds of writer whose settings a rollback keeps. In a marked unit, a name may be the rollout's own."""
    mark = read_mark(host)
    return TASKS if mark is None or unit in mark.units else (*TASKS, NAMED)


def _units_of_others(host: Host, records: StateFiles) -> list[str]:
    writers = records.asked().writers
    return [unit for unit in records.accepted_units() if includes(_other_writers(unit, host), writers.get(unit, ()))]


def _earlier_section(record: Record, host: Host, records: StateFiles) -> Asked:
    """Return the earlier settings and their writers, with the settings that other writers have added since."""
    earlier = decode_section(record.accepted, records.asked())
    merge = Merge(Policy(INVENTORY), registry.unit, host, records)
    for unit, settings in (earlier.units or {}).items():
        kinds = _other_writers(unit, host)
        # The rollback selects the driver itself, and its drain must not let a waiting change begin.
        if unit in records.asked().units_of(*kinds) and unit not in (NVIDIA_DRIVER, *records.before_waiting()):
            merged, claims = merge.restore(unit, settings, earlier.writers.get(unit, {}), kinds)
            earlier = with_writers(with_settings(earlier, unit, merged), unit, claims, earlier.dropped.get(unit))
    return earlier


def _added_toolkit(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of a toolkit that the rollout has added, without those that a rollback undoes."""
    return {key: value for key, value in settings.items() if key not in ("version", "hold", "defaultRuntime")}


def changes_driver(record: Record, host: Host) -> bool:
    """Return whether the rollback has to replace the driver's packages."""
    if record.rollback_driver is None:
        return False
    return library_version(host) != record.rollback_driver["version"] or _has_other_packager(record, host)


def _has_other_packager(record: Record, host: Host) -> bool:
    if not record.packager:
        return False
    installed = read_packages(host).installed
    versions = {name: package.version for name, package in installed.items()}
    return present_packager(distribution(host), versions) not in ("", record.packager)


def names_packager(record: Record) -> bool:
    """Return whether the earlier settings name a packager, which then binds the rollback."""
    return "packager" in record.accepted["units"].get(NVIDIA_DRIVER, {})


def _with_earlier_packager(record: Record, settings: dict[str, Any], host: Host) -> dict[str, Any]:
    """Return the settings with the host's earlier packager, if they name one that a waiting change had asked for."""
    if "packager" not in settings or not record.packager:
        return settings
    if record.packager in named_packagers(distribution(host), settings["packager"]):
        return settings
    return {**settings, "packager": SETTING_OF[record.packager]}


def _added_layout(settings: dict[str, Any], record: Record, host: Host) -> dict[str, Any]:
    """Return the settings of a mig-layout that the rollout added. A reload undoes it, but only until the next boot."""
    if _had_no_mig(host) and changes_driver(record, host):
        return {"layout": "off"}
    return settings


def _had_no_mig(host: Host) -> bool:
    unverified = read_unverified(host)
    baseline = unverified.get("baseline") if unverified else None
    return baseline is not None and not to_abilities(baseline["abilities"]).mig


def _exactly(driver: Mapping[str, str]) -> dict[str, Any]:
    return {"version": driver["version"], "open": driver["flavour"] == OPEN}


def _other_settings(record: Record, host: Host) -> dict[str, Any]:
    earlier = record.accepted["units"].get(NVIDIA_DRIVER, {})
    settings = {key: value for key, value in earlier.items() if key not in (*SELECTING, "allowNewKernel")}
    if "components" in settings:  # the installed ones move with the driver, and a desktop's default stays off
        settings["components"] = []
    return _with_earlier_packager(record, settings, host)


def _earlier_settings(record: Record, driver: Mapping[str, str], host: Host) -> dict[str, Any] | None:
    """Return the driver's earlier settings, or None. Those that asked for another driver now name its branch."""
    earlier: dict[str, Any] | None = record.accepted["units"].get(NVIDIA_DRIVER)
    if earlier is None:
        return None
    if selects(earlier, driver, host):
        return _with_earlier_packager(record, earlier, host)
    return {**_other_settings(record, host), "branch": branch_of(driver["version"]), "open": driver["flavour"] == OPEN}


def selects(wire: dict[str, Any], driver: Mapping[str, str], host: Host) -> bool:
    """Return whether the unit's settings accept a driver."""
    try:
        settings = check(wire)
        if settings.branch == AUTO:
            return settings.open in (None, driver["flavour"] == OPEN)
        branch = int(settings.branch)
        earlier = Loaded(driver["version"], driver["flavour"])
        flavour = flavour_on_host(
            branch, settings.open, gpus(host), earlier, keep=earlier.flavour, version=settings.version
        )
    except Refused:
        return False
    is_version = settings.branch == branch_of(driver["version"]) and settings.version in ("", driver["version"])
    return is_version and flavour.name == driver["flavour"]


def unpin(record: Record, host: Host, records: StateFiles) -> list[str]:
    """Undo what a failed rollout and its rollback did to keep the driver in place. Return warnings: the host works."""
    try:
        _unpin(record, host, records)
    except StepFailed as error:
        warning = (
            f"The driver stays locked or pinned, and gets no updates. {error.message} Unless a retry of the rollout "
            f"lifts that, converge {NVIDIA_DRIVER} with a branch and hold: false."
        )
        return [warning]
    return _follow_with_fabric_manager(host, records)


def _follow_with_fabric_manager(host: Host, records: StateFiles) -> list[str]:
    """A driver that can move again needs the repair at boot, which the unit removed under the rollback's locks."""
    if host.predicted or FABRIC_MANAGER not in records.applied():
        return []
    failure = reconcile_applied(FABRIC_MANAGER, host, records, "none").failure
    return [f"Converge {FABRIC_MANAGER} before the next system update. {failure.message}"] if failure else []


def _unpin(record: Record, host: Host, records: StateFiles) -> None:
    loaded = loaded_driver(host)
    current = records.accepted_units().get(NVIDIA_DRIVER)
    if not (record.rollback_driver and loaded and current and distribution(host).is_known):
        return
    if host.predicted or library_version(host) != loaded.version:
        return
    wanted = current
    selection = {key: value for key, value in current.items() if key in SELECTING}
    if record.phase == ROLLED_BACK and selection == _exactly(record.rollback_driver) and not _is_signed(host):
        wanted = _earlier_settings(record, record.rollback_driver, host)
    settings = check(wanted or {"branch": branch_of(loaded.version)})
    if not settings.version:
        raise_failure(restore_pinning(_earlier_pinning(record), settings, loaded, host, records))
    if wanted != current:
        request = UnitRequest(NVIDIA_DRIVER, wanted, leaves=wanted is None)
        raise_failure(reconcile_unit(request, registry.unit, host, records, "none", EMPTY_CONTEXT))


def _earlier_pinning(record: Record) -> Pinning | None:
    """Return the locks and the pin to restore. A substitute inherits them, unless the pin names the old version."""
    if record.pinning and record.substitute and not is_exact_pin(record.pinning.package):
        return record.pinning._replace(driver=record.substitute)
    return record.pinning


def _is_signed(host: Host) -> bool:
    section = accepted_config(host).host
    return section is not None and section.signed_spec is not None
