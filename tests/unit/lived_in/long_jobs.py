# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The jobs that outlast a drain, and their end."""

from __future__ import annotations

from functools import partial

from tests.unit.lived_in.maintenance import driver_change, patch
from tests.unit.lived_in.slurm_node import SlurmNode

JOBS = {
    "rollout": driver_change,
    "patch": patch,
    "reset": lambda site: partial(site.run, "reset", gpus=["0"], allow_reboot=True),
}


def end_job(host):
    if isinstance(host, SlurmNode):
        SlurmNode.sleep(host, 0)
    else:
        host.drain_pods()
