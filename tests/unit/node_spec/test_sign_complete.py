# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host takes the complete specs that sign_spec has signed."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.sign_spec import sign_result
from tests.unit.node_spec.driven import DrivenHost
from tests.unit.node_spec.test_complete import failed_events
from tests.unit.operations.signed.test_sign_spec import PLANE, asked


@pytest.mark.parametrize("is_bound", [False, True])
@pytest.mark.parametrize("line", ["5ecret", "A=5ecret\nB=1", "NVIDIA_VISIBLE_DEVICES=5ecret"])
def test_a_bad_env_fails_only_its_assignment(monkeypatch, tmp_path, line, is_bound):
    node = DrivenHost(monkeypatch, tmp_path)
    node.machine.put("/etc/bcd/config.toml", PLANE.config())
    if is_bound:
        node.send(sign_result(asked(generation=1, host={}, devices=[node.hold("a1")]))["envelope"], complete=False)
    options = asked(host={}, devices=[node.hold("a1", env=[line]), node.hold("a0")])
    assert sign_result(options)["reason"] == "Refused"

    signed = sign_result({**options, "complete": True})
    status = node.send(signed["envelope"], complete=False)

    [warning] = signed["warnings"]
    assert "a1" in warning
    assert failed_events(status) == {"a1": "invalid-assignment"}
    assert node.holds() == ({"a0", "a1"} if is_bound else {"a0"})
    assert "5ecret" not in json.dumps([warning, status])
