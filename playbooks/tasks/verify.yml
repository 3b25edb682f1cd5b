# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Applies the units that waited on a reboot, and verifies it by planning the host again. The plan covers every unit
# regardless of `only`, and omits the section's generation because nothing is applied. The units that waited for the
# reboot are added to `known`, so that one that has since left the section is planned as a removal.
---
- name: Apply the units that waited on the reboot
  bettercompute.bcd.host_reapply:
    rebooted_for: "{{ (bcd_waiting_units | list) + (bcd_rebooted_units | list) }}"
    max_disruption: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_max_disruption', default='gpu') }}"
  register: bcd_reapplied
  until: bcd_reapplied.not_ready | default([]) == []
  retries: "{{ [(bcd_timeouts.ready | int) // 10, 1] | max }}"
  delay: 10
  ignore_errors: true

- name: Read the last applied configuration
  when: not bcd_has_units
  ansible.builtin.slurp:
    src: /var/lib/bcd-hostconfig/applied.json
  register: bcd_applied

- name: Plan the host again
  bettercompute.bcd._section:
    plan: true
    without: [allow_older_generation, force_leave, generation, only]
    units: "{{ omit if bcd_has_units else (bcd_applied.content | b64decode | from_json).units }}"
    known: "{{ (lookup('bettercompute.bcd.role_var', 'bcd_converge_known', default=[]) or []) + bcd_units_to_verify }}"
    fail_on: never
  register: bcd_verify_plan
  vars:
    bcd_units_to_verify: "{{ (bcd_waiting_units | list) + (bcd_rebooted_units | list) }}"

- name: Check that no unit still needs a reboot
  ansible.builtin.assert:
    that: bcd_verify_plan.reboot_required is defined and not bcd_verify_plan.reboot_required
    fail_msg: >-
      {{ 'Cannot verify the reboot: ' ~ (bcd_verify_plan.msg | default('The host returned no plan.'))
      if bcd_verify_plan.reboot_required is not defined else 'The host rebooted, but still needs a reboot: '
      ~ (bcd_verify_plan.section.conditions | selectattr('type', 'equalto', 'RebootRequired')
      | map(attribute='message') | join(' ')) }}
    quiet: true

- name: Check that the units that needed the reboot were planned
  ansible.builtin.assert:
    that: bcd_unplanned == [] and bcd_verify_plan.section.state != 'FAILED'
    fail_msg: >-
      Cannot verify the reboot:
      {{ bcd_unplanned | map(attribute='msg') | join(' ') or bcd_verify_plan.section.message }}
    quiet: true
  vars:
    bcd_units_to_verify: "{{ (bcd_waiting_units | list) + (bcd_rebooted_units | list) }}"
    bcd_unplanned: >-
      {{ bcd_verify_plan.units | selectattr('unit', 'in', bcd_units_to_verify) | selectattr('reason', 'defined') }}

- name: Check that the units that waited on the reboot were applied
  ansible.builtin.assert:
    that: bcd_reapplied is success and bcd_reapplied.units is defined
    fail_msg: >-
      Cannot apply the units that waited on the reboot:
      {{ bcd_reapplied.msg | default(bcd_reapplied.not_ready | default([]) | join(' ')) }}
    quiet: true

- name: Report the state after the reboot
  ansible.builtin.debug:
    msg: >-
      No unit needs a reboot any more.
      {{ 'Run converge for ' ~ bcd_verify_plan.unconverged | join(', ') ~ '.'
      if bcd_verify_plan.unconverged else 'All units are converged.' }}
