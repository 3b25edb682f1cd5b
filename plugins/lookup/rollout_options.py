# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout_options lookup."""

from __future__ import annotations

DOCUMENTATION = r"""
name: rollout_options
short_description: Read and check the variables of the rollout playbook
version_added: 1.0.0
description:
  - Superseded by the playbook C(bettercompute.bcd.rollout), which does not use it. It keeps working.
  - Returns the host's C(bcd_rollout_*) variables without their prefix, with defaults. Fails if one is invalid or
    cannot be rendered.
  - The waves follow C(bcd_rollout_max_unavailable), C(bcd_rollout_canary) and C(bcd_rollout_dry_run).
  - A drain follows C(bcd_rollout_kubernetes), C(bcd_rollout_slurm), C(bcd_rollout_drain_tasks),
    C(bcd_rollout_drain_timeout), C(bcd_rollout_slurm_timeout) and C(bcd_rollout_ignore_processes).
  - The change follows C(bcd_rollout_remove_units), C(bcd_rollout_verify_gpus), C(bcd_rollout_verify_tasks),
    C(bcd_rollout_resume_tasks) and C(bcd_rollout_ready_timeout).
  - A failure follows C(bcd_rollout_rollback), C(bcd_rollout_rollback_signed_spec) and C(bcd_rollout_retry).
options:
  _terms:
    description: This lookup takes no terms.
    required: false
  section:
    description: Whether to also read the host's section, which may depend on discovered labels.
    type: bool
    default: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the size of the canary wave
  ansible.builtin.debug:
    msg: "{{ lookup('bettercompute.bcd.rollout_options').canary }}"
"""

RETURN = r"""
_raw:
  description: One mapping of the options.
  type: list
  elements: dict
"""

from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.legacy.options import Options
from ..plugin_utils.maintenance.model.options import Section
from ..plugin_utils.maintenance.variables.options import read_options, read_rollout_section
from ..plugin_utils.variables import InvalidVariable, Variables


class LookupModule(LookupBase):
    """Return the host's options for a rollout."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[dict[str, Any]]:
        """Return the checked options."""
        self.set_options(direct=kwargs)
        given = Variables(variables, self._templar)
        try:
            options = read_options(given)
            section = Section(only=None if options.change.remove_units else [])
            if self.get_option("section"):
                section = read_rollout_section(given, options.change)
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        released = Options(
            **options.subset(*Options._fields),
            has_section=section.is_given,
            only=section.only,
            spec=section.spec,
            rollback_spec=section.rollback_spec,
        )
        return [{**released._asdict(), "units": list(section.units)}]
