# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Writes the report for all hosts in the play. If bcd_report_dir is empty, no file is written.
---
- name: Check the report variables
  run_once: true # noqa: run-once[task] The next task, which uses these variables, runs once.
  ansible.builtin.assert:
    that: lookup('bettercompute.bcd._check_vars', 'bcd_report_dir', 'bcd_report_keep')
    quiet: true

- name: Write the report
  run_once: true # noqa: run-once[task] One report for all hosts, under any strategy.
  bettercompute.bcd._report:
    step: write
    source: "{{ bcd_report_source }}"
    path: "{{ bcd_report_dir | default('bcd-report') }}"
    keep: "{{ bcd_report_keep | default(30) }}"
  register: bcd_saved_report # bcd_report is taken: AWX passes that statistic to the next job as a variable

- name: Show the hosts' states and plans, the report path, and the GPUs
  run_once: true # noqa: run-once[task] One report for all hosts.
  bettercompute.bcd._show:
    msg: >-
      {{ bcd_saved_report.text
         + [bcd_saved_report.page | default('No report was written, because bcd_report_dir is empty.', true)]
         + bcd_saved_report.gpus }}
