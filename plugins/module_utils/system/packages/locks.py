# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell the package locks that bcd set from those of an administrator.

A lock is an apt hold, a dnf versionlock or a zypper lock. They carry no owner, so each unit records its own in a state
file before it sets them. Release 0.1.0 kept no record: its locks are inferred from the units it last applied.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder, follow_ups
from ...engine.state_format import STATE, Fields, StateFile
from ...engine.step import record
from ...engine.unit_names import CONTAINER_TOOLKIT, FABRIC_MANAGER, NVIDIA_DRIVER
from ..distribution import distribution
from .apt import held_without_installation
from .backends import backend_for
from .model import Lock, Package, Packages, is_driver_version
from .probe import probe_packages

LOCK_RECORD = f"{STATE}/package-locks.json"
# A follow-up's verb, and in place of a version the record's note that bcd has also installed a package that it locks.
INSTALLED = "installed"
# The packages that release 0.1.0 locked to keep a branch, on distributions without module streams.
BRANCH_PACKAGES = re.compile(r"nvidia-(driver-cuda|persistenced|compute-utils-G0\d|.*-kmp-.*)|kmod-nvidia-.*-dkms")
TRANSACTIONS_QUERY = (
    "rpm",
    "-qa",
    "--qf",
    "%{NAME}|%{VERSION}-%{RELEASE}|%{INSTALLTID}\\n",
    "kernel-devel",
    "*nvidia*",
)
FABRIC_MANAGER_PACKAGES = re.compile(r"nvidia-fabric-?manager(-\d+)?")  # without -dev, -devel
FABRIC_MANAGER_SERVICE = "nvidia-fabricmanager.service"
IMEX_SERVICE = "nvidia-imex.service"


def lock_of(manager: str, package: Package) -> Lock:
    """Return the lock that bcd sets on a package. Only dnf's locks name a version."""
    if backend_for(manager).locks_name_version:
        return Lock(package.name, package.version)
    return Lock(package.name)


def managed_locks(state: Packages, history: History) -> tuple[Lock, ...]:
    """Return the existing locks that any unit of bcd set. The toolkit's are its own, though its names look alike."""
    if state.lock_record is None:
        return ()
    units = {NVIDIA_DRIVER, FABRIC_MANAGER, *state.lock_record} - ({CONTAINER_TOOLKIT} - {state.unit})
    return tuple(sorted({lock for unit in units for lock in locks_of(unit, state, history)}))


def record_locks(builder: PlanBuilder, state: Packages, history: History, new: tuple[Lock, ...] = ()) -> None:
    """Record the unit's existing locks and the `new` ones that it is about to set."""
    if state.lock_record is None:
        return
    locks = (*locks_of(state.unit, state, history), *_unqueried_locks(state), *new)
    locked = {*dict(locks), *follow_ups(history.follow_ups, "hold")}
    notes = (Lock(name, INSTALLED) for name in locked if is_installed_by_bcd(name, state, history))
    locks = tuple(sorted({*locks, *notes}))
    if new or locks != state.lock_record.get(state.unit):  # an earlier step of the plan may have dropped `new`
        units = {**state.lock_record, state.unit: locks}
        builder.add(record(LOCK_RECORD, FILE.render(units)))


def _unqueried_locks(state: Packages) -> list[Lock]:
    """Return the unit's recorded locks that the query cannot show, such as the kernel's beside the driver's."""
    if backend_for(state.manager).lock_file or not state.names:
        return []
    recorded = (state.lock_record or {}).get(state.unit, ())
    return [lock for lock in recorded if not any(fnmatchcase(lock.name, glob) for glob in state.names)]


def take_over_locks(builder: PlanBuilder, state: Packages, history: History, other: str) -> Packages:
    """Record the `other` unit's locks as this unit's, and return the state with that record."""
    units = dict(state.lock_record or {})
    locks = {*units.get(state.unit, ()), *locks_of(state.unit, state, history), *locks_of(other, state, history)}
    units[state.unit] = tuple(sorted(locks))
    units[other] = ()
    builder.add(record(LOCK_RECORD, FILE.render(units)))
    return state._replace(lock_record=units)


def is_installed_by_bcd(name: str, state: Packages, history: History) -> bool:
    """Return whether the unit has noted that it installed this package. The note ends with the package's lock."""
    recorded = (state.lock_record or {}).get(state.unit, ())
    return Lock(name, INSTALLED) in recorded or name in follow_ups(history.follow_ups, INSTALLED)


def foreign_locks(state: Packages, history: History, changes: Mapping[str, str]) -> list[str]:
    """Return the packages whose change an administrator's lock forbids.

    `changes` maps a name to its new version, or to "" if the package is removed.
    """
    backend = backend_for(state.manager)
    managed = managed_locks(state, history)
    held = [state.installed[name] for name in changes if name in state.installed and state.installed[name].held]
    if not backend.lock_file:
        absent = held_without_installation(history).intersection(changes).difference(state.installed)
        return [*(package.name for package in held if Lock(package.name) not in managed), *sorted(absent)]
    remaining = backend.unlock(state.locks, managed)

    def is_allowed(name: str) -> bool:
        version = changes[name]
        return backend.locks_admit_versions and bool(version) and backend.locked(remaining, Package(name, version))

    return [package.name for package in held if backend.locked(remaining, package) and not is_allowed(package.name)]


