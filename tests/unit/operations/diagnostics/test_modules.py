# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Status and doctor on the machine that runs this test, with and without root, and as modules."""

from __future__ import annotations

import json
import os
import pwd
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import (
    ACCOUNT_CHECK,
    CHECKS,
    doctor_result,
    failure_message,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result

pytestmark = pytest.mark.real_machine

CHECKOUT = Path(__file__).resolve().parents[4]
GROUP = {"signed_spec": {"body": ""}, "max_disruption": "none", "_ansible_check_mode": True}


@pytest.fixture(params=["as this account", "without root"])
def account(request: pytest.FixtureRequest) -> Iterator[str]:
    """The account that runs the probe. Its imports are loaded beforehand."""
    doctor_result()
    status_result()
    root = os.geteuid() == 0
    if root and request.param == "without root":
        os.seteuid(pwd.getpwnam("nobody").pw_uid)
    try:
        yield request.param
    finally:
        if root:
            os.seteuid(0)


def test_the_doctor_hits_no_internal_error(account: str) -> None:
    result = doctor_result()
    assert {one["check"] for one in result["findings"]} <= {*CHECKS, ACCOUNT_CHECK}, account
    assert not [one for one in result["findings"] if "a bug in bettercompute.bcd" in one["message"]]
    assert failure_message(result, "never") == ""


def test_the_status_describes_this_machine(account: str) -> None:
    result = status_result()
    assert result["hostname"] == os.uname().nodename, account
    assert result["root"] == (os.geteuid() == 0), account
    assert result["report"][0].startswith(f"{result['hostname']}: {result['state']}")


def ran(module: str, **options: Any) -> dict[str, Any]:
    done = subprocess.run(
        [sys.executable, "-m", f"ansible_collections.bettercompute.bcd.plugins.modules.{module}"],
        input=json.dumps({"ANSIBLE_MODULE_ARGS": {**GROUP, **options}}),
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
        env={**os.environ, "PYTHONPATH": str(CHECKOUT / ".build")},
    )
    assert done.returncode == 0, done.stdout + done.stderr
    result: dict[str, Any] = json.loads(done.stdout)
    return result


@pytest.mark.slow
@pytest.mark.needs_ansible
def test_the_modules_accept_action_group_options_and_change_nothing() -> None:
    doctor = ran("host_doctor", fail_on="never")
    assert doctor["changed"] is False
    assert {"state", "findings", "report"} <= set(doctor)
    status = ran("host_status")
    assert status["changed"] is False
    assert {"state", "units", "gpus", "trust", "report"} <= set(status)


@pytest.mark.needs_ansible  # what runs on the controller
def test_the_pass_report_recognizes_a_status() -> None:
    """It has units with states, as a whole host's result has."""
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport

    unit = {"unit": "cpu", "state": "progressing", "conditions": [], "steps": [], "notes": []}
    wait = {"reason": "RebootRequired", "message": "cpu: reboot the node"}
    section = {"state": "PROGRESSING", "message": "cpu: reboot the node", "observed_generation": 1, "conditions": []}
    table = PassReport()
    assert table.add("gpu-01", {"changed": False, "units": [{**unit, "pending": [wait]}], "section": section})
    assert [line.split() for line in table.lines()[:2]] == [
        ["host", "state", "changed", "waits", "for", "failed"],
        ["gpu-01", "progressing", "(reboot)", "-", "RebootRequired:", "cpu", "-"],
    ]
