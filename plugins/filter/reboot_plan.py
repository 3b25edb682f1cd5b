# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter reboot_plan."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ansible.errors import AnsibleFilterError

DOCUMENTATION = r"""
name: reboot_plan
short_description: Plan the waves of a rolling reboot
version_added: 0.1.0
description:
  - Groups hosts into waves so that no pool exceeds its disruption budget, and spreads each pool's waves across its
    sites.
  - Deprecated, because the C(bettercompute.bcd.reboot) playbook no longer uses it. It stays for existing playbooks.
  - Reads each host's pool from C(bcd_pool) and its site from C(bcd_site). Hosts without a pool form one pool together.
  - Reads each host's state from C(bcd_before), the registered result of M(bettercompute.bcd.host_info) with
    O(bettercompute.bcd.host_info#module:availability=true).
positional: variables
options:
  _input:
    description: The hosts that may be rebooted.
    type: list
    elements: str
    required: true
  variables:
    description: The variables of all hosts, usually C(hostvars).
    type: dict
    required: true
  elsewhere:
    description:
      - The results of a loop that probed the other members of the pools. These hosts count towards the budget but are
        not rebooted.
    type: list
    elements: dict
  max_unavailable:
    description:
      - The number of hosts per pool that may be unavailable at once, or a percentage of the whole pool. A percentage is
        rounded down, to at least one host.
    type: raw
    default: 1
  again:
    description: Whether to reboot a host again if its last reboot had no effect.
    type: bool
    default: false
  with_holds:
    description: Whether to reboot a host while allocations hold its devices.
    type: bool
    default: false
  cordon:
    description: Whether Kubernetes workers are cordoned. If so, a worker whose Node cannot be queried is not rebooted.
    type: bool
    default: true
  drain:
    description: Whether Kubernetes workers are drained. If so, a worker whose Node cannot be queried is not rebooted.
    type: bool
    default: false
  dry_run:
    description: Whether the run only shows the plan.
    type: bool
    default: false
  asked:
    description:
      - The host whose variables supplied O(max_unavailable), O(again), O(with_holds), O(cordon), O(drain),
        O(dry_run), O(without_driver) and O(slurm).
      - If the values are that host's own variables, every other host also uses its own, such as
        C(bcd_reboot_max_unavailable). Otherwise, or if this option is empty, the values apply to all hosts.
    type: str
    default: ""
  lost:
    description: Hosts in the run that were not probed because they failed or became unreachable in an earlier play.
    type: list
    elements: str
    default: []
  without_driver:
    description: Whether to reboot a host whose next kernel has no NVIDIA module.
    type: bool
    default: false
    version_added: 1.0.0
  slurm:
    description: Whether Slurm nodes are drained. If so, a host whose Slurm node cannot be queried is not rebooted.
    type: bool
    default: true
    version_added: 1.0.0
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the size of each wave
  ansible.builtin.debug:
    msg: "{{ (ansible_play_hosts_all | bettercompute.bcd.reboot_plan(hostvars, max_unavailable='10%')).sizes }}"
  run_once: true
"""

RETURN = r"""
_value:
  description: The plan.
  type: dict
  contains:
    waves:
      description:
        - The hosts in each wave, in order. The plan also has them as one list in C(queue), and the wave sizes in
          C(sizes).
      type: list
      elements: list
    turns:
      description:
        - The action for each host. V(reboot) reboots it, V(prove) verifies an earlier reboot, and V(release) uncordons
          its Node.
      type: dict
    pools:
      description:
        - For each pool, its C(size), its budget (C(allowed)), the remaining budget (C(room)) and its C(unavailable)
          hosts.
      type: dict
    left_out:
      description: The reason for each host that needs a reboot but is skipped.
      type: dict
    failed:
      description: The error for each failed host.
      type: dict
    dry:
      description: Whether any host in the run requests a dry run.
      type: bool
    lines:
      description: The plan as human-readable lines.
      type: list
      elements: str
"""


def reboot_plan(
    reach: Iterable[str],
    variables: Mapping[str, Any],
    elsewhere: Iterable[Mapping[str, Any]] | None = None,
    max_unavailable: Any = 1,
    again: bool = False,
    with_holds: bool = False,
    cordon: bool = True,
    drain: bool = False,
    dry_run: bool = False,
    asked: str = "",
    lost: Iterable[str] = (),
    without_driver: bool = False,
    slurm: bool = True,
) -> dict[str, Any]:
    """Return the reboot plan (see legacy/waves.py), with its description as `lines` and the dry-run flag as `dry`."""
    from ..plugin_utils.legacy.budget import options_by_host
    from ..plugin_utils.legacy.host_state import host_states
    from ..plugin_utils.legacy.messages import describe_plan
    from ..plugin_utils.legacy.waves import plan_waves
    from ..plugin_utils.templates import defuse_templates

    given = {
        "max_unavailable": max_unavailable,
        "again": again,
        "with_holds": with_holds,
        "cordon": cordon,
        "drain": drain,
        "dry_run": dry_run,
        "without_driver": without_driver,
        "slurm": slurm,
    }
    probes = {str(probe["item"]): probe for probe in elsewhere or ()}
    hosts = [str(host) for host in reach]
    try:
        options = options_by_host([*hosts, *probes], variables, given, asked)
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from error
    plan = plan_waves(host_states(hosts, probes, variables, options, lost))
    is_dry = any(options[host].dry_run for host in hosts)
    result: dict[str, Any] = defuse_templates({**plan, "lines": describe_plan(plan, variables), "dry": is_dry})
    return result


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"reboot_plan": reboot_plan}
