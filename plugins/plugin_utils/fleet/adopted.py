# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn the sections gathered from hosts into a YAML inventory, and read that inventory back.

A host's answer is untrusted. Its settings must pass the units' checks and contain no template, and nothing else of it
is written. The first line of the file has the digest of the rest, which reveals an edit.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from ...module_utils.engine.findings import TEMPLATE
from ...module_utils.engine.unit_names import in_order
from ...module_utils.errors import Refused, sentence
from ...module_utils.limits import check_limits
from ...module_utils.units.normalize import merge_units, normalize_units
from ...module_utils.units.registry import refuse_unknown
from ...module_utils.units.settings import refusal
from ..layer_names import OVERRIDES

UNITS = "bcd_converge_units"
GROUP_PREFIX = "bcd_adopted_"
FIRST_LINE = "# Written by bettercompute.bcd.adopt, which keeps an edited file. {}\n"
MERGED_LEVELS = 3  # overrides merge into units, their settings, and the mappings among those
HOST_PATTERN = re.compile(r"\[|^[^:]*:[0-9]+$")  # a YAML inventory reads these as a range of hosts, or a port

Section = dict[str, Any]


def section_of(host: str, result: Any) -> Section:
    """Return the section in a host's registered result of _gather. Raises Refused if it cannot be adopted."""
    result = result if isinstance(result, Mapping) else {}
    message = sentence(str(result.get("msg", "it returned no settings")).strip())
    if result.get("unreachable"):
        raise Refused(f"The host is unreachable: {message}")
    if result.get("failed") or not isinstance(result.get("units"), Mapping):
        raise Refused(f"The host could not be read: {message}")
    if HOST_PATTERN.search(host):
        raise Refused("A YAML inventory would read the host's name as a range or a port. Rename the host.")
    check_limits("The host's answer", result["units"])
    section = normalize_units(json.loads(json.dumps(result["units"])))
    if TEMPLATE.search(json.dumps(section)):  # only now, because normalizing decodes settings that are JSON text
        raise Refused("The host's settings contain text that Ansible would treat as a template.")
    for unit, settings in section.items():
        refuse_unknown(unit)
        problem = refusal(unit, settings) if isinstance(settings, dict) else "They are not a mapping."
        if problem:
            raise Refused(f"The host returned invalid settings for {unit}: {problem}")
    return section


def group_hosts(sections: Mapping[str, Section]) -> dict[str, Any]:
    """Return inventory groups by name: one for each set of units, with the settings that all its hosts share.

    So an override only adds settings, and no host inherits a setting that it does not have.
    """
    members: dict[tuple[str, ...], dict[str, Section]] = {}
    for host, section in sorted(sections.items()):
        units = tuple(in_order(section))
        members.setdefault(units, {})[host] = {unit: section[unit] for unit in units}
    groups = {}
    for number, hosts in enumerate(members.values(), 1):
        shared = _shared(list(hosts.values()), MERGED_LEVELS)
        # Empty overrides are written too, so that they replace those of any other group.
        own = {host: {OVERRIDES: _beyond(shared, section)} for host, section in hosts.items()}
        groups[f"{GROUP_PREFIX}{number}"] = {"vars": {UNITS: shared}, "hosts": own}
    return groups


def _shared(mappings: Sequence[Mapping[str, Any]], levels: int) -> dict[str, Any]:
    """Return the entries that all mappings have, looking into at most `levels` levels."""
    shared = {}
    for key, first in mappings[0].items():
        values = [mapping[key] for mapping in mappings if key in mapping]
        if len(values) < len(mappings):
            continue
        if len({_canonical(value) for value in values}) == 1:
            shared[key] = first
        elif levels > 1 and all(isinstance(value, Mapping) for value in values):
            inner = _shared(values, levels - 1)
            if inner or levels == MERGED_LEVELS:
                shared[key] = inner
    return shared


def _beyond(shared: Mapping[str, Any], whole: Mapping[str, Any]) -> dict[str, Any]:
    """Return the entries of `whole` that its part `shared` lacks."""
    return {
        key: _beyond(shared[key], value) if key in shared else value
        for key, value in whole.items()
        if key not in shared or _canonical(shared[key]) != _canonical(value)
    }


def _canonical(value: Any) -> str:
    """Unlike ==, this tells true from 1."""
    return json.dumps(value, sort_keys=True)


def render(groups: Mapping[str, Any]) -> str:
    """Return the inventory file."""
    plain = json.loads(json.dumps(groups))  # without Ansible's string types, and without aliases
    body = yaml.safe_dump(plain, sort_keys=False, explicit_start=True, width=2**31)
    return _first_line(body) + body


def parse(text: str) -> dict[str, Section]:
    """Return the sections in a file that `render` wrote, by host. Raises Refused for any other text but none."""
    if not text:
        return {}
    body = text.partition("\n")[2]
    if text != _first_line(body) + body:
        raise Refused("It was edited, or adopt did not write it. Move it away, or set bcd_adopt_file to another file.")
    return {
        host: merge_units(group["vars"][UNITS], variables[OVERRIDES])
        for group in yaml.safe_load(body).values()
        for host, variables in group["hosts"].items()
    }


def _first_line(body: str) -> str:
    return FIRST_LINE.format(hashlib.sha256(body.encode()).hexdigest()[:16])
