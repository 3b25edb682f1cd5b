# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: reboot_elsewhere
  short_description: Find the pool members that are outside a rolling reboot
  version_added: 0.1.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.reboot), which does not use it. It keeps working.
    - Returns the hosts that C(--limit) or C(bcd_hosts) excludes from the run, but that count towards a pool's
      disruption
      budget.
    - Considers only pools in which a host needs a reboot, according to its C(bcd_before) variable.
  positional: variables, everyone, named
  options:
    _input:
      description: The hosts in the run.
      type: list
      elements: str
      required: true
    variables:
      description: The variables of all hosts, usually C(hostvars).
      type: dict
      required: true
    everyone:
      description: All hosts in the inventory.
      type: list
      elements: str
      required: true
    named:
      description: The hosts among which those without a pool share one budget.
      type: list
      elements: str
      required: true
    every_pool:
      description: Whether to include every pool of the run, also those in which no reboot is due.
      type: bool
      default: false
      version_added: 1.0.0
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show the pool members that are not in this run
    ansible.builtin.debug:
      msg: "{{ ansible_play_hosts_all | bettercompute.bcd.reboot_elsewhere(hostvars, groups.all, groups.all) }}"
    run_once: true

RETURN:
  _value:
    description: The host names.
    type: list
    elements: str
