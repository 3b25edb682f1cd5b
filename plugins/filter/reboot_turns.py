# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter reboot_turns."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

DOCUMENTATION = r"""
name: reboot_turns
short_description: Decide the action for each host in a reboot wave
version_added: 0.1.0
description:
  - Recalculates each pool's disruption budget from the C(bcd_reboot_outcome) variables of the earlier waves.
  - Deprecated, because the C(bettercompute.bcd.reboot) playbook no longer uses it. It stays for existing playbooks.
  - After a host fails, no more hosts in its pool are rebooted.
positional: variables, batch
options:
  _input:
    description: The plan from P(bettercompute.bcd.reboot_plan#filter).
    type: dict
    required: true
  variables:
    description: The variables of all hosts, usually C(hostvars).
    type: dict
    required: true
  batch:
    description: The hosts in the wave.
    type: list
    elements: str
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Decide the actions for this wave
  ansible.builtin.set_fact:
    turns: "{{ plan | bettercompute.bcd.reboot_turns(hostvars, ansible_play_batch) }}"
  run_once: true
"""

RETURN = r"""
_value:
  description:
    - For each host, the action in C(turn), which is V(reboot), V(prove), V(release) or empty, and the C(reason) if the
      host is skipped.
  type: dict
"""


def reboot_turns(
    plan: Mapping[str, Any], variables: Mapping[str, Any], batch: Iterable[str]
) -> dict[str, dict[str, str]]:
    """Return each host's action in the wave that contains the batch, or {} if no wave does."""
    from ..plugin_utils.legacy.replay import outcomes, wave_turns
    from ..plugin_utils.templates import defuse_templates

    members = set(batch)
    at = next((at for at, wave in enumerate(plan["waves"]) if members & set(wave)), None)
    if at is None:
        return {}
    before = [host for wave in plan["waves"][:at] for host in wave]
    by_host = wave_turns(plan, outcomes(before, variables), at)
    return {host: defuse_templates(turn._asdict()) for host, turn in by_host.items()}


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"reboot_turns": reboot_turns}
