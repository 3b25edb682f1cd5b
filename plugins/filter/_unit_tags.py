# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private filter _unit_tags."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

DOCUMENTATION = r"""
name: _unit_tags
short_description: Select the unit names in a list of tags
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - Returns the tags that name units. Hyphens and underscores are both accepted, as in V(k8s-join) and V(k8s_join).
options:
  _input:
    description: The tags, usually C(ansible_run_tags).
    type: list
    elements: str
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the units that --tags names
  ansible.builtin.debug:
    msg: "{{ ansible_run_tags | bettercompute.bcd._unit_tags }}"
"""

RETURN = r"""
_value:
  description: The unit names, with hyphens, in the order of application.
  type: list
  elements: str
"""


def unit_tags(tags: Any) -> Any:
    """Return the units that Ansible tags select.

    Filters import lazily because Ansible loads all of a collection's filters in each host's worker to find one.
    """
    from ..plugin_utils.roles.tags import units_named

    return units_named(tags)


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"_unit_tags": unit_tags}
