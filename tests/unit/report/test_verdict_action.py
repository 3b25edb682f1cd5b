# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which hosts the playbooks plan and status fail, and with which message."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from ansible.errors import AnsibleActionFail
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar

from ansible_collections.bettercompute.bcd.plugins.action._report import ActionModule
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.templates import as_template

CONVERGED = {"section": {"state": "Converged"}, "units": []}
REFUSED = {"section": {"state": "Failed", "message": "sysctl is named twice."}, "units": []}
UNREACHABLE = {"unreachable": True, "msg": "No route to host."}
BROKEN = {"failed": True, "msg": "Permission denied."}
SKIPPED = {"skipped": True}


def judge(source, **given):
    variables = {"inventory_hostname": "gpu-01", "bcd_discovery": {}, "bcd_plan": CONVERGED, **given}
    task = Mock(args={"step": "judge", "source": source}, async_val=0, no_log=False)
    return ActionModule(task, Mock(), Mock(), Mock(), Templar(DataLoader(), variables)).run(None, variables)


@pytest.mark.parametrize(
    "variables",
    [
        {},
        {"bcd_discovery": BROKEN},
        {"bcd_plan": SKIPPED, "bcd_devices_plan": SKIPPED},
        {"bcd_plan": REFUSED, "bcd_converge_fail_on": "never"},
    ],
)
def test_a_planned_host_passes(variables):
    assert judge("plan", **variables) == {"changed": False}


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"bcd_discovery": UNREACHABLE, "bcd_plan": SKIPPED}, "No route to host"),
        ({"bcd_plan": UNREACHABLE, "bcd_converge_fail_on": "never"}, "No route to host"),
        ({"bcd_devices_plan": UNREACHABLE}, "No route to host"),
        ({"bcd_plan": BROKEN, "bcd_devices_plan": BROKEN}, "Permission denied"),
        ({"bcd_plan": REFUSED, "bcd_devices_fail_on": "never"}, "named twice"),
    ],
)
def test_a_failed_plan_gives_its_reason_once(variables, message):
    result = judge("plan", **variables)
    assert result["failed"]
    assert result["msg"].count(message) == 1


@pytest.mark.parametrize("name", ["bcd_converge_fail_on", "bcd_devices_fail_on"])
@pytest.mark.parametrize("value", ["nevr", None, as_template("{{ missing }}")])
def test_an_invalid_threshold_is_named(name, value):
    with pytest.raises(AnsibleActionFail, match=name):
        judge("plan", bcd_devices_plan=BROKEN, **{name: value})


def test_a_status_fails_only_if_it_is_missing():
    shown = judge("status", bcd_status={"kept": "one unit", "state": "failed", "report": ["sysctl: failed"]})
    assert "failed" not in shown
    assert shown["msg"] == ["sysctl: failed"]
    assert judge("status", bcd_status=BROKEN)["failed"]
