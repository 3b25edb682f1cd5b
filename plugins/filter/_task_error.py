# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The _task_error filter."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

DOCUMENTATION = r"""
name: _task_error
short_description: Describe why a task failed
version_added: 1.3.0
author: bettercompute (@bettercompute)
description:
  - Private to the collection's playbooks.
options:
  _input:
    description: The result of the task.
    type: dict
    required: true
"""

EXAMPLES = r"""
- name: Keep the error
  ansible.builtin.set_fact:
    error: "{{ ansible_failed_result | bettercompute.bcd._task_error }}"
"""

RETURN = r"""
_value:
  description: The cause, on one short line.
  type: str
"""


def task_error(result: Mapping[str, Any]) -> str:
    """Return the cause of a task's failure."""
    from ..plugin_utils.maintenance.run.task_errors import describe_failed_task

    return describe_failed_task(result)


class FilterModule:
    """The filter of this file."""

    def filters(self) -> dict[str, Any]:
        """Return the filter by name."""
        return {"_task_error": task_error}
