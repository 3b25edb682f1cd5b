# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pins in config.toml, which decide who may sign for this host. Only the installation sets them."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping
from typing import Any, NamedTuple

from ..errors import RefusedByConfig
from ..formats.config_file import list_entries
from ..installation import CONFIG

ROOTS = "command_root_sha256"
JOIN_KEY = "join_signing_key_pin"
FIX = "Fix it as root."
MISSPELLED_PREFIXES = ("commandroot", "joinsigning", "joinpin", "joinkey")  # a key that begins so is a misspelled pin
HEX = frozenset("0123456789abcdef")


class Pins(NamedTuple):
    """The trust anchors of a host. The value is false if nothing is pinned.

    `roots` has the SHA-256, in hex, of the DER of each root CA that desired states may chain to. `join_key`
    identifies the key that signs join responses and trust bundles, as "sha256/" and the Base64 of its
    SubjectPublicKeyInfo's SHA-256, or is "".
    """

    roots: frozenset[str] = frozenset()
    join_key: str = ""

    def __bool__(self) -> bool:
        return bool(self.roots or self.join_key)


def parse_pins(tables: Mapping[str, Mapping[str, Any]]) -> Pins:
    """Return the pins from any table of a configuration.

    Raises Refused for a malformed or repeated pin, and for a misspelled key: a typo must not turn verification off.
    """
    for table in tables.values():
        for key in table:
            if key not in (ROOTS, JOIN_KEY) and key.lower().replace("_", "").replace("-", "").startswith(
                MISSPELLED_PREFIXES
            ):
                raise RefusedByConfig(
                    f"{CONFIG}: {key} looks like a misspelled pin. The pins are {ROOTS} and {JOIN_KEY}. {FIX}"
                )
    return Pins(_roots(_value(tables, ROOTS)), _join_key(_value(tables, JOIN_KEY)))


def _value(tables: Mapping[str, Mapping[str, Any]], key: str) -> Any:
    values = [table[key] for table in tables.values() if key in table]
    if len(values) > 1:
        raise RefusedByConfig(
            f"{CONFIG}: {key} is set in {len(values)} tables. As root, set it once, above the first table."
        )
    return values[0] if values else ""


def _roots(value: Any) -> frozenset[str]:
    entries = list_entries(value)
    if entries is None:
        raise RefusedByConfig(f"{CONFIG}: {ROOTS} must be a string or an array of strings, not {value!r}. {FIX}")
    digests = [digest.lower() for digest in entries]
    invalid = [digest for digest in digests if len(digest) != 64 or not set(digest) <= HEX]
    if invalid:
        raise RefusedByConfig(
            f"{CONFIG}: {ROOTS} must list comma-separated SHA-256 digests of 64 hex digits, not {invalid[0]!r}. {FIX}"
        )
    return frozenset(digests)


def _join_key(text: Any) -> str:
    if not isinstance(text, str):
        raise RefusedByConfig(f"{CONFIG}: {JOIN_KEY} must be a string, not {text!r}. {FIX}")
    if not text:
        return ""

    kind, _slash, digest = text.partition("/")
    try:
        data = base64.b64decode(digest.encode(), validate=True)
    except (binascii.Error, ValueError):
        data = b""
    if kind != "sha256" or len(data) != 32 or base64.b64encode(data).decode() != digest:
        raise RefusedByConfig(
            f"{CONFIG}: {JOIN_KEY} must be sha256/ followed by the Base64 of a key's SHA-256 digest, not {text!r}. "
            f"{FIX}"
        )
    return text
