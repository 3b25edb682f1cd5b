# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The legacy filters and lookups give the results in golden.jsonl, which were recorded before they were frozen."""

from __future__ import annotations

import json
from importlib import import_module
from pathlib import Path

import pytest

PLUGINS = "ansible_collections.bettercompute.bcd.plugins"
CALLS = [json.loads(line) for line in Path(__file__).with_name("golden.jsonl").read_text().splitlines()]


@pytest.mark.parametrize("call", [call for call in CALLS if "filter" in call], ids=lambda call: call["filter"])
def test_a_filter_returns_the_recorded_result(call):
    file = "legacy" if call["filter"].startswith(("reboot_", "rollout_")) else call["filter"]
    filters = import_module(f"{PLUGINS}.filter.{file}").FilterModule().filters()
    result = filters[call["filter"]](*call["args"], **call["kwargs"])
    assert json.loads(json.dumps(result)) == call["result"]


@pytest.mark.parametrize("call", [call for call in CALLS if "lookup" in call])
def test_a_lookup_returns_the_recorded_result(call, monkeypatch):
    lookup = import_module(f"{PLUGINS}.lookup.{call['lookup']}").LookupModule()
    monkeypatch.setattr(lookup, "set_options", lambda direct: None)
    monkeypatch.setattr(lookup, "get_option", call["kwargs"].get)
    assert lookup.run(call.get("terms", []), call["variables"], **call["kwargs"]) == call["result"]
