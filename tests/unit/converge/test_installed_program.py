# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`status` and `doctor` name enroll for an installed program of another major release."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.install import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from tests.unit.entry.helper import helped
from tests.unit.fakes.fake_host import FakeHost

LAUNCHER = "/usr/local/sbin/bcd"
ENROLL = "bettercompute.bcd.enroll"
OF_1_7 = """#!/usr/bin/python3 -IB
# Made by bcd install: local edits are replaced.
import sys

sys.path.insert(0, "/usr/lib/bcd/1.7.0")
"""


@pytest.mark.parametrize(
    ("launcher", "is_reported"),
    [
        pytest.param(OF_1_7, True, id="1.7.0"),
        pytest.param(OF_1_7.replace("import sys", "# protocol: 99\nimport sys"), True, id="a later major release"),
        pytest.param(render("/usr/bin/python3", VERSION, ""), False, id="this release"),
        pytest.param("#!/bin/sh\necho punched cards\n", False, id="another program"),
    ],
)
def test_only_a_program_of_another_major_release_is_reported(monkeypatch, launcher, is_reported):
    digests = {f"/usr/lib/bcd/{version}/program.sha256": "0\n" for version in ("1.7.0", VERSION)}
    helped.stand_in(monkeypatch, FakeHost({LAUNCHER: launcher, **digests}))

    findings = [finding["message"] for finding in doctor_result()["findings"] if finding["check"] == "program"]

    assert (ENROLL in " ".join(findings)) is is_reported
    assert (ENROLL in " ".join(status_result()["report"])) is is_reported
