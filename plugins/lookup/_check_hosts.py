# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _check_hosts."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _check_hosts
short_description: Fail a play that would silently leave out hosts
version_added: 1.1.0
description:
  - Private to this collection's playbooks, which call it once, in a play's C(hosts).
  - Fails if a FleetConfig among the inventory sources was not read, or if the extra variable C(bcd_hosts) names a
    group or host that does not exist. Warns of variables that AWX kept after they were deleted from the project.
  - With C(named=true), also fails unless C(bcd_hosts) or C(--limit) names the hosts.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Converge the hosts
  hosts: "{{ bcd_hosts | default('all') if lookup('bettercompute.bcd._check_hosts') }}"
"""

RETURN = r"""
_raw:
  description: Always V(true).
  type: list
  elements: bool
"""

from typing import Any

from ansible import context
from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase
from ansible.utils.display import Display
from ansible.utils.vars import load_extra_vars

from ..plugin_utils.fleet.launch import (
    PATTERN,
    awx_variables,
    pattern_error,
    stale_variables_warning,
    unread_fleet_error,
)
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables

NOT_NAMED = f"This playbook needs its hosts named. Add --limit HOST or -e {PATTERN}=PATTERN, which may be all."


class LookupModule(LookupBase):
    """Check the inventory and the host pattern of a play."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[bool]:
        """Return true, or raise."""
        try:
            pattern = Variables(variables, self._templar).get(PATTERN)
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        is_named = pattern is not UNSET or variables.get("ansible_limit")
        if kwargs.get("named") and not is_named and not context.CLIARGS.get("syntax"):
            raise AnsibleLookupError(NOT_NAMED)
        shared = awx_variables(variables)
        problem = unread_fleet_error(variables)
        # A site's playbook may import ours for a group that some of its inventories lack, as is usual in Ansible.
        if not problem and PATTERN in load_extra_vars(self._loader):
            problem = pattern_error(pattern, variables, shared)
        if problem:
            raise AnsibleLookupError(problem)
        if warning := stale_variables_warning(shared):
            Display().warning(warning)
        return [True]
