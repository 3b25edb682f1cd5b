# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state of accepted specs is read completely or not at all."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    FILE,
    AcceptedState,
    parse,
)

WHOLE = AcceptedState("node-1", 4, "ab" * 32, 2, "cd" * 32, "sha256/x", True, {"body": "e30="})


def test_the_state_round_trips() -> None:
    assert parse(None) == AcceptedState()
    for memory in (AcceptedState(), WHOLE):
        assert parse(FILE.render(memory)) == memory
    assert ACCEPTED_STATE_FILE == "/var/lib/bcd-hostconfig/helper-intent.json"


def changed(**fields: Any) -> str:
    return json.dumps({**json.loads(FILE.render(WHOLE)), **fields})


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{}",
        "[]",
        "null",
        FILE.render(WHOLE)[:-5],
        "[" * 100_000,
        changed(version="1"),
        changed(node_id=None),
        changed(generation="4"),
        changed(generation=True),
        changed(generation=4.5),
        changed(body_sha256=7),
        changed(bundle_version=None),
        changed(bundle_sha256=None),
        changed(bundle_key=[]),
        changed(signed=1),
        changed(envelope=[]),
        json.dumps({key: value for key, value in json.loads(changed()).items() if key != "envelope"}),
    ],
)
def test_a_damaged_state_file_stops_everything(text: str) -> None:
    with pytest.raises(StepFailed) as raised:
        parse(text)
    assert not raised.value.retryable
    assert raised.value.message == (
        f"{ACCEPTED_STATE_FILE} is not a valid state file of version 1. Inspect it, then move it away (the host could "
        "then accept a spec of an older generation or, without a join record, another node's spec: converge with the "
        "latest signed spec immediately afterwards)."
    )
