# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The action reads the role's variables itself. A converged host runs no other task, and skips none.
- name: Converge the host
  block:
    - name: Converge the host
      bettercompute.bcd._converge:
      register: bcd_converge_status
  rescue:
    - name: Save the result as a fact
      bettercompute.bcd._save_status:
        of: role
      register: bcd_converge_saved

    - name: Restore the registered result # see plugins/plugin_utils/roles/failure.py
      ansible.builtin.set_fact:
        bcd_converge_status: "{{ bcd_converge_saved.unfolded }}"
      when: bcd_converge_saved.unfolded is defined

    - name: Fail the host
      ansible.builtin.fail:
        msg: "{{ (bcd_converge_saved.unfolded | default(ansible_failed_result)).msg }}"
