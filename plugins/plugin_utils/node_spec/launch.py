# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the NodeSpecs that a launch carries in one variable, as base64 of a JSON object of each host's spec text.

Base64 has no Jinja delimiter, and the variable is never rendered. No message quotes it, because it has tenants' `env`.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any

from ...module_utils.errors import Refused
from ...module_utils.formats.strict_json import parse
from ..variables import InvalidVariable, is_empty

SPECS = "bcd_node_specs_base64"
MAX_LENGTH = 1 << 20  # characters
FORM = "Pass the base64 of a JSON object that maps each host's name to the text of its NodeSpec."


def read_launch(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the launch's entries by host, given unrendered variables. Raises InvalidVariable."""
    data = _decode(values.get(SPECS))
    try:
        entries = parse(data)
    except ValueError as error:
        raise InvalidVariable(f"Invalid JSON in {SPECS}: {error}. {FORM}") from None
    if not isinstance(entries, dict) or not entries:
        raise InvalidVariable(f"{SPECS} names no host. {FORM}")
    return entries


def launched_spec(values: Mapping[str, Any]) -> bytes:
    """Return the text of the host's spec. Raises InvalidVariable for the whole launch, and Refused for the host."""
    entries = read_launch(values)
    name = values["inventory_hostname"]
    if name not in entries:
        raise Refused(f"The launch has no NodeSpec for {name}. The playbook node_specs leaves such hosts out.")
    if not isinstance(entries[name], str):
        raise Refused("Pass the spec's JSON text as a string.")
    return str(entries[name]).encode()


def _decode(value: Any) -> bytes:
    if is_empty(value):
        raise InvalidVariable(f"{SPECS} is empty or not set. {FORM}")
    text = "".join(str(value).split())  # the base64 program wraps its lines
    if len(text) > MAX_LENGTH:
        raise InvalidVariable(
            f"{SPECS} has {len(text)} characters, and the limit is {MAX_LENGTH}. Split the hosts over several launches."
        )
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise InvalidVariable(f"{SPECS} is not base64, and Jinja in it is not evaluated. {FORM}") from None
