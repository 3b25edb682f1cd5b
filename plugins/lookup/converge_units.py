# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The converge_units lookup."""

from __future__ import annotations

DOCUMENTATION = r"""
name: converge_units
short_description: Return the units that the bcd_converge role would apply to a host
version_added: 1.0.0
description:
  - Reads C(bcd_converge_units), C(bcd_converge_wire_units) or C(bcd_converge_signed_spec), and merges
    each C(bcd_converge_overrides_*) and then C(bcd_converge_overrides) over it, as the role does.
    A signature is not verified.
  - It fails if the host has none of the three, or if one of these variables cannot be rendered.
options:
  _terms:
    description: This lookup takes no terms.
    required: false
  required:
    description: With V(false), return null for a host that has none of the three variables.
    type: bool
    default: true
  strict:
    description: With V(false), a wire unit whose settings cannot be decoded is left out instead of failing the lookup.
    type: bool
    default: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the units after the overrides
  ansible.builtin.debug:
    msg: "{{ lookup('bettercompute.bcd.converge_units') }}"
"""

RETURN = r"""
_raw:
  description: One mapping from unit name to settings, in the canonical spelling.
  type: list
  elements: raw
"""

from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..module_utils.errors import Refused
from ..plugin_utils.roles.units import missing_section_error, read_section, units_of_section
from ..plugin_utils.variables import InvalidVariable, Variables


class LookupModule(LookupBase):
    """Return the host's units."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the units after the overrides."""
        if unknown := kwargs.keys() - {"required", "strict"}:  # which Ansible would ignore
            raise AnsibleLookupError(f"converge_units has no option {min(unknown)}. Remove it.")
        self.set_options(direct=kwargs)
        host = Variables(variables, self._templar)
        try:
            section = read_section(host)
            if not section and self.get_option("required"):
                raise missing_section_error(host)
            units = units_of_section(section)
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        errors = {unit: settings.message for unit, settings in units.items() if isinstance(settings, Refused)}
        if errors and self.get_option("strict"):
            raise AnsibleLookupError(" ".join(errors.values()))
        return [{unit: settings for unit, settings in units.items() if unit not in errors} if section else None]
