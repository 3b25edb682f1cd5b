# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Probes the changed hosts before a wave, or marks the hosts outside the run after a failure.
---
- name: Visit other hosts of the pool
  bettercompute.bcd._maintain:
    step: visit
    host: "{{ item }}"
  delegate_to: "{{ item }}"
  delegate_facts: true
  loop: "{{ bcd_step.visits }}"

- name: Go on
  ansible.builtin.import_tasks:
    file: turn.yml
