# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The clusters that this host may join: [kubernetes] allowed_clusters in config.toml.

A cluster gains root on its nodes through privileged pods. So root on the host decides this, and never a unit's
settings.
"""

from __future__ import annotations

from typing import Any

from ..engine.unit_names import K8S_JOIN
from ..errors import RefusedByConfig
from ..formats.config_file import list_entries
from ..installation import CONFIG
from ..system.kubernetes.address import FORM, address, pin
from ..system.kubernetes.model import Settings

KEY = "[kubernetes] allowed_clusters"
NEEDED = f"joining a Kubernetes cluster needs {KEY} in bcd's config"
ENTRY_FORMAT = f"{FORM}#sha256:<64 hex digits>"
FIX = "Fix it as root."

Cluster = tuple[str, str]  # the API server's address with its port, and the pin of its CA


def parse_allowed_clusters(value: Any) -> tuple[Cluster, ...]:
    """Parse the configured value: an array, a comma-separated string, or "" if unset. Raises Refused."""
    entries = list_entries(value)
    if entries is None:
        raise RefusedByConfig(
            f"{K8S_JOIN}: {KEY} in {CONFIG} must be a string or an array of {ENTRY_FORMAT}, not {value!r}. {FIX}"
        )
    return tuple(map(_parse_cluster, entries))


def _parse_cluster(entry: str) -> Cluster:
    server, hash_sign, pinned = entry.partition("#")
    try:
        if not hash_sign or not pinned.lower().startswith("sha256:"):
            raise ValueError("the address is not followed by #sha256:")
        return address(server), pin(pinned)
    except ValueError as error:
        raise RefusedByConfig(
            f"{K8S_JOIN}: Invalid entry {entry!r} in {KEY} in {CONFIG}: {error}. The format is {ENTRY_FORMAT}. {FIX}"
        ) from None


def require_allowed_cluster(settings: Settings, value: Any) -> None:
    """Raise Refused unless the cluster in the settings is allowed. An empty list allows none."""
    allowed = parse_allowed_clusters(value)
    if (settings.api_server, settings.pin) in allowed:
        return
    requested = f"{settings.api_server}#sha256:{settings.pin}"
    if not allowed:
        raise RefusedByConfig(f"{K8S_JOIN}: {NEEDED} ({CONFIG}). To allow this cluster, add {requested} there as root.")
    allowed_pins = [known for server, known in allowed if server == settings.api_server]
    differs = f" (the server is listed with sha256:{' and sha256:'.join(allowed_pins)})" if allowed_pins else ""
    raise RefusedByConfig(
        f"{K8S_JOIN}: {requested} is not in {KEY} in {CONFIG}{differs}. Add it there as root, or correct apiServer "
        "and caCertSha256."
    )
