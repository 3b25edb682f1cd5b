# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter rollout_report."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

DOCUMENTATION = r"""
name: rollout_report
short_description: Describe the progress or the result of a rollout
version_added: 1.0.0
description:
  - Combines the outcomes of the hosts into statistics and messages.
  - Deprecated, because the C(bettercompute.bcd.rollout) playbook no longer uses it. It stays for existing playbooks.
positional: variables
options:
  _input:
    description: The plan from P(bettercompute.bcd.rollout_plan#filter).
    type: dict
    required: true
  variables:
    description: The variables of all hosts, usually C(hostvars).
    type: dict
    required: true
  planned:
    description: Whether this was a dry run, in which no wave was started.
    type: bool
    default: false
  batch:
    description: The hosts of a wave that is about to start, for a report of the progress.
    type: list
    elements: str
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the result
  ansible.builtin.debug:
    msg: "{{ (plan | bettercompute.bcd.rollout_report(hostvars)).lines }}"
"""

RETURN = r"""
_value:
  description: The report. With O(batch), it has only C(lines).
  type: dict
  contains:
    lines:
      description: The report as human-readable lines.
      type: list
    stats:
      description: The run's statistics.
      type: dict
    failed:
      description: The message of each failed host.
      type: dict
"""


def rollout_report(
    plan: Mapping[str, Any], variables: Mapping[str, Any], planned: bool = False, batch: Iterable[str] = ()
) -> dict[str, Any]:
    """Return the progress before a wave, or the result of the whole rollout."""
    from ..plugin_utils.legacy.changes import describe_progress, describe_rollout
    from ..plugin_utils.templates import defuse_templates

    wave = list(batch)
    report: dict[str, Any] = defuse_templates(
        {"lines": [describe_progress(plan, variables, wave)]} if wave else describe_rollout(plan, variables, planned)
    )
    return report


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"rollout_report": rollout_report}
