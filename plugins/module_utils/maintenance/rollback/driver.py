# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which driver a rollback installs. It keeps the packager, although that may have dropped the version."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.driver import library_version
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.names import NVIDIA, driver_globs, ubuntu_packager
from ...nvidia.packages.packagers import packagers_of, present_packager
from ...system.distribution import distribution
from ...system.maintenance.rollout_record import Record
from ...system.packages.model import upstream
from ...system.packages.probe import probe_packages
from ...units.nvidia_driver.successors import FIRMWARE
from ...units.nvidia_driver.target import INSTALL_FOLLOW_UP
from ..driver_source import find_source
from .section import changes_driver, names_packager, selects


def read_packager(host: Host, version: str) -> str:
    """Return who packaged the host's present or earlier driver of this version, or "" if it has no choice."""
    distro = distribution(host)
    if len(packagers_of(distro)) == 1:
        return ""
    installed = probe_packages(host, driver_globs(distro), NVIDIA_DRIVER).installed
    versions = {name: package.version for name, package in installed.items()}
    present = present_packager(distro, versions)
    if present and library_version(host) == version:
        return present
    for name, build in versions.items():
        if name.startswith(FIRMWARE) and name.endswith(version):  # Ubuntu's firmware outlasts its driver
            return ubuntu_packager(name, build)
    return present


def choose_driver(record: Record, host: Host, records: StateFiles, *, is_signed: bool) -> tuple[Record, str]:
    """Return the record with the driver that a rollback would install now, and `describe_choice` of it."""
    driver = record.rollback_driver
    current = records.accepted_units().get(NVIDIA_DRIVER)
    if not (driver and current and distribution(host).is_known):
        return record, ""
    library = library_version(host) or ""
    if not _has_touched_driver(record, host, records):
        return record, ""
    record = record._replace(packager=record.packager or read_packager(host, driver["version"]))
    earlier = record.accepted["units"].get(NVIDIA_DRIVER, {})
    if earlier.get("repository") not in (None, current.get("repository")) and record.packager in ("", NVIDIA):
        return record, ""  # the index shows what the earlier source offers only after a pass has restored it
    has_failed_driver = current != earlier and selects(current, {**driver, "version": library}, host)
    request = {
        **driver,
        "packager": record.packager,
        "keeps_packager": names_packager(record),
        "may_substitute": not (is_signed or _is_unpacking_nvidias(host, driver["version"])),
        "new_driver": library if has_failed_driver else "",
    }
    choice = find_source(request, host, records)
    if choice is None and record.packager and earlier.get("repository"):
        gap = f"The package index lacks driver {driver['version']}"
        return record, f"{gap}, so a rollback uses the earlier repository, which may change the packager."
    return _with_choice(record, choice, driver["version"], library), describe_choice(record, choice)


def _has_touched_driver(record: Record, host: Host, records: StateFiles) -> bool:
    """Return whether a rollback has another driver to replace, or an unfinished installation."""
    return changes_driver(record, host) or INSTALL_FOLLOW_UP in records.history(NVIDIA_DRIVER).follow_ups


def _with_choice(record: Record, choice: Choice | None, wanted: str, installed: str) -> Record:
    """Return the record with the version or the packager that the repositories offer in place of the earlier one."""
    if choice is None:
        return record
    if choice.version != wanted:
        return record._replace(substitute=choice.version)
    if choice.version == installed:  # if its packager has dropped it, there is nothing to go back to
        return record._replace(packager=record.packager and choice.set.packager)
    return record


def _is_unpacking_nvidias(host: Host, version: str) -> bool:
    """Return whether dpkg has stopped amid NVIDIA's packages of this version. apt can then only finish those."""
    distro = distribution(host)
    if not distro.is_ubuntu:
        return False
    installed = probe_packages(host, driver_globs(distro), NVIDIA_DRIVER).installed
    unfinished = [it for it in installed.values() if not it.whole and upstream(it.version) == version]
    return any(ubuntu_packager(package.name, package.version) == NVIDIA for package in unfinished)


def describe_choice(record: Record, choice: Choice | None) -> str:
    """Return how the driver of a rollback differs from the earlier one, or "" if it does not."""
    if record.driver is None or choice is None:
        return ""
    gone = f"Driver {record.driver['version']} is no longer among {record.packager or 'the offered packages'}"
    if choice.version != record.driver["version"]:
        return f"{gone}, so a rollback takes the branch's newest, {choice.version}."
    if record.packager not in ("", choice.set.packager):
        return f"{gone}, so a rollback changes the packager and takes {choice.set.packager}."
    return ""
