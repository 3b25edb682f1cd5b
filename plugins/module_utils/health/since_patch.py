# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the first finding since a patch in the patch record, where it outlasts a reset or a reboot."""

from __future__ import annotations

from contextlib import suppress

from ..engine.host import Host
from ..errors import StepFailed
from ..nvidia.driver import loaded_driver
from ..system.kernel.modules import running_release
from ..system.maintenance import patch_record
from ..system.maintenance.updates import Versions


def save_sickness(host: Host, findings: list[str]) -> None:
    """Record the findings, each named "ADDRESS CODE". An error must not fail the health check or the reset."""
    with suppress(StepFailed):
        record = patch_record.read_record(host)
        if record.attempt.phase != patch_record.IDLE or record.last.after is None:  # an open record belongs to its run
            return
        driver = loaded_driver(host)
        running = Versions(kernel=running_release(host), driver=driver.version if driver else "")
        patch_record.FILE.update(host, record.with_sickness(running, findings))
