# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The JSON schema for editors agrees with the validator, as far as a schema can."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import reduce
from operator import getitem
from typing import Any

import pytest
from jsonschema import Draft202012Validator

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.settings import Field
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import SELECT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import (
    fields_of,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet import config as fleet_config
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet import policy as pool_policy
from tests.tools import fleet_schema, schema_rules
from tests.unit.fleet.fleets import BAD, GOOD, check_fleet

SCHEMA: dict[str, Any] = json.loads(fleet_schema.PATH.read_text(encoding="utf-8"))
VALIDATOR = Draft202012Validator(SCHEMA)
DEFS = SCHEMA["$defs"]


@pytest.mark.slow
def test_the_schema_is_valid() -> None:
    Draft202012Validator.check_schema(SCHEMA)


@pytest.mark.parametrize("name", [*GOOD])
def test_the_schema_accepts_valid_documents(name: str) -> None:
    assert check_fleet(GOOD[name]) == []
    assert [error.json_path + ": " + error.message for error in VALIDATOR.iter_errors(GOOD[name])] == []


@pytest.mark.parametrize("name", [*BAD])
def test_the_schema_rejects_at_the_same_paths_as_the_validator(name: str) -> None:
    bad = BAD[name]
    assert check_fleet(bad.document)
    places = {path.partition(".bcd_labels")[0] for path in map(plain, paths(bad.document))}
    assert bool(places) is bad.seen_by_schema
    if places:  # at the very place, or where a part is missing, unknown or wrong at the mapping around it
        wanted = {plain(path) for path in bad.paths}
        assert any(path.startswith(place) or place.startswith(path) for place in places for path in wanted)


def paths(document: Any) -> Iterator[str]:
    for error in VALIDATOR.iter_errors(document):
        yield error.json_path


def plain(path: str) -> str:
    """A path without what the two write differently: how a key that is no word is quoted."""
    return path.replace("['", ".").replace("']", "").replace('["', ".").replace('"]', "")


# -- the same keys


def keys(definition: Any) -> set[str]:
    return set(definition["properties"])


def test_the_schema_has_every_document_key() -> None:
    assert keys(SCHEMA) == {*fleet_config.TOP_KEYS, *fleet_config.IGNORED_KEYS}
    assert keys(DEFS["profile"]) == set(fleet_config.PROFILE_KEYS)
    assert keys(DEFS["pool"]) == set(fleet_config.POOL_KEYS)
    assert DEFS["pool"]["required"] == list(fleet_config.REQUIRED_POOL_KEYS)
    assert DEFS["name"]["pattern"] == f"^{fleet_config.NAME.pattern}$"


def test_the_schema_has_every_policy_key() -> None:
    assert keys(DEFS["policy"]) == set(pool_policy.KEYS)
    policy = DEFS["policy"]["properties"]
    assert keys(policy["kubernetes"]) == set(pool_policy.KUBERNETES_KEYS)
    assert policy["hugepages"]["properties"]["size"]["anyOf"][0]["enum"] == list(pool_policy.PAGE_SETTINGS)
    assert policy["sharing"]["properties"]["mode"]["anyOf"][0]["enum"] == list(pool_policy.MODES)


def test_the_schema_has_every_selector_key() -> None:
    assert keys(DEFS["select"]) == {field.wire for field in SELECT}


def test_the_units_part_is_current() -> None:
    is_current = fleet_schema.PATH.read_text(encoding="utf-8") == fleet_schema.generate()
    assert is_current, "A unit's FIELDS or its module's documentation has changed. Run make schema."


def test_every_rule_is_for_an_existing_setting() -> None:
    assert {*schema_rules.UNITS, *schema_rules.GPU_ENTRIES} <= set(ORDER)
    for unit, settings in schema_rules.SETTINGS.items():
        assert set(settings) <= {field.wire for field in fields_of(unit)}


@pytest.mark.parametrize(
    ("field", "accepted", "refused"),
    [
        (Field("fanSpeed", "fan_speed", (int,)), [80, "80", "{{ speed }}", None], ["fast", 1.5, [80]]),
        (Field("fanSpeed", "fan_speed", (bool,)), [True, "yes", "{{ on }}", None], ["fast", 2]),
        (Field("fanSpeed", "fan_speed", (str,), choices=("low",)), ["low", "{{ speed }}", None], ["fast", 1]),
        (Field("fanSpeed", "fan_speed", (int,), coerce=str.strip), [80, "80 %"], []),
    ],
)
def test_a_new_setting_needs_no_rule(field: Field, accepted: list[Any], refused: list[Any]) -> None:
    unit = fleet_schema.mapping_schema("gpu-settings", (field,), {"fan_speed": {"description": "The speed."}}, "new")
    validator = Draft202012Validator({**unit, "$defs": {**DEFS, "new": unit}})
    for name in ("fanSpeed", "fan_speed", "fan-speed"):
        assert [value for value in (*accepted, *refused) if validator.is_valid({name: value})] == accepted


@pytest.mark.parametrize("name", ORDER)
def test_a_pool_may_override_every_unit(name: str) -> None:
    overrides = VALIDATOR.evolve(schema=DEFS["overrides"])
    assert overrides.is_valid({name: None, name.replace("-", "_"): None})


def resolve(reference: str) -> Any:
    return reduce(getitem, reference.split("/")[1:], SCHEMA)


def test_every_key_has_a_description() -> None:
    """Every property has a description, its own or that of what it refers to, or the values that it takes."""

    def walk(node: Any, at: str) -> Iterator[str]:
        if isinstance(node, dict):
            for key, part in node.get("properties", {}).items():
                if isinstance(part, dict) and "anyOf" not in at:
                    told = part | (resolve(part["$ref"]) if "$ref" in part else {})
                    if not {"description", "enum", "const"} & set(told):
                        yield f"{at}.{key}"
            for key, part in node.items():
                yield from walk(part, f"{at}.{key}")
        elif isinstance(node, list):
            for part in node:
                yield from walk(part, at)

    assert list(walk(SCHEMA, "")) == []
