# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deciding from files alone whether a unit is enabled."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.probe import (
    enablement_of,
)
from tests.unit.fakes.fake_host import FakeHost

NAME = "nvidia-fabricmanager.service"
ETC, USR, RUN = "/etc/systemd/system", "/usr/lib/systemd/system", "/run/systemd/system"
LINK = f"{ETC}/multi-user.target.wants/{NAME}"
UNIT = "[Service]\n[Install]\nWantedBy=multi-user.target\n"


def plain() -> FakeHost:
    return FakeHost({f"{USR}/{NAME}": UNIT}, links={LINK: f"{USR}/{NAME}"})


def said(host: FakeHost, word: str) -> str:
    host.programs["systemctl"] = lambda _host, _argv: Answer(0 if word == "enabled" else 1, f"{word}\n")
    return enablement_of(host, NAME)


def test_the_usual_link_needs_no_query() -> None:
    host = plain()
    assert said(host, "not asked") == "enabled"
    assert host.asked == []


@pytest.mark.parametrize(("name", "target"), [("x.socket", "sockets.target"), ("x.timer", "timers.target")])
def test_sockets_and_timers_use_their_own_targets(name: str, target: str) -> None:
    host = FakeHost({f"{ETC}/{name}": UNIT}, links={f"{ETC}/{target}.wants/{name}": f"{ETC}/{name}"})
    assert enablement_of(host, name) == "enabled"
    assert host.asked == []


# What systemctl(1) tells of each, in its table of is-enabled: masked, masked-runtime, alias, transient, generated ...
@pytest.mark.parametrize(
    ("files", "links"),
    [
        ({}, {f"{ETC}/{NAME}": "/dev/null"}),
        ({}, {f"{RUN}/{NAME}": "/dev/null"}),
        ({f"{ETC}/{NAME}": ""}, {}),
        ({f"{USR}/{NAME}": ""}, {}),
        ({}, {f"{USR}/{NAME}": f"{USR}/other.service"}),
        ({f"{RUN}/{NAME}": UNIT}, {}),
        ({f"/run/systemd/transient/{NAME}": UNIT}, {}),
        ({f"/run/systemd/generator/{NAME}": UNIT}, {}),
        ({f"/etc/systemd/system.control/{NAME}": UNIT}, {}),
    ],
)
def test_inconclusive_files_need_a_query(files: dict[str, str], links: dict[str, str]) -> None:
    host = plain()
    for path, text in files.items():
        host.put(path, text)
    for path in links:
        host.files.pop(path, None)
    host.links.update(links)
    assert said(host, "what it says") == "what it says"
    assert host.asked == [("systemctl", "is-enabled", NAME)]


def test_a_missing_link_needs_a_query() -> None:
    host = plain()
    del host.links[LINK]
    assert said(host, "disabled") == "disabled"
