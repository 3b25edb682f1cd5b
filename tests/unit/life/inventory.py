# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The site's inventory, and the settings that a walk chooses from."""

from __future__ import annotations

from tests.pki import ControlPlane

DRIVER = "nvidia-driver"
CHOICES = {
    "580": (DRIVER, {"branch": "580"}),
    "595": (DRIVER, {"branch": "595"}),
    "580-locked": (DRIVER, {"branch": "580", "hold": True}),
    "595-locked": (DRIVER, {"branch": "595", "hold": True}),
    "580-exact": (DRIVER, {"version": "580.95.05"}),
    "350w": ("gpu-settings", {"powerLimitWatts": 350, "ecc": True}),
    "300w": ("gpu-settings", {"powerLimitWatts": 300, "ecc": True}),
    "no-ecc": ("gpu-settings", {"powerLimitWatts": 350, "ecc": False}),
    "mig-off": ("mig-layout", {"layout": "off"}),
    "mig-3g": ("mig-layout", {"layout": "all-3g.40gb"}),
    "mig-2g": ("mig-layout", {"layout": "all-2g.20gb"}),
    "mps": ("gpu-sharing", {"mode": "mps", "replicas": 2}),
    "swap-10": ("sysctl", {"vm.swappiness": 10}),
    "swap-1": ("sysctl", {"vm.swappiness": 1}),
}
REMOVAL_WORDS = {"sysctl": "absent", "gpu-settings": "unmanaged", "gpu-sharing": "absent"}
REMOVE_UNITS = "bcd_rollout_remove_units"
PLAYBOOKS = ("rollout", "reboot", "reset")
SWITCH, WINDOW = "bcd_maintenance_restart_workloads", "bcd_maintenance_window"
WINDOWS = {"open": "Thu-Sun 00:00-24:00 UTC", "closed": "Wed 22:00-23:00 UTC"}  # the clock starts on a Thursday


def for_maintenance(**options):
    return {f"bcd_{playbook}_{name}": value for playbook in PLAYBOOKS for name, value in options.items()}


# The variables that a trait of the site sets
VARIABLES = {
    "rolls-back": {"bcd_rollout_rollback": True},
    "removes": {REMOVE_UNITS: True},
    "wide": for_maintenance(max_unavailable=2),
    "strict": {**for_maintenance(fail_on_skipped=True), "bcd_verify_expected_gpus": 2, "bcd_rollout_soak": 30},
    "pauses": for_maintenance(pause_containers="notebook,llm-serve-1,transcoder"),
    "spares-servers": {SWITCH: False},
    "keeps-draining": for_maintenance(keep_draining=True),
    "updates-driver": {},  # with its patch tasks
}


class Inventory:
    """`holds` is None until the site manages any. `earlier` has the units that each host would roll back to.

    Of the units that the site has dropped, it names the `removed` ones as absent or unmanaged, but not the `omitted`.
    `nulls` are other writers' sysctl keys, which an override removes while the inventory has that unit.
    """

    def __init__(self, kind, traits, branch):
        self.units = dict([CHOICES["swap-10"], CHOICES["350w"], ("fabric-manager", {})])
        self.units[DRIVER] = {"branch": str(branch)}
        if "locked" in traits:
            self.units[DRIVER]["hold"] = True
        if kind != "operator":
            self.units["container-toolkit"] = {"cdiOnly": False}
        self.holds, self.earlier = None, {}
        self.removed, self.omitted, self.nulls = set(), set(), set()
        self.settings = {name: value for trait in traits for name, value in VARIABLES.get(trait, {}).items()}
        self.signer = ControlPlane() if "signed" in traits else None
        self.generation = 0

    def set(self, unit, settings):
        """Without `hold`, locks stay as they are. So a site that has asked for some has to say that they end."""
        if unit == DRIVER and "branch" in settings and (self.signer or self.units[DRIVER].keys() & {"hold", "version"}):
            settings = {"hold": False, **settings}
        self.units = {**self.units, unit: settings}
        self.removed.discard(unit)
        self.omitted.discard(unit)

    def omit(self, unit):
        if unit in self.units:
            self.units = {name: settings for name, settings in self.units.items() if name != unit}
            self.omitted.add(unit)

    def remove(self, unit):
        self.omit(unit)
        self.omitted.discard(unit)
        self.removed.add(unit)

    def remove_omitted(self):
        for unit in sorted(self.omitted):
            self.remove(unit)

    def nulled_keys(self):
        return sorted(self.nulls) if "sysctl" in self.units and not self.signer else []

    def claims(self, has_holds=True):
        """Return what the inventory says, in the terms of writers.py. `Snapshot.meets` judges the GPUs' units."""
        claims = {**dict.fromkeys(self.units, True), **dict.fromkeys(self.removed)}
        claims.update((f"sysctl {key}", value) for key, value in self.units.get("sysctl", {}).items())
        claims.update((f"sysctl {key}", None) for key in self.nulled_keys())
        if has_holds and self.holds is not None:
            claims["hold job_1"] = True if self.holds else None
        return claims

    def variables(self, name):
        """Return a host's variables. Specs are signed anew for each run, with a generation between for a rollback."""
        if not self.signer:
            holds = {} if self.holds is None else {"bcd_devices_assignments": self.holds}
            removals = {unit: REMOVAL_WORDS[unit] for unit in sorted(self.removed)}
            nulls = dict.fromkeys(self.nulled_keys())
            overrides = {"bcd_converge_overrides": {"sysctl": nulls}} if nulls else {}
            return {**self.settings, "bcd_converge_units": {**self.units, **removals}, **overrides, **holds}
        self.generation += 2
        spec = self.signer.desired_state(name, self.generation, self.units, self.holds)
        earlier = self.signer.desired_state(
            name, self.generation + 1, {**self.units, **self.earlier.get(name, {})}, self.holds
        )
        specs = {"bcd_converge_signed_spec": spec, "bcd_devices_signed_spec": spec}
        return {**self.settings, **specs, "bcd_rollout_rollback_signed_spec": earlier}

    def remember(self, name, machine):
        exact = {"version": machine.loaded, "open": machine.flavour == "open"}
        if self.units.get(DRIVER, {}).get("hold"):
            exact["hold"] = True
        self.earlier[name] = {**self.units, DRIVER: exact}
