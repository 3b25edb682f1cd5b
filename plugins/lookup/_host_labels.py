# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _host_labels."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _host_labels
short_description: Add a host's discovered labels to its typed labels
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - The P(bettercompute.bcd.fleet#inventory) inventory defines C(bcd_fleet_labels) with this lookup.
options:
  _terms:
    description: The typed labels, as one mapping.
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show a host's labels
  ansible.builtin.debug:
    msg: "{{ lookup('bettercompute.bcd._host_labels', {'rack': 'r1'}) }}"
"""

RETURN = r"""
_raw:
  description: One mapping of labels.
  type: list
  elements: raw
"""

from collections.abc import Mapping
from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.fleet.discovery import with_discovered
from ..plugin_utils.variables import InvalidVariable, Variables


class LookupModule(LookupBase):
    """Return the host's labels."""

    def run(self, terms: list[Any], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the typed and discovered labels."""
        if len(terms) != 1 or not isinstance(terms[0], Mapping):
            raise AnsibleLookupError("The private lookup _host_labels takes one mapping of labels.")
        try:
            return [with_discovered(terms[0], Variables(variables, self._templar))]
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
