# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _needs_helper."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _needs_helper
short_description: Decide whether a host gets the helper (private)
version_added: 2.0.0
description:
  - Only the playbook C(enroll) may use this lookup. It can change in any release.
options:
  config:
    description: The result of M(bettercompute.bcd.host_config).
    type: dict
    required: true
  socket:
    description: The result of M(ansible.builtin.stat) for the helper's socket unit, even if it was skipped.
    type: dict
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Set up the helper
  ansible.builtin.include_role:
    name: bettercompute.bcd.bcd_helper
  when: lookup('bettercompute.bcd._needs_helper', config=bcd_config_status, socket=bcd_enroll_socket)
"""

RETURN = r"""
_raw:
  description: Whether to set up the helper.
  type: list
  elements: bool
"""

from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.roles.enrollment import needs_helper
from ..plugin_utils.variables import InvalidVariable, Variables


class LookupModule(LookupBase):
    """Decide from the host's variables."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[bool]:
        """Return the decision."""
        pins = kwargs["config"].get("pins") or {}  # a non-root account in check mode cannot read them
        is_installed = bool(kwargs["socket"].get("stat", {}).get("exists"))
        try:
            return [needs_helper(Variables(variables, self._templar), pins, is_installed=is_installed)]
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
