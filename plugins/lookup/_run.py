# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The _run lookup."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _run
short_description: Read the progress of a rollout, reboot or reset (private)
version_added: 1.1.0
description:
  - Only the collection's own playbooks may use this lookup. It can change in any release.
options:
  _terms:
    description:
      - V(wave_hosts) and V(last_hosts) return the hosts of a play. V(has_work) returns whether the current host's turn
        goes on.
    type: str
    choices: [wave_hosts, last_hosts, has_work]
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: End the hosts that have nothing left to do
  ansible.builtin.meta: end_host
  when: not lookup('bettercompute.bcd._run', 'has_work')
"""

RETURN = r"""
_raw:
  description: A list of hosts, or a boolean.
  type: list
  elements: raw
"""

from typing import Any

from ansible.plugins.lookup import LookupBase

from ..plugin_utils.rollout.ledger import Ledger
from ..plugin_utils.rollout.run import conclude, wave_hosts
from ..plugin_utils.rollout.turn import has_work

NO_HOSTS = ["!all"]  # Ansible refuses an empty list, and warns of a name that it does not know


class LookupModule(LookupBase):
    """Read the run's ledger."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the answer to the one term."""
        if terms[0] == "has_work":
            return [has_work(Ledger(), variables["inventory_hostname"])]
        return [(wave_hosts(Ledger()) if terms[0] == "wave_hosts" else conclude(Ledger())["hosts"]) or NO_HOSTS]
