# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter hosts_that_hold."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

DOCUMENTATION = r"""
name: hosts_that_hold
short_description: Select the hosts that have device assignments
version_added: 0.1.0
description:
  - Selects the hosts on which the C(bcd_devices) role has work to do, based on C(bcd_devices_assignments),
    C(bcd_devices_signed_spec) and C(bcd_converge_signed_spec). No other variable is evaluated.
  - A host is also selected if one of the first two variables cannot be templated, so that the role reports the error.
    An error in C(bcd_converge_signed_spec) is ignored.
positional: variables
options:
  _input:
    description: The host names.
    type: list
    elements: str
    required: true
  variables:
    description: The variables of all hosts, usually C(hostvars).
    type: dict
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the hosts that have assignments
  ansible.builtin.debug:
    msg: "{{ ansible_play_hosts | bettercompute.bcd.hosts_that_hold(hostvars) }}"
  run_once: true
"""

RETURN = r"""
_value:
  description: The names of the selected hosts.
  type: list
  elements: str
"""


def hosts_that_hold(hosts: Iterable[str], variables: Any) -> list[str]:
    """Return the hosts on which the role bcd_devices has work to do."""
    from ..plugin_utils.legacy.holds import hosts_with_holds

    return hosts_with_holds(hosts, variables)


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"hosts_that_hold": hosts_that_hold}
