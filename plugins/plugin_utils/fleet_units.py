# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The templates by which a host of a pool has its units, and the same without Jinja, for the task of a converged host.

To compile the two and find their filters costs a host's process more than all else that it does.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .host_labels import FIXED
from .host_units import render
from .template_trust import is_plain

# Rendered when a task asks, by what host_info has shown of the GPUs in this run; a host's own variable wins over each.
# What is signed for a host is what counts, whatever its GPUs show: the units beside it are to say the same.
TEMPLATES = {
    "bcd_fleet_labels": (
        "{{ bcd_pool_config.labels | default({}, true) | combine(bcd_labels | default({}, true),"
        " {'pool': bcd_pool_config.name, 'site': bcd_pool_config.site, 'class': bcd_pool_config['class']}) }}"
    ),
    "bcd_converge_units": (
        "{{ undef(hint='the host has its section as bcd_converge_wire_units') if bcd_converge_wire_units is defined"
        " else bcd_pool_config | bettercompute.bcd.host_units(profile=bcd_profile_config, labels=bcd_fleet_labels,"
        " gpus=none if bcd_converge_signed_spec is defined"
        " else ((ansible_facts | default({})).bcd | default({})).gpus | default(none)) }}"
    ),
}


def sources_of(variables: Mapping[str, Any]) -> tuple[Any, Any, Any, Any] | None:
    """The pool, profile, labels and GPUs that TEMPLATES read in a host's variables, which nobody has rendered.

    None where Ansible has to say: the host has other templates, templates in what these read, or lacks something.
    """
    if not all(isinstance(variables.get(name), str) and variables[name] == text for name, text in TEMPLATES.items()):
        return None
    if "bcd_converge_wire_units" in variables:
        return None
    try:
        pool, profile = variables["bcd_pool_config"], variables["bcd_profile_config"]
        labels, gpus = variables.get("bcd_labels"), variables.get("ansible_facts", {}).get("bcd", {}).get("gpus")
        if "bcd_converge_signed_spec" in variables and gpus is not None:
            return None  # whether that is defined, only its rendering tells
        if not is_plain([pool, profile, labels, gpus]) or not all(key in pool for key in FIXED.values()):
            return None
    except (AttributeError, KeyError, TypeError):
        return None
    return pool, profile, labels, gpus


def units_of(variables: Mapping[str, Any]) -> dict[str, Any] | None:
    """What TEMPLATES come to; None where Ansible has to say: as of sources_of, and where they have a fault."""
    sources = sources_of(variables)
    try:
        return None if sources is None else render(*sources)
    except (AttributeError, KeyError, TypeError, ValueError):
        return None
