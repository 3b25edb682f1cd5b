# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The tables [health] and [health.verdicts] of root's config.toml."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.root_config import read_host_config
from ..engine.settings import match_choice
from ..errors import Refused, StepFailed
from ..formats.coercion import to_bool
from ..formats.config_file import Tables
from ..installation import CONFIG
from ..trust.config import HEALTH_KEYS, HEALTH_TABLE, VERDICTS_TABLE
from .cap import DEFAULT_CAP, parse_cap
from .verdicts import DEFAULTS, FLAP, RESET, VERDICTS, Verdict, is_code


class Policy(NamedTuple):
    """Root's settings. `monitor` is None if config.toml has no health settings at all."""

    monitor: bool | None = None
    cordon: bool = False
    allow_holds: bool = False
    verdicts: Mapping[str, Verdict] = {}
    max_cordons: str = DEFAULT_CAP


def parse_policy(tables: Tables) -> Policy:
    """Return the policy in the tables of config.toml. Raises Refused."""
    given_keys = {key: value for key, value in tables.get(HEALTH_TABLE, {}).items() if key in HEALTH_KEYS}
    flags = {key: to_bool(value) for key, value in given_keys.items() if key != "max_cordons"}
    cap = parse_cap(given_keys.get("max_cordons", DEFAULT_CAP))
    for key, value in flags.items():
        if not isinstance(value, bool):
            raise Refused(f"[{HEALTH_TABLE}] {key} must be true or false, not {value!r}.")
    verdicts = _parse_verdicts(tables)
    if flags.get("cordon") and flags.get("monitor") is False:
        raise Refused(f"[{HEALTH_TABLE}] cordon needs monitoring: remove monitor = false, or turn cordon off.")
    monitor = True if given_keys or verdicts else None
    return Policy(**{"monitor": monitor, **flags, "verdicts": verdicts, "max_cordons": cap})


def _parse_verdicts(tables: Tables) -> dict[str, str]:
    verdicts: dict[str, str] = {}
    for key, given in tables.get(VERDICTS_TABLE, {}).items():
        code = _to_code(key)
        verdict = match_choice(given, VERDICTS)
        if not is_code(code):
            from difflib import get_close_matches

            example = (get_close_matches(code, DEFAULTS, 1) or ["xid-48"])[0]
            raise Refused(f"[{VERDICTS_TABLE}] has the unknown finding {key!r}: use a code such as {example}.")
        if verdict not in VERDICTS:
            raise Refused(f"[{VERDICTS_TABLE}] {code} has the invalid verdict {verdict!r}: use {', '.join(VERDICTS)}.")
        if (code, verdict) == (FLAP, RESET):
            raise Refused(f"[{VERDICTS_TABLE}] {code} cannot have the verdict reset, which is for GPUs: use reboot.")
        if verdicts.setdefault(code, verdict) != verdict:
            raise Refused(f"[{VERDICTS_TABLE}] gives {code} two verdicts, {verdicts[code]} and {verdict}. Keep one.")
    return verdicts


def _to_code(key: Any) -> str:
    """Return 79, "Xid 79" and XID_79 as xid-79, and LINK_WIDTH as link-width."""
    numbered = re.fullmatch(r"(?:(s?xid)[-_ ]?)?([0-9]{1,9})", str(key).strip().lower())
    return f"{numbered[1] or 'xid'}-{int(numbered[2])}" if numbered else str(match_choice(key, DEFAULTS))


def read_policy(host: Host) -> Policy:
    """Read the policy. An invalid one raises StepFailed, so that it stops only the work that needs it."""
    try:
        return parse_policy(read_host_config(host))
    except Refused as error:
        message = error.message if CONFIG in error.message else f"{CONFIG}: {error.message}"
        raise StepFailed(message, retryable=False) from None
