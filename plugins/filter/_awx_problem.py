# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private filter _awx_problem."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: _awx_problem
short_description: Describe why an AWX API request failed
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - Returns a message with the object, AWX's response and how to fix the error. Used by the
    C(bettercompute.bcd.awx_setup) playbook.
positional: what
options:
  _input:
    description: The registered result of M(ansible.builtin.uri), with or without a loop.
    type: dict
    required: true
  what:
    description:
      - The attempted action, as a verb phrase such as V(create the project). A loop item's C(says) key takes
        precedence.
    type: str
    default: do it
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Fail if AWX rejected the project
  ansible.builtin.assert:
    that: problem == ''
    fail_msg: "{{ problem }}"
  vars:
    problem: "{{ answer | bettercompute.bcd._awx_problem('create the project') }}"
"""

RETURN = r"""
_value:
  description: The error message, or an empty string if the request succeeded.
  type: str
"""


def awx_problem(answer: Any, what: str = "do it") -> str:
    """Return why an AWX API call failed, or ""."""
    from ..plugin_utils.awx.objects import describe_failure

    if not isinstance(answer, Mapping):
        raise AnsibleFilterError(f"_awx_problem expects a result of ansible.builtin.uri, got {answer!r}.")
    return describe_failure(answer, what)


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"_awx_problem": awx_problem}
