# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible can accept a result whatever the host's files contain."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.result import (
    as_valid_utf8,
    failed_outcome,
    render,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError, NotReady, Refused, StepFailed


def test_invalid_utf8_does_not_lose_the_result() -> None:
    found = as_valid_utf8({"diff": [{"before": "caf\udce9", "n": 1}], "steps": ("a", True, None)})
    assert found == {"diff": [{"before": "caf\ufffd", "n": 1}], "steps": ["a", True, None]}
    assert json.dumps(found, ensure_ascii=False).encode()


@pytest.mark.parametrize(
    ("fault", "reason", "retryable"),
    [
        (Refused("no"), "Refused", False),
        (StepFailed("no", retryable=False), "StepFailed", False),
        (StepFailed("no"), "StepFailed", True),
        (NotReady("no driver runs"), "StepFailed", True),
    ],
)
def test_an_error_result_says_whether_to_retry(fault: BcdError, reason: str, retryable: bool) -> None:
    result = render(failed_outcome("mig-layout", fault))
    assert result["reason"] == reason
    assert result["retryable"] == retryable
    assert result["msg"] == fault.message
    assert result["state"] == ("progressing" if retryable else "failed")
