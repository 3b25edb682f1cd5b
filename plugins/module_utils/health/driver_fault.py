# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find why an installed driver cannot compute on GPUs that may themselves be healthy.

This is no finding: no reset or new GPU cures it.
"""

from __future__ import annotations

from typing import NamedTuple

from ..engine.host import Host
from ..errors import NotReady, StepFailed
from ..nvidia import fabric, pci
from ..nvidia.console_cards import read_skipped_console
from ..nvidia.driver import has_mismatch, library_version, loaded_driver
from ..nvidia.gpu import field_value
from ..nvidia.smi.client import MODES, query_shared
from ..nvidia.smi.per_gpu import query_gpu_rows
from ..system.packages.locks import FABRIC_MANAGER_SERVICE
from ..system.processes import find_named
from ..system.systemd.probe import has_unit, is_active
from .inventory import is_offered

FABRIC_MANAGER_PROGRAM = "nv-fabricmanager"
FABRIC_ADVICE = "Converge fabric-manager, which starts the service or reports the missing prerequisite."
NOT_LOADED = "The NVIDIA driver is installed, but not loaded. Converge nvidia-driver to load it or learn the cause."
NOT_FOR_GUESTS = ("", "nouveau", "nova", "NovaCore")  # the drivers of a GPU that nobody has set aside


class Fault(NamedTuple):
    """A problem with its fix, and the UUIDs of the GPUs that it concerns, or none for all."""

    message: str = ""
    uuids: tuple[str, ...] = ()


def read_driver_fault(host: Host) -> Fault:
    """Return the fault, which is empty if none is known, as on a host without a GPU or a driver."""
    try:
        has_gpus = bool(query_gpu_rows(host))
    except (NotReady, StepFailed) as error:
        if has_mismatch(host):
            return Fault(error.message)
        return Fault(NOT_LOADED if _should_be_loaded(host) else "")
    try:
        return _fabric_fault(host) if has_gpus else Fault()
    except (NotReady, StepFailed):  # a GPU that does not respond is a finding
        return Fault()


def _should_be_loaded(host: Host) -> bool:
    """The library alone is no driver, because other packages depend on it."""
    if loaded_driver(host) or not (library_version(host) and host.which("nvidia-smi")):
        return False
    return not read_skipped_console(host) and any(
        driver in NOT_FOR_GUESTS and is_offered(host, address)
        for address, _model, driver in pci.list_display_devices(host)
    )


def _fabric_fault(host: Host) -> Fault:
    """GPUs before Hopper report no fabric state, so only Fabric Manager itself shows theirs."""
    if waiting := fabric.unregistered_gpus(host):
        return Fault(f"{fabric.describe_unregistered(waiting)}. {FABRIC_ADVICE}", tuple(gpu.uuid for gpu in waiting))
    has_service = has_unit(host, FABRIC_MANAGER_SERVICE)
    if not (has_service or fabric.switches(host)):
        return Fault()
    if has_service and is_active(host, FABRIC_MANAGER_SERVICE):
        return Fault()
    if not fabric.read_board(host).is_switched or _runs_fabric_manager(host):
        return Fault()
    rows = query_shared(host, MODES)
    linked = tuple(row["uuid"] for row in rows if field_value(row["mig.mode.current"]) != "Enabled")
    if not linked:
        return Fault()
    return Fault(f"This host has NVSwitches, and Fabric Manager is not running. {FABRIC_ADVICE}", linked)


def _runs_fabric_manager(host: Host) -> bool:
    """A driver container or the site's own service may have started it. The kernel keeps 15 characters of a name."""
    return any(find_named(host, FABRIC_MANAGER_PROGRAM[:15]))
