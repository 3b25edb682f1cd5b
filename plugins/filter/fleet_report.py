# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter fleet_report."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: fleet_report
short_description: Combine the plan or status results of many hosts into one report
version_added: 0.1.0
description:
  - Combines results of M(bettercompute.bcd.host_plan) or M(bettercompute.bcd.host_status) into one document. Its JSON
    schema is C(docs/fleet-report.schema.json) in the collection.
  - The document has no timestamp of its own, so two reports of an unchanged fleet are equal.
  - To build and write the report in one task, use M(bettercompute.bcd.save_report).
options:
  _input:
    description: The registered results, by host name. Use an empty dictionary for a host without a result.
    type: dict
    required: true
  devices:
    description:
      - The registered results of M(bettercompute.bcd.cdi_holds), by host name, for the hosts that have assignments.
    type: dict
  facts:
    description: With O(source=plan), the registered results of M(bettercompute.bcd.host_info), by host name.
      The GPUs' owners are known only from results with C(availability).
    type: dict
  places:
    description: The C(pool), C(site) and C(class) of each host, by host name.
    type: dict
  waits:
    description: With O(source=plan), the message about a postponed MIG layout change, by host name.
    type: dict
  source:
    description:
      - The kind of results, V(plan) for M(bettercompute.bcd.host_plan) or V(status) for
        M(bettercompute.bcd.host_status).
    type: str
    default: plan
    choices: [plan, status]
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show which hosts have drifted
  ansible.builtin.debug:
    msg: "{{ (document.hosts | dict2items | selectattr('value.drift') | map(attribute='key')) }}"
  vars:
    results: "{{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='plan', default={}) }}"
    document: "{{ dict(ansible_play_hosts_all | zip(results)) | bettercompute.bcd.fleet_report }}"
  run_once: true
"""

RETURN = r"""
_value:
  description: The report.
  type: dict
  contains:
    kind:
      description: Always V(FleetReport).
      type: str
    version:
      description: The version of the format. Within a version, keys are only added.
      type: int
    source:
      description: V(plan) or V(status).
      type: str
    summary:
      description:
        - Host counts. C(hosts) is the total, and there is one count per state. C(pools) has the same counts for each
          pool.
        - C(drifted) counts hosts with steps to run, and C(failing) counts hosts with a failed unit, regardless of their
          state.
        - C(reboot_required) counts hosts that only need a reboot. C(reboot_later) counts hosts that will need one after
          their steps have run.
        - C(removals) counts hosts with a unit to remove or a hold to release. C(unmanaged) counts hosts without a
          stored configuration, C(sick) those with a sick GPU or NVSwitch, and C(overdue) those whose patch is overdue.
          These four are omitted if 0.
      type: dict
    patching:
      description:
        - For each C(pool) with a patch state, its newest C(request), the number of its C(hosts) and of those that have
          C(finished) the request, and the names of the C(overdue) hosts. Omitted if empty, as in a plan.
        - C(waits) groups the other hosts by C(code), with a message for each of its C(hosts).
      type: list
      elements: dict
    hosts:
      description:
        - The details of each host, by host name. Unknown values are null.
        - C(state) is V(converged), V(progressing), V(failed), V(unreachable), V(unknown) if planning failed, or
          V(unmanaged) in a status report. C(message) explains it.
        - C(drift), C(failing) and C(unconverged) list units. So do C(removed), for units that would be removed, and
          C(removing), for removals that are waiting or failed. These two are omitted if empty.
        - C(reboot_required), C(observed_generation) and C(conditions) describe the section, and C(units) has each
          unit's result. On a host with assignments, C(devices) has the holds and their planned changes.
        - C(pool), C(site) and C(class) place the host in the fleet. C(reboot), C(gpus), C(holds), C(numa), C(kernel),
          C(driver) and C(unreadable) are as in M(bettercompute.bcd.host_status). A status report also has C(kept),
          C(trust), C(agent) and C(patch). C(unlisted_gpus) is omitted if empty.
      type: dict
"""


def fleet_report(
    results: Any, devices: Any = None, facts: Any = None, places: Any = None, waits: Any = None, source: str = "plan"
) -> dict[str, Any]:
    """Return the fleet document for registered results by host name."""
    from ..plugin_utils.report.document import PLAN, STATUS, fleet_document

    for given in (results, *(each for each in (devices, facts, places, waits) if each is not None)):
        if not isinstance(given, Mapping):
            kind = type(given).__name__
            raise AnsibleFilterError(f"fleet_report expects dictionaries of results by host name, got {kind}.")
    if source not in (PLAN, STATUS):
        raise AnsibleFilterError(f"Invalid fleet_report source {source!r}: use {PLAN} or {STATUS}.")
    return fleet_document(results, devices, facts, places, source, waits)


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"fleet_report": fleet_report}
