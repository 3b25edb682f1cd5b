# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private filter _host_units."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: _host_units
short_description: Build a host's units from its pool and profile
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - The P(bettercompute.bcd.fleet#inventory) inventory defines C(bcd_converge_units) with this filter.
positional: profile, labels
options:
  _input:
    description: The pool, as in a FleetConfig.
    type: dict
    required: true
  profile:
    description: The pool's profile.
    type: dict
  labels:
    description: The host's labels.
    type: dict
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the units of a pool
  ansible.builtin.debug:
    msg: "{{ bcd_pool_config | bettercompute.bcd._host_units(profile=bcd_profile_config) }}"
"""

RETURN = r"""
_value:
  description: The settings by unit name.
  type: dict
"""


def host_units(pool: Any, profile: Any = None, labels: Any = None) -> dict[str, dict[str, Any]]:
    """Render a host's units from its pool and profile."""
    from ..plugin_utils.fleet.host_units import render

    try:
        return render(pool, profile, labels)
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from error


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"_host_units": host_units}
