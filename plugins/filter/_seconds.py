# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The _seconds filter."""

from __future__ import annotations

from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: _seconds
short_description: Convert a duration to seconds
version_added: 1.1.0
author: bettercompute (@bettercompute)
description:
  - Private to the collection's playbooks. Null and the empty string are returned unchanged.
positional: name
options:
  _input:
    description: A number of seconds, or a duration such as V(10m) or V(1h30m).
    type: raw
    required: true
  name:
    description: The variable to name in an error.
    type: str
    default: duration
"""

EXAMPLES = r"""
- name: Show 600
  ansible.builtin.debug:
    msg: "{{ '10m' | bettercompute.bcd._seconds }}"
"""

RETURN = r"""
_value:
  description: The number of seconds.
  type: int
"""


def seconds(value: Any, name: str = "duration") -> Any:
    """Return a duration as seconds."""
    from ..module_utils.formats.duration import parse_seconds

    try:
        return value if value in (None, "") else parse_seconds(value, name)
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from None


class FilterModule:
    """The filter of this file."""

    def filters(self) -> dict[str, Any]:
        """Return the filter by name."""
        return {"_seconds": seconds}
