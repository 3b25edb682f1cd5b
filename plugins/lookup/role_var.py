# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The role_var lookup."""

from __future__ import annotations

DOCUMENTATION = r"""
name: role_var
short_description: Read a role variable, and fail if it is set but cannot be rendered
version_added: 1.0.0
description:
  - Returns a variable of the roles of this collection in the form that the modules take. Unlike the C(default)
    filter, it never treats a variable that fails to render as unset. Its errors name the variable and never quote a
    secret.
  - C(bcd_converge_units) and C(bcd_converge_wire_units) are returned with C(bcd_converge_overrides) merged over them.
    Reading C(bcd_converge_units) fails if the host has no units, wire units or signed spec.
  - C(bcd_converge_known) and C(bcd_converge_only) are returned as lists of unit names. Unit names in C(--tags) and
    C(--skip-tags) narrow C(bcd_converge_only).
options:
  _terms:
    description: Variable names.
    type: list
    elements: str
    required: true
  default:
    description: The value to return for a variable that is unset, C(omit) or null.
    type: raw
  allow_null:
    description:
      - With V(false), a null variable is an error.
      - Null is always an error where it could mean "remove everything" or "no limit".
    type: bool
    default: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Plan the host with the variables of the bcd_converge role
  bettercompute.bcd.host_plan:
    units: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_units', default=omit) }}"
    generation: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_generation', default=omit) }}"
"""

RETURN = r"""
_raw:
  description: The value of each variable.
  type: list
  elements: raw
"""

from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.legacy.role_variables import read_option
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables, empty_error


class LookupModule(LookupBase):
    """Read role variables strictly."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the value of each variable, or the default."""
        host = Variables(variables, self._templar)
        try:
            for name in terms:
                if not kwargs.get("allow_null", True) and host.get(name) is None:
                    raise empty_error(name, None, "a value, or unset it")
            values = [read_option(host, name) for name in terms]
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        return [kwargs.get("default") if value is UNSET or value is None else value for value in values]
