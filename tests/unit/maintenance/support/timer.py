# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch runs as a timer starts them, on model machines."""

from __future__ import annotations

from math import inf

from tests.unit.maintenance.support.fleet import Fleet
from tests.unit.maintenance.support.machine import JOB, POD

DAY = 86400


class Timer(Fleet):
    """A pool of Slurm nodes, or of Kubernetes workers."""

    def __init__(self, folder, size=4, scheduler="slurm", **settings):
        super().__init__(folder, size, has_slurm=scheduler == "slurm", has_node=scheduler == "kubernetes")
        self.settings = {"bcd_maintenance_unattended": True, "patch_tasks": "patch.yml", **settings}
        self.wait(1)  # the Unix time 0 means "no date"

    def patch(self, request="2027-01", **given):
        """Run a request: through patch if it has updates, or through reboot if it has only the site's tasks."""
        self.let_leases_expire()
        settings = {**self.settings, **given}
        return self.run("patch" if settings.get("update_system") else "reboot", request=request, **settings)

    def wait(self, days):
        self.clock.sleep(days * DAY)

    def book(self, *hosts):
        for host in hosts:
            self[host].tenants = [JOB if self[host].has_slurm else POD]
            self[host].jobs_end_at = inf
            self[host].facts["has_job_pods"] = self[host].has_node

    def free(self, *hosts):
        for host in hosts:
            self[host].tenants = []
            self[host].facts.pop("has_job_pods", None)

    @property
    def out_of_service(self):
        return self.having(is_unavailable=True)
