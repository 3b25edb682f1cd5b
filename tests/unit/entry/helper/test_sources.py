# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper adds a package source only if root allows it or a signer names it."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from tests.pki import ControlPlane
from tests.unit.fakes.package_sources import FINGERPRINT, OTHER_FINGERPRINT
from tests.unit.units.nvidia_driver.test_source import MIRROR, SETTINGS, SOURCE, URL, StockHost, apt_files

from .helped import CONFIG, SECTION, UNIT, ask, stand_in

DRIVER = "nvidia-driver"
REQUESTS = {
    "unit": {**UNIT, "unit": DRIVER, "settings": SETTINGS},
    "section": {**SECTION, "units": {DRIVER: SETTINGS}},
    "respelled": {**SECTION, "units": {"nvidiadriver": {"branch": 580, "Repository": json.dumps(MIRROR)}}},
    "wire": {**SECTION, "wire_units": [{"unit": DRIVER, "settings": json.dumps(SETTINGS)}]},
    "unselected": {**SECTION, "units": {DRIVER: SETTINGS, "sysctl": {}}, "only": ["sysctl"]},
}


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, StockHost())


def allow(host, *entries):
    host.put(CONFIG, f"[packages]\nallowed_sources = {json.dumps(entries)}\n")


@pytest.mark.parametrize("name", REQUESTS)
def test_neither_the_helper_nor_the_agent_adds_a_refused_source(host, name):
    allow(host, "vendor", f"{URL}#{OTHER_FINGERPRINT}", f"{URL}/other#{FINGERPRINT}", f"vendor#{FINGERPRINT}")
    assert f"has {URL}#{FINGERPRINT}. Add it there as root" in json.dumps(ask(REQUESTS[name]))
    agent.reapply(host, StateFiles(host), lambda _line: None)
    assert not apt_files(host)
    assert ("GET", MIRROR["key"]) not in host.asked


@pytest.mark.slow
@pytest.mark.parametrize("name", ["unit", "section"])
def test_an_allowed_source_is_added_and_the_agent_restores_it(host, name):
    allow(host, f"{URL}/#{FINGERPRINT.lower()}")
    assert "msg" not in ask(REQUESTS[name])
    text = host.files.pop(SOURCE).text
    host.repo.clear()
    agent.reapply(host, StateFiles(host), lambda _line: None)
    assert host.text(SOURCE) == text


@pytest.mark.parametrize("unit", [DRIVER, "container-toolkit", "k8s-join"])
def test_the_vendor_needs_an_entry_too(host, unit):
    required = {DRIVER: {"branch": "580"}, "k8s-join": {"apiServer": "https://k8s.example", "caCertSha256": "a" * 64}}
    result = ask(UNIT, unit=unit, settings={**required.get(unit, {}), "repository": "vendor"})
    assert result["reason"] == "Refused"
    assert "allowed_sources" in result["msg"]
    assert host.calls == []


def test_a_signed_spec_needs_no_entry_but_must_be_trusted(host):
    plane = ControlPlane()
    spec = plane.desired_state(host={DRIVER: SETTINGS})
    assert ask(REQUESTS["unit"], signed_spec=spec)["reason"] == "Refused"
    assert host.calls == []
    host.put(CONFIG, plane.config())
    assert ask(REQUESTS["unit"], signed_spec=spec)["state"] == "converged"
    assert URL in host.text(SOURCE)
