# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _check_vars."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _check_vars
short_description: Fail if a variable is set but cannot be rendered
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - The C(default) filter and the C(defined) test treat a variable whose template uses an undefined variable as unset.
    This lookup fails for such a variable and names it, also if the template is deep inside a list or mapping.
  - A variable that is not set, or is set to C(omit), passes.
  - It also fails for null or an empty string in those variables of this collection where that could be taken for
    "remove everything" or "no limit".
options:
  _terms:
    description: Names of variables.
    type: list
    elements: str
    required: false
  role:
    description: A role of this collection. Every variable in its argument specification is checked.
    type: str
  exclude:
    description: Variables of O(role) that are not checked.
    type: list
    elements: str
    default: []
  durations:
    description: Variables that must be a number of seconds, or a duration such as V(10m).
    type: list
    elements: str
    default: []
  host_counts:
    description: Variables that must be a number of hosts, or a percentage such as V(10%).
    type: list
    elements: str
    default: []
  booleans:
    description: Names of further variables, which must also be true or false, as a boolean or as a string.
    type: list
    elements: str
    default: []
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Check the variables before anything changes
  ansible.builtin.assert:
    that: lookup('bettercompute.bcd._check_vars', 'site_units', booleans=['site_drain'])
    quiet: true
"""

RETURN = r"""
_raw:
  description: Always V(true).
  type: list
  elements: bool
"""

from pathlib import Path
from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.module_utils.common.yaml import yaml_load
from ansible.plugins.lookup import LookupBase

from ..module_utils.formats.duration import parse_seconds
from ..plugin_utils.maintenance.model.budget import parse_limit
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables

ROLES = Path(__file__).parents[2] / "roles"


class LookupModule(LookupBase):
    """Render variables and discard their values."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[bool]:
        """Return true, or raise for the first variable that cannot be used."""
        self.set_options(direct=kwargs)
        names = [*terms, *self._role_variables()]
        host = Variables(variables, self._templar)
        try:
            for name in names:
                host.check_usable(name)
            for name in self.get_option("booleans"):
                host.check_boolean(name)
            for option, parse in (("durations", parse_seconds), ("host_counts", parse_limit)):
                for name in self.get_option(option):
                    value = host.get(name)
                    if value is not UNSET and not (value in (None, "") and option == "durations"):
                        parse(value, name)
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        except ValueError as error:
            raise AnsibleLookupError(str(error)) from None
        return [True]

    def _role_variables(self) -> list[str]:
        role = self.get_option("role")
        if role is None:
            return []
        specs = yaml_load((ROLES / role / "meta" / "argument_specs.yml").read_text(encoding="utf-8"))
        return [name for name in specs["argument_specs"]["main"]["options"] if name not in self.get_option("exclude")]
