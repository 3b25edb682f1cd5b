# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Renew the expired keys of bcd's package sources before an update."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...errors import StepFailed, join_texts
from ...nvidia.packages.repositories import driver_repository, toolkit_repository
from ...system.distribution import Distribution, distribution
from ...system.packages.keys import Keys, installed_keys, probe_renewal
from ...system.packages.probe import detect_manager
from ...system.packages.repository import Repository, check_repository
from ...system.packages.source_files import ManagedSource, is_key_in_use
from ...system.packages.sources import SIGNATURE
from ...system.packages.upgrade import upgrade_for
from ...units.container_toolkit.plan import SOURCE as TOOLKIT_SOURCE
from ...units.k8s_join.packages.repository import source_minor, vendor_repository
from ...units.k8s_join.packages.state import DEFAULT_SOURCE as KUBERNETES_SOURCE
from ...units.nvidia_driver.source import SOURCE as DRIVER_SOURCE


@contextmanager
def renewed_keys(host: Host) -> Iterator[list[str]]:
    """Renew the keys, and yield the advice for those that stay expired. A failure in the block gets it too."""
    distro = distribution(host)
    problems = _renew_all(host, distro) if distro.is_known and not distro.image else []
    try:
        yield problems
    except StepFailed as error:
        if not problems:
            raise
        own_fix = "" if SIGNATURE.search(error.cause) else error.fix
        raise StepFailed(error.cause, error.retryable, fix=join_texts(own_fix, *problems)) from None


def _renew_all(host: Host, distro: Distribution) -> list[str]:
    manager = detect_manager(host, distro)
    minor = source_minor(host.read(KUBERNETES_SOURCE.path(manager)) or "")
    vendors = {
        DRIVER_SOURCE: driver_repository(distro),
        TOOLKIT_SOURCE: toolkit_repository(distro),
        KUBERNETES_SOURCE: vendor_repository(minor, distro),
    }
    problems = []
    for source, vendor in vendors.items():
        if not is_key_in_use(host, source, manager):
            continue
        setting = check_repository(source.unit, StateFiles(host).applied().get(source.unit) or {})
        repository = (setting or Repository()).completed_by(vendor)
        keys = _keys_in_effect(host, source, manager, repository)
        renewal = probe_renewal(host, source, manager, repository, keys, eager=True)
        for step in renewal.steps:
            host.apply(step)
        if renewal.problem:
            problems.append(renewal.problem)
    return problems


def _keys_in_effect(host: Host, source: ManagedSource, manager: str, repository: Repository) -> Keys:
    """rpm's copy may be older than the file. Kubernetes' default source has no other."""
    imported: Keys = {}
    query = upgrade_for(manager).imported_keys
    if query and repository.fingerprint:
        imported = installed_keys(host.ask(query).out, repository.fingerprint)
    return imported or installed_keys(host.read(source.key_path(manager)) or "")
