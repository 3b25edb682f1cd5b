# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What AWX 24.6.1 hands to ansible-runner for a launch. Each function names the source that it follows."""

from __future__ import annotations

import base64
import json
from typing import Any


def extra_variables(template: dict[str, Any], answers: dict[str, Any], workflow: dict[str, Any] | None = None) -> dict:
    """Return the extra variables of a job of a template, launched directly or as a node of `workflow`.

    awx/main/models/mixins.py, _update_unified_job_kwargs: answers override defaults, which override the template's
    variables. workflow.py, get_job_kwargs: a node gets the workflow's variables as its answers. The form sends the
    defaults, and leaves out empty fields (awx/ui/src/util/prompt/getSurveyValues.js), so it adds nothing to this.
    """
    questions = {each["variable"]: each for each in template["survey"]["spec"]}
    if workflow:
        answers = extra_variables(workflow, answers)
    else:
        assert [name for name, each in questions.items() if each["required"] and name not in answers] == []
        for name, answer in answers.items():  # AWX ignores another variable, and refuses another choice
            assert answer in questions[name].get("choices", answer).splitlines()
    defaults = {name: each["default"] for name, each in questions.items() if each.get("default") is not None}
    return {**json.loads(template["extra_vars"] or "{}"), **defaults, **answers}


def job_inventory(exported: dict[str, Any], number: int = 1, slices: int = 1) -> dict[str, Any]:
    """Return a job's inventory: all groups, and every nth host (awx/main/models/inventory.py, get_script_data)."""
    groups = {name: group for name, group in exported.items() if name != "_meta"}
    hosts = sorted({host for group in groups.values() for host in group.get("hosts", ())})[number - 1 :: slices]
    return {
        **{name: {**it, "hosts": [one for one in it.get("hosts", ()) if one in hosts]} for name, it in groups.items()},
        "_meta": {"hostvars": {host: exported["_meta"]["hostvars"].get(host, {}) for host in hosts}},
    }


def encode_specs(specs: dict[str, Any]) -> str:
    """Return a control plane's answer to the survey of the template for NodeSpecs."""
    return base64.b64encode(json.dumps({host: json.dumps(spec) for host, spec in specs.items()}).encode()).decode()


def synced_inventory(stored: dict[str, Any], exported: dict[str, Any]) -> dict[str, Any]:
    """Return an inventory after a sync with overwrite and overwrite_vars (commands/inventory_import.py).

    The sync replaces the variables of groups and hosts, but only adds to the inventory's own (_update_inventory).
    """
    variables = {**stored["all"].get("vars", {}), **exported["all"].get("vars", {})}
    return {**exported, "all": {**exported["all"], "vars": variables}}


def passed_artifacts(slices: list[dict[str, Any]]) -> dict[str, Any]:
    """Return what the next node gets from a job's slices, in the order in which they ended.

    awx/main/models/workflow.py, get_effective_artifacts: a later slice replaces each artifact as a whole.
    """
    return {name: value for artifacts in slices for name, value in artifacts.items()}
