# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter rollout_plan."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: rollout_plan
short_description: Plan the waves of a rollout
version_added: 1.0.0
description:
  - Plans a canary and then doubling waves in each pool, from the variables that the playbook's first play sets.
  - Deprecated, because the C(bettercompute.bcd.rollout) playbook no longer uses it. It stays for existing playbooks.
positional: variables
options:
  _input:
    description: The hosts that may be changed.
    type: list
    required: true
    elements: str
  variables:
    description: The variables of all hosts, usually C(hostvars).
    type: dict
    required: true
  elsewhere:
    description: The results of a loop that probed the other members of the pools.
    type: list
    elements: dict
  lost:
    description: Hosts in the run that failed or became unreachable in an earlier play.
    type: list
    elements: str
    default: []
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the waves
  ansible.builtin.debug:
    msg: "{{ (ansible_play_hosts_all | bettercompute.bcd.rollout_plan(hostvars)).waves }}"
"""

RETURN = r"""
_value:
  description:
    - The plan, as from P(bettercompute.bcd.reboot_plan#filter). Its actions are V(change), V(release) and V(roll back),
      and C(problems) lists the prechecks that failed.
  type: dict
"""


def rollout_plan(
    hosts: Iterable[str],
    variables: Mapping[str, Any],
    elsewhere: Iterable[Mapping[str, Any]] | None = None,
    lost: Iterable[str] = (),
) -> dict[str, Any]:
    """Return the plan of a rollout."""
    from ..plugin_utils.legacy.changes import plan_rollout
    from ..plugin_utils.templates import defuse_templates

    probes = {str(probe["item"]): probe for probe in elsewhere or ()}
    try:
        plan: dict[str, Any] = defuse_templates(plan_rollout(list(map(str, hosts)), variables, probes, set(lost)))
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from error
    return plan


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"rollout_plan": rollout_plan}
