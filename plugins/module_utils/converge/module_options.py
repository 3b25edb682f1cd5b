# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Argument specs that several modules share, and the spec of a unit's module, derived from the unit's fields.

The action plugins import these on the controller, so this file imports no unit and nothing that runs one.
"""

from __future__ import annotations

from typing import Any

from ..engine.settings import Field
from .option_records import argument_spec
from .options import ASSIGNMENT, DECLARATIONS, HoldsOptions, SectionOptions

SECTION_OPTIONS = argument_spec(SectionOptions)  # host_section and host_plan
PRIVATE_SECTION_OPTIONS = argument_spec(SectionOptions, private=True)
DECLARATION_OPTIONS = {name: PRIVATE_SECTION_OPTIONS[name] for name in DECLARATIONS}  # private, of every unit's module
SECTION_RULES: dict[str, Any] = {
    "mutually_exclusive": [["units", "wire_units"]],
    "required_one_of": [["units", "wire_units", "signed_spec"]],
}
# Every module takes these, so that they can be set in module_defaults for the action group `all`.
GROUP_OPTIONS = {name: SECTION_OPTIONS[name] for name in ("max_disruption", "signed_spec")}
HOLDS_OPTIONS = {**GROUP_OPTIONS, **argument_spec(HoldsOptions)}  # cdi_holds
PRIVATE_HOLDS_OPTIONS = argument_spec(HoldsOptions, private=True)
HOLDS_RULES: dict[str, Any] = {
    "required_one_of": [["assignments", "acknowledge", "signed_spec", "passthrough", "instances"]]
}
ASSIGNMENT_OPTIONS = ASSIGNMENT  # of sign_spec


def unit_options(fields: tuple[Field, ...], **extra: dict[str, Any]) -> dict[str, Any]:
    """Return the argument spec of a unit's module. `extra` adds or replaces options that are not settings."""
    state = {"type": "str", "choices": ["present", "absent", "unmanaged", "gathered"], "default": "present"}
    common = {"state": state, "exclusive": {"type": "bool"}, "target": SECTION_OPTIONS["target"]}
    return {**common, **_field_options(fields), **GROUP_OPTIONS, **extra}


def _field_options(fields: tuple[Field, ...]) -> dict[str, Any]:
    return {field.option: _field_option(field) for field in fields if field.option}


def _element_type(field: Field) -> str:
    if field.fields:
        return "dict"
    return "int" if int in field.types else "str"


def _field_option(field: Field) -> dict[str, Any]:
    option: dict[str, Any]
    if list in field.types and "type" not in field.spec:
        option = {"type": "list", "elements": _element_type(field)}
    else:
        option = {"type": field.types[0].__name__ if len(field.types) == 1 else "raw"}
    if field.fields:
        option["options"] = _field_options(field.fields)
    if field.choices:
        option["choices"] = list(field.choices)
    if field.wire not in ("", field.option):
        option["aliases"] = [field.wire]
    return {**option, **field.spec}
