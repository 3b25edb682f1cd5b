# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Module results and options for the tests of single decisions of a rollout."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options, Section

OLD = "550.163.01"
DRIVER = "nvidia-driver"
INSTALL = {"action": "Install the driver", "disruption": "gpu", "done": False}
WRITE = {"action": "Write a file", "disruption": "none", "done": False}
HOLD = [{"allocation_id": "training"}]


def unit(name=DRIVER, *steps, waits=(), **more):
    pending = [{"reason": reason, "message": f"{name}: It is {reason}."} for reason in waits]
    return {
        "unit": name,
        "steps": list(steps),
        "pending": pending,
        "removal": None,
        "reboot_required": "RebootRequired" in waits,
        **more,
    }


def planned(*units, **more):
    return {"units": list(units), "secrets_needed": [], "section": {"state": "PROGRESSING"}, **more}


def section(**fields):
    return Section(**{"settings": {DRIVER: {}, "sysctl": {}}, "only": [DRIVER, "sysctl"], **fields})


def options(wanted=None, **given):
    """Return the options of a rollout of the `wanted` section."""
    return Options("rollout", given, wanted or section())


def record(phase, drained=True):
    return {"phase": phase, "drained": drained, "reason": "CUDA failed.", "driver": {"version": OLD, "flavour": "open"}}
