# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""At any moment, uninstall refuses and changes nothing, or leaves a host that works and can be adopted again."""

from __future__ import annotations

import json
import re

from tests.unit.fakes import sick_host
from tests.unit.lived_in.uninstallation import uninstall

from . import advice
from .observe import STATE, snapshot
from .properties import Violation
from .terminal import PREFIX

CONFIG = "/etc/bcd/config.toml"
KNOWN = "bcd_converge_known"


def leave_and_return(life, name):
    host = life.hosts[name]
    life.terminal.select(name)
    host.interrupted.clear()
    before, config = snapshot(host), host.text(CONFIG)
    result = uninstall(host)
    after = snapshot(host)
    if (after.is_out, after.faults, after.units) != (before.is_out, before.faults, before.units) or host.interrupted:
        raise Violation("works", "uninstall has changed the GPUs or a workload", name)
    if "msg" in result:
        return
    for command in re.findall(r"To get updates, run: (.*)", "\n".join(result["notes"])):
        assert host.play(tuple(command.split())).rc == 0
    life.writers.sharers.pop(name, None)  # the host has forgotten its writers
    life.boot(name)
    life.terminal.select(name)
    if config:
        sick_host.configure(host, config)
    # The site may have dropped some units since the last run, and their removal may have to wait.
    life.inventory.remove_omitted()
    if life.inventory.signer:  # a spec cannot name them
        settings = life.inventory.settings
        settings[KNOWN] = sorted({*settings.get(KNOWN, ()), *json.loads(before.applied)["units"]})
    life.run(f"{PREFIX}converge --limit {name}")
    life.terminal.select(name)
    if life.kind == "gres":
        advice.run_slurm_gres()
    sick_host.check(expected_gpus=2)


def finish_adoption(life):
    """Hand Slurm's GPUs to bcd again where a driver change was in the way after the uninstall."""
    for name, host in life.hosts.items():
        if life.kind == "gres" and not host.exists(f"{STATE}/slurm-gres.json"):
            life.terminal.select(name)
            advice.run_slurm_gres()
