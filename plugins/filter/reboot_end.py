# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter reboot_end."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

DOCUMENTATION = r"""
name: reboot_end
short_description: Summarize the outcome of a rolling reboot
version_added: 0.1.0
description:
  - Combines the C(bcd_reboot_outcome) variables of all hosts into statistics and messages.
  - Deprecated, because the C(bettercompute.bcd.reboot) playbook no longer uses it. It stays for existing playbooks.
positional: variables
options:
  _input:
    description: The plan from P(bettercompute.bcd.reboot_plan#filter).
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
  limit:
    description: The value of C(--limit), which is used in the advice on how to exclude a host.
    type: str
    default: ""
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the skipped hosts
  ansible.builtin.debug:
    msg: "{{ (plan | bettercompute.bcd.reboot_end(hostvars)).stats.left_out }}"
  run_once: true
"""

RETURN = r"""
_value:
  description: The summary.
  type: dict
  contains:
    stats:
      description:
        - The C(rebooted) and verified (C(proved)) hosts, the reasons by host in C(left_out) and C(failed), and the
          C(waves).
      type: dict
    failed:
      description: The error message and next step for each failed host.
      type: dict
    lines:
      description: The summary as human-readable lines.
      type: list
      elements: str
"""


def reboot_end(
    plan: Mapping[str, Any], variables: Mapping[str, Any], planned: bool = False, limit: str = ""
) -> dict[str, Any]:
    """Return the statistics and messages of a finished rolling reboot."""
    from ..plugin_utils.legacy.messages import describe_result
    from ..plugin_utils.legacy.replay import outcomes, rollout_result
    from ..plugin_utils.templates import defuse_templates

    by_host = outcomes(plan["queue"], variables)
    shown = {**plan, "waves": [], "turns": {}} if planned else plan
    result: dict[str, Any] = defuse_templates(describe_result(plan, rollout_result(shown, by_host), limit))
    return result


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"reboot_end": reboot_end}
