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
LIMITS_SERVICE = "/etc/systemd/system/bcd-power-limits.service"
ENTRY_LIMIT = 320  # watts, which only a task's entry for one GPU sets


class Snapshot(NamedTuple):
    """`units` has what each unit controls. `applied` is the text of the file that lists the managed units.

    `managed` has those units, and the sysctl keys and the holds that are in bcd's files. `values` has each of them
    with its value or True, and also the modules that a boot loads, and "entry" while a GPU has ENTRY_LIMIT and bcd
    still manages a power limit.
    """

    is_out: bool
    faults: frozenset[str]
    units: dict
    applied: str
    managed: frozenset[str]
    values: dict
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
            return found - {(ENTRY_LIMIT, settings["ecc"])} == {(settings["powerLimitWatts"], settings["ecc"])}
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
    managed = _managed(host)
    return Snapshot(
        host.is_out,
        frozenset(faults),
        units,
        host.text(f"{STATE}/applied.json"),
        frozenset(managed),
        {**managed, **_effects(host)},
        is_unrecorded,
        any(card.mig_pending != card.mig for card in machine.cards) and not _awaits_reboot(host, "mig-layout"),
        host.boots,
        host.power_cuts,
        has_database="postgres" in host.pids,
        has_unfinished_work=any(host.exists(f"{STATE}/{name}.json") for name in ("unverified", "paused")),
    )


def _managed(host):
    units = json.loads(host.text(f"{STATE}/applied.json") or "{}").get("units", ())
    keys = re.findall(r"(?m)^-?([-\w.]+) *= *(\d+)", host.text("/etc/sysctl.d/90-bcd.conf") or "")
    holds = re.findall(r"bcd-(job_\d)\.json", " ".join(host.names("/etc/cdi")))
    return {
        **dict.fromkeys(units, True),
        **{f"sysctl {key}": _sysctl(host, key, int(saved)) for key, saved in keys},
        **{f"hold {name}": True for name in holds},
    }


def _sysctl(host, key, saved):
    live = int(host.text(f"/proc/sys/{key.replace('.', '/')}"))
    return live if live == saved else f"{live}, and {saved} after a boot"


def _effects(host):
    files = [host.text(f"/etc/modules-load.d/{name}") for name in host.names("/etc/modules-load.d")]
    effects = {f"module {module}": True for module in re.findall(r"(?m)^\w+$", "\n".join(files))}
    # A limit that nothing replaces stays until the next boot, as the live value of a removed sysctl key does.
    if host.text(LIMITS_SERVICE) and any(card.power == ENTRY_LIMIT for card in host.machine.cards):
        effects["entry"] = True
    return effects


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


def configuration(host):
    """Return what inputs control. bcd's state is left out, because a setting's writer is whoever listed it last."""
    found = snapshot(host)
    files = {path: file.text for path, file in host.files.items() if path.startswith("/etc/")}
    return {**files, **{f"the state of {unit}": state for unit, state in found.units.items()}, **found.values}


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
