# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Reboot
  ansible.builtin.reboot:
    msg: "Rebooted for {{ bcd_waiting_units | join(', ') }}"
    reboot_timeout: "{{ bcd_reboot_timeout | default(600) | bettercompute.bcd._seconds }}"

- name: Probe the host after the reboot
  bettercompute.bcd.host_info:
  register: bcd_after

- name: Check that the boot ID has changed
  vars:
    bcd_boot: "{{ bcd_after.ansible_facts.bcd.boot_id | default('', true) }}"
  ansible.builtin.assert:
    that: bcd_boot not in ['', bcd_facts.boot_id]
    fail_msg: >-
      {{ 'Cannot probe the host after the reboot: ' ~ (bcd_after.msg | default('It has no boot ID.')) if bcd_boot == ''
      else 'The host did not reboot: its boot ID is still ' ~ bcd_boot ~ '. Check its console.' }}
    quiet: true
