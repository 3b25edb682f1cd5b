# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the keys of /etc/bcd/config.toml, the host's policy, and read its pins and its `units` switch."""

from __future__ import annotations

from ..engine.host import Host
from ..engine.root_config import read_host_config, read_root_file
from ..errors import BcdError, NotKnownYet, RefusedByConfig
from ..formats.config_file import parse_config
from ..installation import CONFIG
from ..system.kubernetes.kubelet import OVERRIDES, OVERRIDES_TABLE
from .pins import JOIN_KEY, ROOTS, Pins, parse_pins
from .sysctl_policy import allowed_keys_errors

MANAGED_OUTSIDE = (
    "host.unit: this host's configuration is managed outside bcd ([host] units = false in root's config.toml)"
)

# health/policy.py validates both tables.
HEALTH_TABLE = "health"
VERDICTS_TABLE = "health.verdicts"
HEALTH_KEYS = ("monitor", "cordon", "allow_holds", "max_cordons")

EVENTS_TABLE = "events"
CONDITIONS_KEY = "conditions"
ENV_GROUP_KEY = "env_file_group"

# The table of each key. The two pins are accepted in any table.
TABLE_OF = {
    ROOTS: "",
    JOIN_KEY: "",
    "signing_key": "",
    "units": "host",
    "allowed_clusters": "kubernetes",
    "allowed_keys": "sysctl",
    "textfile_directory": "metrics",
    "allowed_sources": "packages",
    CONDITIONS_KEY: EVENTS_TABLE,
    "allowed_arguments": "kernel",
    "allow_non_cdi": "containers",
    ENV_GROUP_KEY: "containers",
    **dict.fromkeys(OVERRIDES, OVERRIDES_TABLE),
    **dict.fromkeys(HEALTH_KEYS, HEALTH_TABLE),
}


def config_warnings(host: Host) -> list[str]:
    """Return warnings about ignored keys. A file that cannot be read has none: the run reports that itself."""
    try:
        text = read_root_file(host, CONFIG)
        return [] if text is None else text_warnings(text)
    except (BcdError, NotKnownYet):
        return []


def manages_units(host: Host) -> bool:
    """Return whether config.toml lets bcd manage this host's units. Raises Refused if the file is unusable."""
    units = read_host_config(host).get("host", {}).get("units", True)
    if not isinstance(units, bool):
        raise RefusedByConfig(f"{CONFIG}: [host] units must be true or false, not {units!r}.")
    return units


def require_managed_host(host: Host) -> None:
    """Raise Refused if config.toml forbids bcd to manage this host's units."""
    if not manages_units(host):
        raise RefusedByConfig(MANAGED_OUTSIDE)


def wants_condition_events(host: Host) -> bool:
    """Return whether config.toml asks for changes of conditions as events. A pass reports an unusable file itself."""
    try:
        return read_host_config(host).get(EVENTS_TABLE, {}).get(CONDITIONS_KEY) is True
    except BcdError:
        return False


def is_config_empty(host: Host) -> bool:
    """Return whether config.toml is absent or has no keys, and therefore no pins."""
    return not any(read_host_config(host).values())


def read_pins(host: Host) -> Pins:
    """Return the pins in config.toml. Raises Refused if one is malformed."""
    return parse_pins(read_host_config(host))


def text_warnings(text: str) -> list[str]:
    """Return one warning for each part of a config.toml that has no effect. Raises Refused for a syntax error.

    An unknown key is not an error, because a host that was enrolled by an earlier version may have one.
    """
    tables = parse_config(text)
    warnings = []
    for table, keys in sorted(tables.items()):
        if not keys and table not in (*TABLE_OF.values(), VERDICTS_TABLE):
            warnings.append(f"{CONFIG}: unknown table [{table}] is ignored. Remove it or correct its name.")
        for key in keys:
            if not _is_known(table, key):
                meant = intended_key(table, key)
                fix = f"Did you mean {meant}?" if meant else "Remove it or correct its name."
                where = f"in [{table}]" if table else "above the first table"
                warnings.append(f"{CONFIG}: the key {key!r} {where} is ignored. {fix}")
    if not isinstance(tables.get(EVENTS_TABLE, {}).get(CONDITIONS_KEY, False), bool):
        warnings.append(f"{CONFIG}: [{EVENTS_TABLE}] {CONDITIONS_KEY} is ignored. Use true or false, without quotes.")
    errors = allowed_keys_errors(tables.get("sysctl", {}).get("allowed_keys", ""))
    return warnings + [f"{CONFIG}: {error}" for error in errors]


def intended_key(table: str, key: str) -> str:
    """Return the known key, with its table, that an unknown one resembles; "" if there is none."""
    if _is_known(table, key):
        return ""

    from difflib import get_close_matches

    close = get_close_matches(key.lower().removeprefix("host_"), TABLE_OF, 1, 0.75)
    if not close:
        return ""
    return f"[{TABLE_OF[close[0]]}] {close[0]}" if TABLE_OF[close[0]] else close[0]


def _is_known(table: str, key: str) -> bool:
    return key in (ROOTS, JOIN_KEY) or table in (TABLE_OF.get(key), VERDICTS_TABLE)
