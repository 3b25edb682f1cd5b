# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The templated variables that give a pool's hosts their units, and the same computation without Jinja.

Compiling the templates and finding their filters would be the largest cost of a converged host's task.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..templates import is_plain
from ..variables import Variables
from .discovery import with_discovered
from .host_units import render
from .labels import FIXED_LABELS, labels_of

# Ansible renders these on use, and a host's own variable overrides each. The MIG gate applies later (layout_waits.py).
# AWX stores these texts in its inventories, so meta/runtime.yml redirects their two plugin names to the private ones.
TEMPLATES = {
    "bcd_fleet_labels": (
        # Not `bcd_labels | default({})`: that also hides labels that fail to render, and units would go with them.
        "{{ lookup('bettercompute.bcd.host_labels', bcd_pool_config.labels | default({}, true) | combine("
        "(bcd_labels or {}) if query('ansible.builtin.varnames', '^bcd_labels$') else {},"
        " {'pool': bcd_pool_config.name, 'site': bcd_pool_config.site, 'class': bcd_pool_config['class']})) }}"
    ),
    "bcd_converge_units": (
        "{{ undef(hint='This host uses bcd_converge_wire_units instead.') if bcd_converge_wire_units is defined"
        " else bcd_pool_config | bettercompute.bcd.host_units(profile=bcd_profile_config, labels=bcd_fleet_labels) }}"
    ),
}
SOURCES = "{{ [bcd_pool_config, bcd_profile_config, bcd_fleet_labels] }}"


def sources_of(host: Variables) -> tuple[Any, Any, Any] | None:
    """Return the value of SOURCES from a host's unrendered variables.

    Return None if Ansible must render it: the host overrides the labels template, an input contains templates, or an
    input is invalid. Raises InvalidVariable if the profile needs labels that were not discovered.
    """
    variables = host.values
    try:
        pool = variables["bcd_pool_config"]
        profile = variables["bcd_profile_config"]
        own = variables.get("bcd_labels")
        if not _has_default_template("bcd_fleet_labels", variables) or not is_plain([pool, profile, own]):
            return None
        typed = labels_of(pool, own) if all(key in pool for key in FIXED_LABELS.values()) else None
    except (AttributeError, KeyError, TypeError):
        return None
    return None if typed is None else (pool, profile, with_discovered(typed, host))


def units_of(host: Variables) -> dict[str, Any] | None:
    """Return the value of bcd_converge_units, or None if Ansible must render it (see sources_of)."""
    variables = host.values
    is_usual = _has_default_template("bcd_converge_units", variables) and "bcd_converge_wire_units" not in variables
    sources = sources_of(host) if is_usual else None
    try:
        return None if sources is None else render(*sources)
    except ValueError:
        return None


def _has_default_template(name: str, variables: Mapping[str, Any]) -> bool:
    return isinstance(variables.get(name), str) and variables[name] == TEMPLATES[name]
