# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Repeat the CUDA test of a GPU that has been repaired since it failed, so that it returns to service by itself."""

from __future__ import annotations

from contextlib import suppress

from ..engine.host import Host
from ..errors import BcdError
from ..formats.pci_address import normalize_pci_address
from .assessment import Health, assess
from .tests import CUDA_CODES
from .verdicts import CANNOT_COMPUTE


def with_due_tests(host: Host, health: Health) -> Health:
    """Return the health after the tests that are due on free GPUs. If CUDA cannot start yet, they stay due."""
    due = {finding.pci for finding in health.fatal if finding.awaits_test and finding.code in CUDA_CODES}
    if not due or health.fault or host.predicted:
        return health
    from .devices import TIMEOUT, cuda_results, exercise_devices, list_devices

    with suppress(BcdError):
        devices = tuple(device for device in list_devices(host) if normalize_pci_address(device.gpu.pci) in due)
        results = cuda_results(exercise_devices(host, devices, TIMEOUT))
        return assess(host, health.record.expected, [result for result in results if result.code != CANNOT_COMPUTE])
    return health
