# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _launch_hosts."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _launch_hosts
short_description: List the hosts for which a launch has a NodeSpec
version_added: 1.3.0
description:
  - Private to this collection's playbooks, which call it in a play's C(hosts).
  - Returns the names in C(bcd_node_specs_base64) that are hosts of the inventory, so that none acts as a pattern.
  - With C(among), returns those that match this pattern, and fails for an unknown name. A run without that variable
    gets the pattern itself.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Converge the hosts of the launch
  hosts: "{{ query('bettercompute.bcd._launch_hosts') }}"
"""

RETURN = r"""
_raw:
  description: A pattern for each host, or one that matches no host.
  type: list
  elements: str
"""

from typing import Any

from ansible import context
from ansible.errors import AnsibleLookupError
from ansible.plugins.loader import lookup_loader
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.ansible_internals.import_conditions import excludes_all_hosts
from ..plugin_utils.node_spec.launch import SPECS, read_launch
from ..plugin_utils.play_hosts import NO_HOSTS, play_patterns
from ..plugin_utils.variables import InvalidVariable


class LookupModule(LookupBase):
    """Select the hosts of a launch."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[str]:
        """Return the hosts in the inventory's order, or raise."""
        if context.CLIARGS.get("syntax"):
            return NO_HOSTS
        among = kwargs.get("among", [])
        patterns = list(among) if isinstance(among, list) else [among]
        if "among" in kwargs and SPECS not in variables:
            return patterns
        if excludes_all_hosts(patterns or "all"):  # so it needs no valid launch
            return NO_HOSTS
        try:
            launch = read_launch(variables)
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        hosts = variables["groups"]["all"]
        if "among" in kwargs:
            if unknown := sorted(launch.keys() - set(hosts)):
                raise AnsibleLookupError(f"The inventory has no host {unknown[0]!a}. Use its inventory name.")
            hosts = lookup_loader.get("ansible.builtin.inventory_hostnames", self._loader).run(patterns, variables)
        return play_patterns(name for name in hosts if name in launch)
