# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The size and the encodings of a spec file, for `bcd` and for the playbooks."""

from __future__ import annotations

import codecs
from typing import Any

from .strict_json import parse

MAX_SPEC_BYTES = 16 << 20
TOO_LARGE = f"exceeds the {MAX_SPEC_BYTES >> 20} MiB limit for a spec. Pass the spec of one host only."


def parse_spec_file(data: bytes) -> dict[str, Any]:
    """Parse a file as one strict JSON object. Raises ValueError with a sentence."""
    try:
        parsed = parse(_without_byte_order_mark(data))
    except ValueError as error:
        raise ValueError(f"Invalid JSON: {error}.") from None
    if not isinstance(parsed, dict):
        raise ValueError("The spec must be a JSON object.")
    return parsed


def _without_byte_order_mark(data: bytes) -> bytes:
    """Return UTF-8 for a file that a Windows editor or a PowerShell redirection saved."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return data.decode("utf-16").encode()
    return data.removeprefix(codecs.BOM_UTF8)
