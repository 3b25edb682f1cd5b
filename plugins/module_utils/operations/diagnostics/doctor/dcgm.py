# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's check that DCGM's diagnostic can run on the driver, and its probe.

DCGM loads its tests from the folder of the driver's CUDA major version (GetPluginCudaDirExtension in its
TestFramework). Without that folder, monitoring still works and every diagnostic fails.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....engine.host import Host
from ....nvidia.chips import MAXWELL, PASCAL, VOLTA, generation
from ....nvidia.driver import library_version, version_numbers
from ....nvidia.pci import gpus
from .state import OK, WARNING, CheckResult, Dcgm, Snapshot

PLUGIN_FOLDERS = ("/usr/libexec/datacenter-gpu-manager-4/plugins", "/usr/share/nvidia-validation-suite/plugins")
# The first driver branch of each CUDA major version. DCGM takes its newest tests for any later one.
CUDA_BRANCHES = ((580, 13), (525, 12), (450, 11))


def probe_dcgm(host: Host) -> Dcgm:
    """Read the CUDA versions that DCGM 4 or 3 has tests for, and the one that the installed driver needs."""
    folder = next((folder for folder in PLUGIN_FOLDERS if host.names(folder)), "")
    driver = library_version(host) if folder else None
    needed = next((cuda for branch, cuda in CUDA_BRANCHES if driver and version_numbers(driver)[0] >= branch), 0)
    if not (driver and needed):
        return Dcgm()
    if any(generation(gpu.device) in (MAXWELL, PASCAL, VOLTA) for gpu in gpus(host) if not gpu.is_on_vfio):
        needed = min(needed, 12)  # CUDA 13 has dropped them
    names = (name for name in host.names(folder) if re.fullmatch(r"cuda[0-9]+", name))
    return Dcgm(driver, needed, tuple(sorted(int(name[4:]) for name in names if host.names(f"{folder}/{name}"))))


def dcgm(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that an installed DCGM has the tests for the driver's CUDA major version."""
    driver, needed, installed = snapshot.dcgm
    if needed in installed:
        yield CheckResult(OK, f"DCGM has the CUDA {needed} tests that driver {driver} needs.")
    elif needed:
        has = f"only those for CUDA {' and '.join(map(str, installed))}" if installed else "none"
        yield CheckResult(
            WARNING,
            f"With driver {driver} and these GPUs, DCGM's diagnostic needs its tests for CUDA {needed}, but has {has}. "
            f"Install datacenter-gpu-manager-4-cuda{needed}.",
        )
