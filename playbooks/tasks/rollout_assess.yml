# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Plans the host's section, and decides from that plan and bcd_last_probe what the rollout does with the host.
---
- name: Plan the host
  when: bcd_last_probe.ansible_facts.bcd is defined and bcd_rollout_options.has_section
  bettercompute.bcd._section:
    plan: true
    without: [force_leave, only] # a rollout never forces a worker out of its cluster
    only: "{{ omit if bcd_rollout_options.only is none else bcd_rollout_options.only }}"
    fail_on: never
  register: bcd_change
  ignore_errors: true
  ignore_unreachable: true

- name: Decide what to do with the host
  ansible.builtin.set_fact:
    bcd_assessment: "{{ bcd_last_probe | bettercompute.bcd.rollout_assess(bcd_change, bcd_rollout_options) }}"
