# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Removes bcd's programs, services, package locks and state from the hosts that bcd_hosts or --limit names, and lists
# each file that stays. The driver, the container runtimes and the cluster membership stay.
#
# Requires become. Refuses a host with holds or unfinished maintenance. With --check, it only prints the steps. Running
# it again resumes an interrupted run. See docs/upgrading.md.
---
- name: Uninstall bcd
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'uninstall') }}"
  gather_facts: false
  tasks:
    - name: Remove bcd
      bettercompute.bcd._uninstall:
      register: bcd_uninstall
      failed_when: false # the last task fails the host, after its reason is shown

    - name: Show what is removed and what stays
      bettercompute.bcd._show:
        host: "{{ inventory_hostname }}"
        msg: "{{ bcd_uninstall.report | default(bcd_uninstall.msg) }}"

    - name: Fail the hosts that keep bcd
      when: bcd_uninstall.report is not defined
      bettercompute.bcd._show:
        error: "{{ bcd_uninstall.msg }}"
