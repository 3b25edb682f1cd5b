# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Generate the units' part of docs/fleet-config.schema.json. `make schema` rewrites the file.

Keys, spellings and types come from each unit's FIELDS, descriptions from its module's documentation, and narrower
rules from schema_rules.py. The rest of the file is edited by hand.
"""

from __future__ import annotations

import ast
import json
import re
from typing import Any

import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.settings import Field
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import SELECT, SELECT_FIELD
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import fields_of, settings_module
from tests.tools import schema_rules as rules
from tests.tools.paths import TOP
from tests.tools.schema_rules import Schema, choice, matching, ref

PATH = TOP / "docs" / "fleet-config.schema.json"
# The keys of a pool's policy that take a unit's settings as they are.
POLICY_UNITS = {"kernelModules": "kernel-modules", "cpu": "cpu", "iommu": "iommu", "gpu": "gpu-settings"}
MARKUP = re.compile(r"\b([CMOV])\(([^)]*)\)")
# What a fleet may write for each type of field. A string can be a template, or the value as text.
TYPES: dict[tuple[type, ...], Schema] = {
    (bool,): ref("boolean"),
    (int,): {"type": ["integer", "string", "null"], **matching(r"^ *\+?[0-9]+(\.0+)? *$")},
    (str,): {"type": ["string", "null"]},
    (list,): {"type": ["array", "string", "null"], "items": {"type": "string"}},
    (dict,): {"type": ["object", "string", "null"], "pattern": rules.JSON_MAPPING},
}


def generate() -> str:
    """Return the text of the schema, with its units' part brought up to date."""
    schema = json.loads(PATH.read_text(encoding="utf-8"))
    definitions = schema["$defs"]
    units = {}
    for unit in ORDER:
        units[unit] = unit_schema(unit, f"hostConfig/properties/{unit}")
        units[unit]["properties"]["when"] = ref("when")
    definitions["hostConfig"].update(with_spellings(units, "hostConfig"))
    definitions["overrides"]["propertyNames"] = {"pattern": "|".join(map(spellings, ORDER))}
    for key, unit in POLICY_UNITS.items():
        policy = unit_schema(unit, f"policy/properties/{key}")
        definitions["policy"]["properties"][key] = {**policy, "description": f"Generates the {unit} unit."}
    return json.dumps(schema, indent=2) + "\n"


def unit_schema(unit: str, path: str) -> Schema:
    """Return the schema of a unit's settings, for its place `path` below $defs."""
    documentation = read_documentation(unit)
    may_be_null = getattr(settings_module(unit), "NULL_MEANS_DEFAULTS", False)
    return {
        "description": f"{documentation['short_description']}.",
        "type": ["object", "null"] if may_be_null else "object",
        **mapping_schema(unit, fields_of(unit), documentation["options"], path),
        **rules.UNITS.get(unit, {}),
    }


def mapping_schema(unit: str, fields: tuple[Field, ...], options: dict[str, Any], path: str) -> Schema:
    properties = {
        field.wire: setting_schema(unit, field, options, f"{path}/properties/{field.wire}")
        for field in fields
        if field.wire
    }
    return {**with_spellings(properties, path), "additionalProperties": False}


def setting_schema(unit: str, field: Field, options: dict[str, Any], path: str) -> Schema:
    if field is SELECT_FIELD:
        return ref("selectors")
    rule = rules.SETTINGS.get(unit, {}).get(field.wire, {})
    if "$ref" in rule or not field.option:
        return rule
    option = options[field.option]
    if SELECT_FIELD in field.fields:
        values = gpu_list_schema(unit, field, option["suboptions"], f"{path}/items")
    else:
        values = type_schema(field)
    return {"description": first_paragraph(option, unit), **values, **rule}


def type_schema(field: Field) -> Schema:
    """Return the values that the field's type accepts. A field with its own coercion may accept any value."""
    if field.coerce:
        return {}
    if field.choices and field.types == (list,):
        return {**TYPES[field.types], "items": {"type": "string", **matching(f"^({'|'.join(field.choices)})$")}}
    if field.choices:
        return choice([*field.choices, None])
    return TYPES.get(field.types, {})


def gpu_list_schema(unit: str, field: Field, options: dict[str, Any], path: str) -> Schema:
    """Return the schema of a list of GPU entries, or of a single one. An entry has `select`, or one of its keys."""
    entry = {"type": "object", **mapping_schema(unit, field.fields, options, path)}
    selectors = {f"^{key.wire}$": ref(f"select/properties/{key.wire}") for key in SELECT}
    entry["patternProperties"] = {**entry.get("patternProperties", {}), **selectors}
    entry["if"] = {"type": "object"}
    entry["then"] = {"oneOf": [{"required": [key.wire]} for key in (SELECT_FIELD, *SELECT)]}
    return {
        "type": ["array", "object", "string", "null"],
        "items": {**entry, **rules.GPU_ENTRIES.get(unit, {})},
        "if": {"type": "object"},
        "then": ref(path),
    }


def with_spellings(properties: dict[str, Schema], path: str) -> Schema:
    """Return the keywords that accept each property under all its spellings."""
    patterns = {
        spellings(name): ref(f"{path}/properties/{name}") for name in properties if spellings(name) != f"^{name}$"
    }
    return {"properties": properties, "patternProperties": patterns} if patterns else {"properties": properties}


def spellings(name: str) -> str:
    """Return a pattern for a name in camelCase, snake_case and kebab-case."""
    first, *others = re.split(r"-|(?=[A-Z])|(?<=[a-z]{2})(?=[0-9])", name)
    words = [f"[{word[0].lower()}{word[0].upper()}]{word[1:]}" if word[0].isalpha() else word for word in others]
    return f"^{'[-_]?'.join((first, *words))}$"


def read_documentation(unit: str) -> dict[str, Any]:
    source = (TOP / "plugins" / "modules" / f"{unit.replace('-', '_')}.py").read_text(encoding="utf-8")
    assignments = (node for node in ast.parse(source).body if isinstance(node, ast.Assign))
    text = next(node.value for node in assignments if ast.unparse(node.targets[0]) == "DOCUMENTATION")
    return yaml.safe_load(ast.literal_eval(text))


def first_paragraph(option: dict[str, Any], unit: str) -> str:
    """Return the start of an option's description as plain text, with other options named as in a fleet."""
    wire_names = {field.option: field.wire for field in fields_of(unit)}

    def plain(markup: re.Match[str]) -> str:
        kind, text = markup.groups()
        name, equals, value = text.partition("=")
        return wire_names.get(name, name) + equals + value if kind == "O" else text

    description = option["description"]
    return MARKUP.sub(plain, description if isinstance(description, str) else description[0])


if __name__ == "__main__":
    PATH.write_text(generate(), encoding="utf-8")
