# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A result says with a key that root's config.toml is the cause of a refusal."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from tests.unit.converge.guarded import GuardedHost

CONFIG = "/etc/bcd/config.toml"


@pytest.mark.parametrize("route", ["module", "helper"])
@pytest.mark.parametrize(
    ("text", "mode"),
    [
        ("[host]\nunits = false\n", 0o640),
        ("[host]\nunits = 3\n", 0o640),
        ("[host\n", 0o640),
        ("", 0o666),
        ('command_roots = "abc"\n', 0o640),
        (f'command_roots = "{"a" * 64}"\n', 0o640),
    ],
)
def test_a_refusal_by_the_configuration_is_marked(monkeypatch, route, text, mode):
    host = GuardedHost(monkeypatch)
    host.machine.files[CONFIG] = File(text, mode)
    section = host.section(route, units={"sysctl": {"text": "a"}})
    for result in (host.unit(route, "sysctl", {"text": "a"}), *section.get("units", [section])):
        assert result["reason"] == "Refused"
        assert result["refused_by_config"] is True


@pytest.mark.parametrize("route", ["module", "helper"])
@pytest.mark.parametrize("text", ["no", "unfit"])
def test_a_refusal_of_the_settings_is_not(monkeypatch, route, text):
    result = GuardedHost(monkeypatch).unit(route, "sysctl", {"text": text})
    assert result["reason"] == "Refused"
    assert "refused_by_config" not in result
