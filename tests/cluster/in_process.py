# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Call a control plane of this process without TLS, whose handshake costs far more than the request.

Only an ordinary request takes this route. Any other goes over the network, so no TLS error or timeout is imitated.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .control_plane import Cluster

CLUSTERS: dict[str, Cluster] = {}  # by host:port


class Request(NamedTuple):
    """`target` is the path with its query. `certificate` is the client's verified certificate, in DER."""

    method: str
    target: str
    headers: Mapping[str, str]
    body: bytes
    certificate: bytes | None = None


class Response(NamedTuple):
    code: int
    content_type: str
    text: str


def call(endpoint: str, ca: str | None, pair: str, request: Request) -> Response | None:
    """Return the response, or None if the request needs the network.

    A client without a `ca` trusts any server. `pair` is its certificate and key in PEM, or "".
    """
    cluster = CLUSTERS.get(endpoint)
    if cluster is None or ca not in (None, cluster.ca):
        return None
    if pair and pair not in cluster.issued:
        return None
    faults = cluster.faults
    if faults.slow or faults.hang or faults.throttled or faults.status == 429:
        return None
    return cluster.respond(request._replace(certificate=cluster.issued.get(pair)))
