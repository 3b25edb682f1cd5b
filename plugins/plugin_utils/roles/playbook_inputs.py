# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which variables of the inventory each of the collection's playbooks reads for a host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..layer_names import OVERRIDES, documented_name, layer_names
from ..node_spec.launch import SPECS
from ..node_spec.source import SPEC_DIR, SPEC_FILE
from .maintenance_settings import SETTINGS, SHARED
from .names import INPUTS, NODE_SPECS, TRUE
from .units import SIGNED_SPEC, UNITS, WIRE_UNITS
from .writers import WRITER


def _named(*subjects: str) -> set[str]:
    return {f"bcd_{subject}_{name}" for subject in subjects for name in INPUTS[f"bcd_{subject}"].split()}


SOURCES = {UNITS, WIRE_UNITS, SIGNED_SPEC}
SECTION = {*SOURCES, OVERRIDES, WRITER, *NODE_SPECS}
HOLDS = _named("devices") | {"bcd_config_condition_events"}
LABELS = {"bcd_labels", "bcd_fleet_discovery"}
ROLES = _named("converge", "node") | HOLDS | LABELS | {WRITER}
REPORT = _named("report") | {"bcd_pool", "bcd_site", "bcd_class"}
MAINTENANCE = _named("verify") | {"bcd_pool", "bcd_site", "bcd_converge_max_disruption"}
NOT_FOR_ROLLOUT = {f"bcd_converge_{name}" for name in "fail_on force_leave ignore_rollout spare_driver".split()}
# Beside the options in maintenance_settings.py
READS = {
    "adopt": {"bcd_adopt_file"},
    "converge": ROLES,
    "doctor": _named("doctor") | {"bcd_verify_expected_rdma_ports", "bcd_verify_expected_rdma_rate"},
    "enroll": _named("enroll", "config", "helper", "agent", "device_plugin", "program"),
    "health": _named("health") | {"bcd_pool"},
    "node_specs": ROLES,
    "patch": MAINTENANCE | SECTION,
    "plan": ROLES | REPORT,
    "reboot": MAINTENANCE | SECTION,
    "reset": MAINTENANCE,
    "rollout": MAINTENANCE | SECTION | LABELS | (_named("converge", "rollout") - NOT_FOR_ROLLOUT),
    "status": REPORT,
    "uninstall": {f"{SHARED}dry_run"},
    "verify": _named("verify"),
}


def variables_read(playbook: str, values: Mapping[str, Any]) -> set[str]:
    """Return the names that the playbook would read on a host that already has these variables."""
    names = READS[playbook] | _maintenance_options(playbook, values)
    if any(source in values for source in (SPECS, SPEC_DIR, SPEC_FILE)):
        names -= {*SOURCES, WRITER, "bcd_devices_assignments", "bcd_devices_signed_spec"}
    else:
        names -= {"bcd_node_status_dir"}
        if playbook == "reboot" and SOURCES.isdisjoint(values):  # it verifies the host's last applied section
            names -= {*SOURCES, OVERRIDES, WRITER}
    if "bcd_pool_config" not in values:
        names -= LABELS
    if OVERRIDES in names:
        names.update(layer_names(values))
    return names


def decides_changes(playbook: str, name: str) -> bool:
    """Return False for a variable that a playbook only compares the host with. A reboot applies no new section."""
    return playbook not in ("patch", "reboot") or documented_name(name) not in SECTION


def is_dry_run(playbook: str, values: Mapping[str, Any]) -> bool:
    """Return whether these variables plainly ask a maintenance playbook for its preview."""
    options = _maintenance_options(playbook, values)
    return any(str(values.get(name)).lower() in TRUE for name in options if name.endswith("_dry_run"))


def _maintenance_options(playbook: str, values: Mapping[str, Any]) -> set[str]:
    names = set()
    for setting in SETTINGS:
        for name in setting.names(playbook):
            names.add(name)
            if name in values:  # which overrides the rest
                break
    return names
