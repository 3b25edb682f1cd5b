# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host is like, read from the simulated machine with none of bcd's probes or parsers."""

from __future__ import annotations

import json
import re
from typing import NamedTuple

from .inventory import DRIVER

STATE = "/var/lib/bcd-hostconfig"
BAD_DRIVER = "CUDA fails on this driver"


class Snapshot(NamedTuple):
    """`units` has what each unit controls. `applied` is the text of the file that lists the managed units.

    `managed` has those units, and the sysctl keys and the holds that are in bcd's files.
    """

    is_out: bool
    faults: frozenset[str]
    units: dict
    applied: str
    managed: frozenset[str]
    has_unrecorded_ecc: bool
    has_pending_mig_mode: bool
    boots: int
    power_cuts: int
    has_database: bool
    has_unfinished_work: bool

    def meets(self, unit, settings):
        found = self.units.get(unit)
        if unit == DRIVER:
            loaded, library = found
            return loaded == library and (loaded or "").startswith(settings.get("version") or settings["branch"])
        if unit == "gpu-settings":
            return found == {(settings["powerLimitWatts"], settings["ecc"])}
        if unit == "mig-layout":
            return found == {settings["layout"].removeprefix("all-")}
        if unit == "sysctl":
            return found == settings["vm.swappiness"]
        if unit == "gpu-sharing":
            return found
        return True  # without Fabric Manager or the toolkit, a workload fails

    def met(self, units):
        return {unit: settings for unit, settings in units.items() if self.meets(unit, settings)}


def snapshot(host):
    host.settle()
    machine, faults = host.machine, set(host.faults())
    if host.is_out:
        faults -= {"the Node takes no pods", "the node takes no GPU jobs"}
    if machine.cards[0].cuda.endswith(f"@{machine.loaded}"):
        faults.add(BAD_DRIVER)
    layouts = [machine.instances(card.minor) or ["empty" if card.mig else "off"] for card in machine.cards]
    units = {
        DRIVER: (machine.loaded, machine.library),
        "gpu-settings": {(card.power, bool(card.ecc)) for card in machine.cards},
        "mig-layout": {profile for layout in layouts for profile in layout},
        "gpu-sharing": bool(machine.mps),
        "sysctl": int(host.text("/proc/sys/vm/swappiness")),
        "devices": [name for folder in ("/etc/cdi", "/run/cdi") for name in host.names(folder) if "job_1" in name],
    }
    is_pending = any(card.ecc_pending != card.ecc for card in machine.cards)
    is_unrecorded = is_pending and not _awaits_reboot(host, "gpu-settings")
    return Snapshot(
        host.is_out,
        frozenset(faults),
        units,
        host.text(f"{STATE}/applied.json"),
        _managed(host),
        is_unrecorded,
        any(card.mig_pending != card.mig for card in machine.cards) and not _awaits_reboot(host, "mig-layout"),
        host.boots,
        host.power_cuts,
        has_database="postgres" in host.pids,
        has_unfinished_work=any(host.exists(f"{STATE}/{name}.json") for name in ("unverified", "paused")),
    )


def _managed(host):
    units = json.loads(host.text(f"{STATE}/applied.json") or "{}").get("units", ())
    keys = re.findall(r"(?m)^-?([\w.]+) *=", host.text("/etc/sysctl.d/90-bcd.conf") or "")
    holds = re.findall(r"bcd-(job_\d)\.json", " ".join(host.names("/etc/cdi")))
    return frozenset((*units, *(f"sysctl {key}" for key in keys), *(f"hold {name}" for name in holds)))


def _awaits_reboot(host, unit):
    return unit in (host.text(f"{STATE}/reboot.json") or "")


def uses_dkms(host):
    return any(name.startswith("nvidia-dkms-") for name in host.packages())


def remains(host):
    """Return all that lasts on a host, as lines. A driver's release within its branch and UUIDs are masked."""
    lines = {f"package {name}" for name in host.packages()}
    lines |= {f"lock {name}" for name in host.locks()}
    lines |= {f"link {path}" for path in host.links if path.startswith("/etc/")}
    lines |= {f"site {name} {value}" for name, value in {**host.site_state(), **host.scheduler_state()}.items()}
    for path, file in host.files.items():
        if path.startswith(("/etc/", STATE)):
            lines |= {f"{path} {line}" for line in _lines(path, file.text)}
    return {re.sub(r"(?<=MIG-)[-0-9a-f]{36}|(?<=\b5\d\d\.)\d+\.\d+", "x", line) for line in lines}


def _lines(path, text):
    if path.endswith(".json"):
        return _leaves(json.loads(text))
    return [line for line in text.splitlines() if line and not line.startswith("#")]


def _leaves(value):
    if isinstance(value, dict):
        return [f"{key}.{leaf}" for key, item in value.items() for leaf in _leaves(item)]
    if isinstance(value, list):
        return [leaf for item in value for leaf in _leaves(item)]
    return [str(value)] if value else []
