# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The _capped_hosts filter."""

from __future__ import annotations

from typing import Any

DOCUMENTATION = r"""
name: _capped_hosts
short_description: List the sick hosts that their pool's cap leaves in service
version_added: 1.1.0
author: bettercompute (@bettercompute)
description:
  - Private to the playbook C(health).
positional: variables, targets
options:
  _input:
    description: The hosts that were checked.
    type: list
    elements: str
    required: true
  variables:
    description: The variable C(hostvars).
    type: dict
    required: true
  targets:
    description: The hosts of the playbook's pattern.
    type: list
    elements: str
    required: true
"""

EXAMPLES = r"""
- name: Show the hosts
  ansible.builtin.debug:
    msg: "{{ ansible_play_hosts | bettercompute.bcd._capped_hosts(hostvars, groups.all) }}"
"""

RETURN = r"""
_value:
  description: The hosts that must not cordon themselves.
  type: list
  elements: str
"""


def capped_hosts(checked: Any, variables: Any, targets: Any) -> list[str]:
    """Return the hosts that must not cordon themselves."""
    from ..plugin_utils.fleet import cordons

    return cordons.capped_hosts(checked, variables, targets)


class FilterModule:
    """The filter of this file."""

    def filters(self) -> dict[str, Any]:
        """Return the filter by name."""
        return {"_capped_hosts": capped_hosts}
