# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The _run lookup."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _run
short_description: Read the progress of a maintenance playbook (private)
version_added: 1.1.0
description:
  - Only the collection's own playbooks may use this lookup. It can change in any release.
options:
  _terms:
    description:
      - V(wave_hosts) and V(last_hosts) return the hosts of a play, and V(serial) and V(strategy) those keywords.
      - V(other_hosts) returns the hosts outside the run that have to be probed.
      - V(has_work) returns whether the current host's maintenance goes on, and V(is_over) whether no host's does.
      - V(is_abandoned) returns whether a stop has ended the maintenance of all hosts.
    type: str
    choices: [wave_hosts, last_hosts, serial, strategy, other_hosts, has_work, is_over, is_abandoned]
    required: true
  named:
    description: The hosts that C(bcd_hosts) names, for V(other_hosts).
    type: list
    elements: str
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
  description: The answer.
  type: list
  elements: raw
"""

import io
import sys
from typing import Any

from ansible.plugins.lookup import LookupBase

from ..plugin_utils.ansible_internals.import_conditions import drop_condition
from ..plugin_utils.maintenance.run.ledger import Ledger
from ..plugin_utils.maintenance.run.plays import (
    batch_sizes,
    choose_other_hosts,
    has_work,
    is_abandoned,
    is_over,
    last_hosts,
    wave_hosts,
)
from ..plugin_utils.play_hosts import play_patterns


class LookupModule(LookupBase):
    """Read the run's ledger."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the answer to the one term."""
        ledger = Ledger()
        # Ansible does not flush its output, so a log file would get a stage's line only hours later.
        if isinstance(sys.stdout, io.TextIOWrapper) and not sys.stdout.line_buffering:
            sys.stdout.reconfigure(line_buffering=True)
        if terms[0] == "last_hosts":  # a run that has begun must report, even if it has made its import's `when` false
            drop_condition()
        answers = {
            "wave_hosts": lambda: play_patterns(wave_hosts(ledger)),
            "last_hosts": lambda: play_patterns(last_hosts(ledger)),
            "serial": lambda: batch_sizes(ledger),
            "strategy": lambda: "linear" if ledger.plan().is_lockstep else "host_pinned",
            "has_work": lambda: has_work(ledger, variables["inventory_hostname"]),
            "is_over": lambda: is_over(ledger),
            "is_abandoned": lambda: is_abandoned(ledger),
            "other_hosts": lambda: choose_other_hosts(ledger, variables, kwargs["named"]),
        }
        return [answers[terms[0]]()]  # type: ignore[no-untyped-call]
