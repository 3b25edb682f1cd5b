# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory host with GPUs and holds that is also a Slurm node, and the passes that give its GPUs to Slurm."""

from __future__ import annotations

import re

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import EMPTY_CONTEXT, reconcile_unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.features import with_slurm
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres.plan import UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.sim import slurm

from . import promises

CONF = "/etc/slurm/gres.conf"
PROLOG = "/etc/slurm/bcd-task-prolog"
SLURMD = "slurmd.service"
DEFAULTS = {"state": "present", "path": CONF, "take_over": False} | dict.fromkeys(
    ("exclude", "exclude_devices", "types")
)


class Node:
    """Makes `host` a Slurm node, whose stand-ins keep their state in `folder`.

    `loaded` is the gres.conf that the running slurmd read when it started, or "" while it is stopped.
    """

    def __init__(self, host, folder, **fields):
        self.host, self.root, self.loaded = host, str(folder), ""
        slurm.install(self.root, "gpu-01", **fields)
        host.put("/etc/slurm/slurm.conf", f"TaskProlog={PROLOG}\n")
        host.services.add(SLURMD, active=True)
        host.programs["scontrol"] = lambda _host, argv: Answer(*slurm.scontrol(self.root, list(argv[1:])))
        host.programs["squeue"] = lambda _host, argv: Answer(*slurm.squeue(self.root, list(argv[1:])))
        self._systemctl, host.programs["systemctl"] = host.programs["systemctl"], self._watch

    def _watch(self, host, argv):
        if argv[1:] == ("start", SLURMD):
            self.loaded = host.text(CONF) or ""
            self.change(started=host.unix)
        elif argv[1:] == ("stop", SLURMD):
            self.loaded = ""
        return self._systemctl(host, argv)

    def __getitem__(self, field):
        return slurm.node(self.root).get(field)

    def change(self, **fields):
        slurm.change(self.root, **fields)

    def give(self, **options):
        """Run slurm_gres, configure slurmctld as it says, and run it again."""
        self.change(gres=gres(self.host, **options).extra_results["gres"])
        return gres(self.host, **options)


def gres(host, check=False, **options):
    """Run slurm_gres once."""
    return promises.converge_unit(UNIT, host, {**DEFAULTS, **options}, check=check)


def unit_pass(host, unit, settings, check=False, max_disruption="gpu"):
    """Reconcile a unit as its module, a section and the agent do."""
    seen = PredictedHost(host) if check else host
    request = UnitRequest(unit, settings, leaves=settings is None)
    return reconcile_unit(request, with_slurm(registry.unit), seen, StateFiles(seen), max_disruption, EMPTY_CONTEXT)


def offered(text):
    """Return the device files of each GPU line of a gres.conf."""
    return [line.split(",") for line in re.findall(r"(?m)^Name=gpu .*Files?=(\S+)", text or "")]
