# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: reboot_plan
  short_description: Plan the waves of a rolling reboot
  version_added: 0.1.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.reboot), which does not use it. It keeps working.
    - Groups hosts into waves so that no pool exceeds its disruption budget, and spreads each pool's waves across its
      sites.
    - Reads each host's pool from C(bcd_pool) and its site from C(bcd_site). Hosts without a pool form one pool
      together.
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
        - The number of hosts per pool that may be unavailable at once, or a percentage of the whole pool. A
          percentage is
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
      description: Whether Kubernetes workers are cordoned. If so, a worker whose Node cannot be queried is not
        rebooted.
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

EXAMPLES: |
  - name: Show the size of each wave
    ansible.builtin.debug:
      msg: "{{ (ansible_play_hosts_all | bettercompute.bcd.reboot_plan(hostvars, max_unavailable='10%')).sizes }}"
    run_once: true

RETURN:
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
          - The action for each host. V(reboot) reboots it, V(prove) verifies an earlier reboot, and V(release)
            uncordons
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
