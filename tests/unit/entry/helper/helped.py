# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run `bcd helper` on an in-memory host, one request at a time, without a socket."""

from __future__ import annotations

import contextlib
import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import service as helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import PROTOCOL
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client.transport import Peer
from tests.unit.fakes.fake_host import FakeHost

CONFIG = "/etc/bcd/config.toml"
PEER = Peer(4711, 1000, 1000, frozenset((990,)))
UNIT: dict[str, Any] = {
    "op": "host.unit",
    "unit": "sysctl",
    "settings": {},
    "signed_spec": None,
    "max_disruption": "gpu",
    "check": False,
}
NOTHING_OF_A_SECTION = ("units", "wire_units", "known", "generation", "only", "label", "node_id", "site", "signed_spec")
SECTION: dict[str, Any] = {
    "op": "host.section",
    **dict.fromkeys(NOTHING_OF_A_SECTION),
    "plans": False,
    "fail_on": "failed",
    "fail_on_secrets": False,
    "max_disruption": "gpu",
    "check": False,
}
NOTHING_OF_DEVICES = (
    *("assignments", "generation", "passthrough", "instances", "max_cdi_version", "slot_count", "acknowledge"),
    *("signing_key", "node_id", "signed_spec"),
)
DEVICES: dict[str, Any] = {
    "op": "devices",
    **dict.fromkeys(NOTHING_OF_DEVICES),
    "check": False,
}


def stand_in(monkeypatch: pytest.MonkeyPatch, host: FakeHost) -> FakeHost:
    """Have the helper's process find this host, with a lock that nobody else holds."""
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    monkeypatch.setattr(session, "host_lock", lambda *_given, **_named: contextlib.nullcontext())
    return host


def ask(request: dict[str, Any], **fields: Any) -> Any:
    """Return the helper's response to the request with these fields, as a client of this release sees it."""
    response = json.loads(helper.answer(json.dumps({"protocol": PROTOCOL, **request, **fields}).encode(), PEER))
    assert response.pop("protocol") == PROTOCOL
    return response


def untouched(host: FakeHost) -> bool:
    """Whether nothing was written, set or run."""
    return not host.calls
