# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The package sources that unsigned requests to the helper may name: [packages] allowed_sources in config.toml.

A source and its key decide what runs as root. So root on the host decides this, or a signer that root trusts.
"""

from __future__ import annotations

from typing import Any

from ..errors import Refused, RefusedByConfig
from ..formats.config_file import Tables, list_entries
from ..formats.redaction import redact
from ..installation import CONFIG
from ..system.packages.repository import FINGERPRINT, URL, VENDOR, Repository, plain_fingerprint

KEY = "[packages] allowed_sources"
ENTRY_FORMAT = f"{VENDOR}, {VENDOR}#FINGERPRINT or URL#FINGERPRINT"


def parse_allowed_sources(value: Any) -> set[str]:
    """Return the entries of an array or a comma-separated string, in canonical form. Raises Refused."""
    entries = list_entries(value)
    if entries is None:
        raise RefusedByConfig(f"{KEY} in {CONFIG} must be a string or an array of {ENTRY_FORMAT}. Fix it as root.")
    return set(map(_parse_entry, entries))


def _parse_entry(entry: str) -> str:
    url, _hash, given = entry.partition("#")
    fingerprint = plain_fingerprint(given)
    if entry != VENDOR and not ((url == VENDOR or URL.fullmatch(url)) and FINGERPRINT.fullmatch(fingerprint)):
        raise RefusedByConfig(f"Invalid entry {redact(entry)!r} in {KEY} in {CONFIG}: use {ENTRY_FORMAT}.")
    return _entry(url, fingerprint)


def _entry(url: str, fingerprint: str) -> str:
    return (url.rstrip("/") or VENDOR) + (f"#{fingerprint}" if fingerprint else "")


def source_entry(repository: Repository) -> str:
    """Return the entry that allows the repository."""
    return _entry(repository.url, repository.fingerprint)


def is_allowed_source(entry: str, tables: Tables) -> bool:
    """Return whether config.toml has the entry. A malformed list allows nothing."""
    try:
        return entry in parse_allowed_sources(tables.get("packages", {}).get("allowed_sources", ""))
    except Refused:
        return False


def require_allowed_source(unit: str, repository: Repository, value: Any) -> None:
    """Raise Refused unless the configured value allows the repository. An empty list allows none."""
    entry = source_entry(repository)
    if entry not in parse_allowed_sources(value):
        raise RefusedByConfig(
            f"{unit}: The helper accepts this repository only in a signed spec, or if {KEY} in {CONFIG} has {entry}. "
            "Add it there as root (role variable bcd_config_allowed_sources)."
        )
