# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a spec file, for `bcd` and for the playbooks."""

from __future__ import annotations

from typing import Any

from .strict_json import loads

MAX_SPEC_BYTES = 16 << 20
TOO_LARGE = f"exceeds the {MAX_SPEC_BYTES >> 20} MiB limit for a spec. Pass the spec of one host only."


def parse_spec_file(data: bytes) -> dict[str, Any]:
    """Parse a file as one strict JSON object. Raises ValueError with a sentence."""
    try:
        parsed = loads(data)
    except ValueError as error:
        raise ValueError(f"Invalid JSON: {error}.") from None
    if not isinstance(parsed, dict):
        raise ValueError("The spec must be a JSON object.")
    return parsed