def unlock_command(state: Packages, names: tuple[str, ...]) -> str:
    """Return the command with which an administrator unlocks packages. A pattern goes only by its own text."""
    backend = backend_for(state.manager)
    packages = [Package(name, state.version(name)) for name in names]
    entries = [entry for package in packages for entry in backend.lock_entries(state.locks, package)]
    return shlex.join(backend.unhold(tuple(dict.fromkeys(entries))))


def report_site_locks(builder: PlanBuilder, state: Packages, history: History, names: Iterable[str]) -> None:
    """Name the administrator's locks on these installed packages, which `hold: false` does not lift."""
    if locked := tuple(foreign_locks(state, history, dict.fromkeys(names, ""))):
        builder.advise(
            f"hold: false leaves the locks that bcd did not set. To lift them, run: {unlock_command(state, locked)}"
        )


def existing_locks(state: Packages) -> list[Lock]:
    """Return the locks that have the form bcd uses: one package, without patterns or exclusions."""
    backend = backend_for(state.manager)
    if backend.lock_file:
        return backend.read_locks(state.locks)
    return [Lock(name) for name, package in state.installed.items() if package.held]


def locks_of(unit: str, state: Packages, history: History) -> list[Lock]:
    """Return the existing locks that one unit set."""
    existing = existing_locks(state)
    if state.lock_record and unit in state.lock_record:
        return [lock for lock in existing if lock in state.lock_record[unit]]
    if unit == FABRIC_MANAGER and unit in history.applied:
        return [lock for lock in existing if FABRIC_MANAGER_PACKAGES.fullmatch(lock.name)]
    if unit == NVIDIA_DRIVER and unit in history.applied:
        return _unrecorded_driver_locks(state, history, existing)
    return []


def _unrecorded_driver_locks(state: Packages, history: History, existing: list[Lock]) -> list[Lock]:
    """Infer the locks that release 0.1.0 set for the driver.

    It kept them when a pin was removed and lifted anyone's to change the driver, so all on driver packages count.
    """
    locks = [lock for lock in existing if is_driver_version(state.version(lock.name))]
    # On dnf it locked kernel-devel right after nvidia-persistenced, and right before the driver's dependencies.
    headers = set()
    for first, second in zip(existing, existing[1:]):
        if first in locks and first.name == "nvidia-persistenced":
            headers.add(second)
        if second in locks and not BRANCH_PACKAGES.fullmatch(second.name):
            headers.add(first)
    return [*locks, *(lock for lock in headers if lock.name == "kernel-devel" and _came_with_driver(lock, history))]


def _came_with_driver(lock: Lock, history: History) -> bool:
    """Whether one rpm transaction installed the locked package and the driver."""
    rows = re.findall(r"^(.*)\|(.*)\|(\d+)$", history.ask(TRANSACTIONS_QUERY).out, re.MULTILINE)
    of_driver = {transaction for _name, version, transaction in rows if is_driver_version(version)}
    return any(Lock(name, version) == lock and transaction in of_driver for name, version, transaction in rows)


def packages_with_locks(host: Host, names: tuple[str, ...], unit: str) -> Packages:
    """Read the named packages for a unit that sets and lifts locks."""
    return probe_packages(host, names, unit)._replace(unit=unit, lock_record=_read_record(host))


def locks_to_record(host: Host, names: tuple[str, ...], unit: str, new_settings: bool) -> Packages | None:
    """Read the packages if the unit's entry in the record may need an update.

    A missing entry is created only with `new_settings`, since the old settings are the evidence for unrecorded locks.
    """
    if not distribution(host).is_known or not _read_record(host).get(unit, new_settings):
        return None
    return packages_with_locks(host, names, unit)


def recorded_names(host: Host) -> set[str]:
    """Return the packages that the driver's and Fabric Manager's units have locked, without querying them."""
    units = _read_record(host)
    return {lock.name for unit in (NVIDIA_DRIVER, FABRIC_MANAGER) for lock in units.get(unit, ())}


def _read_record(host: Host) -> dict[str, tuple[Lock, ...]]:
    return FILE.read(host) or {}


def _is_valid(fields: Fields) -> bool:
    return all(len(lock) == len(Lock._fields) for locks in fields["units"].values() for lock in locks)


def _decode(fields: Fields) -> dict[str, tuple[Lock, ...]]:
    return {unit: tuple(Lock(*lock) for lock in locks) for unit, locks in fields["units"].items()}


def _encode(units: dict[str, tuple[Lock, ...]]) -> Fields:
    return {"units": {unit: list(map(list, units[unit])) for unit in sorted(units)}}


FILE = StateFile(
    LOCK_RECORD,
    shape={"units": {str: [[str]]}},
    is_valid=_is_valid,
    decode=_decode,
    encode=_encode,
    mode=0o644,
    if_lost="bcd then infers its package locks from the last applied settings",
)
