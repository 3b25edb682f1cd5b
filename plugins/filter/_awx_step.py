# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private filter _awx_step."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: _awx_step
short_description: Plan the AWX API requests for a list of declared objects
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - Returns the requests that look up, create and update AWX objects. The C(bettercompute.bcd.awx_setup) playbook calls
    it for each dependency level, passing in the responses so far.
positional: ids, looked, made, surveys
options:
  _input:
    description:
      - The declared objects. Each has an C(id), a C(kind) and C(find), or C(names) for several objects, or C(of) for an
        approval.
      - Depending on its kind, an object also has C(fields), C(exists), C(declared), C(survey), C(credentials) and
        C(edges).
    type: list
    elements: dict
    required: true
  ids:
    description:
      - The numeric AWX IDs of the objects from earlier levels, by C(id). V(0) marks an object that check mode did not
        create.
    type: dict
    required: true
  looked:
    description: The registered result of the loop over C(looks).
    type: dict
  made:
    description: The registered result of the loop over C(creations).
    type: dict
  surveys:
    description: The registered result of the loop over C(surveys).
    type: dict
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the requests that look up a project
  ansible.builtin.debug:
    msg: "{{ (projects | bettercompute.bcd._awx_step(ids)).looks }}"
  vars:
    ids:
      organization: 1
    projects:
      - id: project
        kind: projects
        find:
          name: bcd
          organization: "@organization"
"""

RETURN = r"""
_value:
  description:
    - The requests to send, each with an C(id), a C(path) relative to the API root, a C(body) and a description in
      C(says).
    - The first call returns the lookups in C(looks). Given their results, the filter returns C(creations), survey
      lookups in C(surveys), and updates in C(calls). Finally, C(says) describes the changes, and C(numbers) has the IDs
      for later levels.
  type: dict
"""


def awx_step(level: Any, ids: Any, looked: Any = None, made: Any = None, surveys: Any = None) -> dict[str, Any]:
    """Return the AWX API calls for a level of declared objects."""
    from ..plugin_utils.awx.objects import level_step

    try:
        return level_step(level, ids, looked, made, surveys)
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from error


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"_awx_step": awx_step}
