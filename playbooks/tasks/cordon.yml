# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Cordons or drains the host's Node. If that fails, the host is skipped and the rollout continues, because the host was
# not rebooted. It counts as unavailable if its Node is cordoned or cannot be queried. It also fails at the end of the
# run (bcd_cannot_cordon), unless it only waits for pods or for someone else's cordon.
---
- name: Cordon or drain the Node
  bettercompute.bcd.kube_node:
    state: "{{ bcd_node_state }}"
    timeout: "{{ bcd_timeouts.drain }}"
  register: bcd_cordoned
  ignore_errors: true

- name: Skip the host if the cordon or drain failed
  vars:
    bcd_waits: "{{ bcd_cordoned.pending | default([]) }}"
    bcd_why: "{{ bcd_waits | map(attribute='message') | join(' ') or bcd_cordoned.msg | default('') }}"
  ansible.builtin.assert:
    that: bcd_cordoned is success and bcd_cordoned is not unreachable and bcd_waits == []
    fail_msg: "{{ bcd_why or 'The Node could not be cordoned.' }}"
    quiet: true
