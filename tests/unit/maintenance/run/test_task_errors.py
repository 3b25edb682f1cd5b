# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cause of a failed task of the user's."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.filter._task_error import task_error
from tests.unit.formats.failed_build import APT, LOG

DPKG = "E: Sub-process /usr/bin/dpkg returned an error code (1)"
COMMAND = {"msg": "non-zero return code", "rc": 100, "stdout": "Unpacking ...\n" * 900 + APT, "stderr": DPKG}


@pytest.mark.parametrize(
    "result",
    [
        COMMAND,
        {**COMMAND, "msg": f"'apt-get dist-upgrade' failed: {DPKG}"},
        {"msg": f"{COMMAND['stdout']}{DPKG}"},
        {"msg": "One or more items failed", "results": [{"rc": 0}, {**COMMAND, "failed": True}]},
    ],
)
def test_a_failed_build_names_its_log_in_a_short_text(result):
    text = task_error(result)
    assert LOG in text
    assert text.count(DPKG) == 1
    assert len(text) < 1000
    assert "\n    " in text


@pytest.mark.parametrize(
    ("result", "text"),
    [
        ({}, "A task failed."),
        ({"msg": "The balancer refused"}, "The balancer refused"),
        ({"msg": "No package", "results": ["Installed: a"]}, "No package"),
        ({"msg": "non-zero return code", "rc": 1}, "exit status 1: no output."),
        ({"msg": "", "rc": 0, "stdout": "2 held back"}, "2 held back"),
        ({"stderr": "{{ 6 * 7 }}"}, "{ { 6 * 7 }}"),
        ({"results": [{"failed": True, "msg": "hunter2", "_ansible_no_log": True}]}, "A task with no_log failed."),
    ],
)
def test_other_results(result, text):
    assert task_error(result) == text


def test_the_secrets_in_a_repository_s_address_are_left_out():
    login = "ana:hunter2@"
    text = task_error({"stderr": f"E: Failed to fetch https://{login}mirror.example/hunter3/InRelease 401"})
    assert "mirror.example" in text
    assert "hunter" not in text
