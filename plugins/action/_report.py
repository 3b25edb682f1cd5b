# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action that reports the results of the playbooks plan and status."""

from __future__ import annotations

import os
from collections.abc import Mapping
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils.operations.diagnostics.owners import is_sick
from ..module_utils.operations.diagnostics.text import format_fleet_gpus
from ..plugin_utils.play_hosts import included_hosts
from ..plugin_utils.report.document import PLACE_KEYS, PLAN, STATUS, fleet_document, places, reboot_reasons, removals_of
from ..plugin_utils.report.driver_branches import mixed_branch_lines
from ..plugin_utils.report.files import ReportWriteError, write_report
from ..plugin_utils.report.messages import host_lines
from ..plugin_utils.report.patching_text import patching_lines
from ..plugin_utils.templates import is_plain
from ..plugin_utils.terminal.pass_table import PassReport
from ..plugin_utils.terminal.verdicts import judge_plan, judge_status
from ..plugin_utils.terminal.waits import has_callback
from ..plugin_utils.variables import Variables

OPTIONS: dict[str, dict[str, Any]] = {
    "step": {"type": "str", "choices": ["judge", "write"], "required": True},
    "source": {"type": "str", "choices": [PLAN, STATUS], "required": True},
    "path": {"type": "str", "default": ""},
    "keep": {"type": "int", "default": 30},
}
# The variables with each host's units, holds and facts
REGISTERED = {PLAN: ("bcd_plan", "bcd_devices_plan", "bcd_discovery"), STATUS: ("bcd_status", None, None)}


class ActionModule(ActionBase):
    """Judge a host, or write the report of all. This needs no connection, so unreachable hosts are included."""

    TRANSFERS_FILES = False
    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        _unused, params = self.validate_argument_spec(argument_spec=OPTIONS)
        variables = task_vars or {}
        if params["step"] == "write":
            return self._write(params, variables)
        host = Variables(variables, self._templar, self._task)
        return judge_status(self._task, host) if params["source"] == STATUS else judge_plan(host)

    def _write(self, params: Mapping[str, Any], variables: Mapping[str, Any]) -> dict[str, Any]:
        if params["keep"] < 0:
            raise AnsibleActionFail(f"Invalid keep {params['keep']}: use the number of runs to keep, or 0 for none.")
        registered = REGISTERED[params["source"]]
        names = [*filter(None, registered), *(f"bcd_{key}" for key in PLACE_KEYS)]
        hosts = {host: _variables_of(host, variables["hostvars"], names) for host in included_hosts(variables)}
        results, devices, facts = (_registered(hosts, name) for name in registered)
        document = fleet_document(results, devices, facts, places(hosts.keys(), hosts), params["source"])
        page = None
        if params["path"]:
            folder = Path(os.path.realpath(os.path.expanduser(params["path"])))
            try:
                page = str(write_report(folder, document, datetime.now(timezone.utc), params["keep"]))
            except ReportWriteError as error:
                raise AnsibleActionFail(str(error)) from None  # Ansible would repeat the cause
        stats = {"bcd_fleet_summary": document["summary"], "bcd_report": page}
        if params["source"] == STATUS:  # host_plan sets this statistic itself
            stats["bcd_converge_reboot_required"] = reboot_reasons(document)
        lines = host_lines(document["hosts"])
        removals = [f"{name}: {line}" for name, host in document["hosts"].items() for line in removals_of(host)]
        if has_callback():  # it prints everything but the GPUs' health, and has no table for a status
            notable = {name: host for name, host in document["hosts"].items() if is_sick(host) or "rollout" in host}
            text = host_lines(notable)
        elif params["source"] == PLAN:
            text = [*lines, *_describe_plans(results, devices, bool(self._task.become))]
        else:
            text = [*lines, *removals]
        if params["source"] == STATUS:
            text = [*text, *mixed_branch_lines(document["hosts"])]
        return {
            "changed": False,
            "page": page,
            "text": [*text, *patching_lines(document)],
            "gpus": format_fleet_gpus(document["hosts"]),
            "ansible_stats": {"data": stats, "per_host": False, "aggregate": True},
        }


def _variables_of(host: str, hostvars: Any, names: list[str]) -> Any:
    """Return a mapping with these variables of a host. Rendering a large result is slow, and few have a template."""
    unrendered = hostvars.raw_get(host)
    wanted = {name: unrendered[name] for name in names if name in unrendered}
    if is_plain(wanted):
        return wanted
    return hostvars[host]


def _registered(hosts: Mapping[str, Mapping[str, Any]], name: str | None) -> dict[str, Any]:
    """Return a variable by host, with {} for a host that lacks it."""
    found: dict[str, Any] = {host: {} for host in hosts}
    for host, variables in hosts.items():
        if name and name in variables:
            found[host] = variables[name]
    return found


def _describe_plans(results: Mapping[str, Any], devices: Mapping[str, Any], becomes: bool) -> list[str]:
    report = PassReport()
    for host, result in (*results.items(), *devices.items()):
        if isinstance(result, Mapping):
            report.add(host, result, planned=True)
    return [*report.details(), *report.remedies(becomes)]
