# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The schemas of our output in a strict form. The published ones admit a later release's keys and codes."""

from __future__ import annotations

import json

from jsonschema import Draft202012Validator

from tests.tools.paths import TOP

ANY_CODE = {"type": "string"}


def rewrite(node, change):
    """Return a copy of a JSON value with `change` applied to each object, from the inside out."""
    if isinstance(node, list):
        return [rewrite(item, change) for item in node]
    if isinstance(node, dict):
        return change({key: rewrite(value, change) for key, value in node.items()})
    return node


def strict(schema):
    """Return a schema that admits only the keys and codes that it describes."""

    def close(node):
        if ANY_CODE in node.get("anyOf", ()):
            node["anyOf"].remove(ANY_CODE)
        if "$ref" in node and "properties" in node:  # it extends a definition
            base = rewrite(schema["$defs"][node.pop("$ref").rpartition("/")[2]], close)
            node = {**base, **node, "properties": {**base["properties"], **node["properties"]}}
        return {"additionalProperties": False, **node} if "properties" in node else node

    return rewrite(schema, close)


def read_schema(name):
    return json.loads((TOP / "docs" / f"{name}.schema.json").read_bytes())


FLEET_REPORT = Draft202012Validator(strict(read_schema("fleet-report")))
NODE_STATUS = Draft202012Validator(strict(read_schema("node-status")))
