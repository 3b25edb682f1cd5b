# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The _warn filter."""

from __future__ import annotations

from typing import Any

from ansible.utils.display import Display

DOCUMENTATION = r"""
name: _warn
short_description: Print a warning
version_added: 1.2.0
author: bettercompute (@bettercompute)
description:
  - Private to the collection's playbooks.
options:
  _input:
    description: The warning.
    type: str
    required: true
"""

EXAMPLES = r"""
- name: Report a missing plugin
  ansible.builtin.debug:
    msg: "{{ 'The host has no device plugin.' | bettercompute.bcd._warn }}"
"""

RETURN = r"""
_value:
  description: The same text.
  type: str
"""


def warn(message: str) -> str:
    """Print the message as a warning, and return it."""
    Display().warning(message)
    return message


class FilterModule:
    """The filter of this file."""

    def filters(self) -> dict[str, Any]:
        """Return the filter by name."""
        return {"_warn": warn}
