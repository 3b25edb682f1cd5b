# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Look up a host's join token, and keep it out of the result."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ...module_utils.engine.unit_names import K8S_JOIN
from ...module_utils.formats.redaction import redact
from ..ansible_internals.values import to_json_types
from ..variables import UNSET, InvalidVariable, Variables

TOKEN = "bcd_converge_join_token"
REFERENCE = "bcd_converge_join_token_ref"
# A module that breaks down may show what it was given.
RAW_KEYS = ("exception", "invocation", "module_stderr", "module_stdout")


def is_due(result: Mapping[str, Any]) -> bool:
    """Return whether k8s-join waits for a secret."""
    waits = any(unit["unit"] == K8S_JOIN and unit["pending"] for unit in result.get("units", ()))
    return waits and bool(result.get("secrets_needed"))


def look_up_token(host: Variables, needed: Sequence[str]) -> tuple[str, str]:
    """Return the token's reference and value. Raises InvalidVariable.

    The reference comes from the section on the controller, because a host could otherwise request any secret.
    """
    reference = str(host.get(REFERENCE))
    if reference not in needed:
        raise InvalidVariable(
            f"The host needs the secret '{', '.join(needed)}', but its section names '{reference}'. No secret was "
            "looked up. Check whether the host has been tampered with."
        )
    token = host.get(TOKEN, shows_cause=True)
    if token is UNSET:
        raise InvalidVariable(
            f"{TOKEN} is not defined. The host needs the secret '{reference}' to join its cluster. Set the variable "
            f"to a lookup of {REFERENCE}."
        )
    text = (to_json_types({TOKEN: token}) or {}).get(TOKEN)  # decrypts a vaulted value
    if not (isinstance(text, str) and text):
        raise InvalidVariable(f"Invalid {TOKEN}: it must be a non-empty string. Check its lookup of '{reference}'.")
    return reference, text


def without_token(result: Mapping[str, Any], token: str) -> dict[str, Any]:
    """Return the result of the pass that had the token."""
    cleaned: dict[str, Any] = redact({key: value for key, value in result.items() if key not in RAW_KEYS}, {token})
    return cleaned
