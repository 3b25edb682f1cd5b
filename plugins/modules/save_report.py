#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: save_report
short_description: Write the fleet report on the controller
version_added: 0.1.0
description:
  - Combines the registered results of all hosts in the play into one report, in the format of
    C(docs/fleet-report.schema.json). Hosts without a result are included.
  - Writes C(fleet.json), C(fleet.html), one file per host in C(hosts), and a summary of the run in C(history).
  - Use it with C(run_once), as the C(plan) and C(status) playbooks do.
  - Sets the custom statistics C(bcd_fleet_summary), C(bcd_report) (the path of the HTML page) and, with
    O(source=status), C(bcd_converge_reboot_required).
extends_documentation_fragment: bettercompute.bcd.everywhere
options:
  source:
    description:
      - The kind of results, V(plan) for M(bettercompute.bcd.host_plan) or V(status) for
        M(bettercompute.bcd.host_status).
    type: str
    choices: [plan, status]
    required: true
  results:
    description: The name of the variable in which each host registered its result.
    type: str
    required: true
  devices:
    description: With O(source=plan), the name of the variable that holds the result of M(bettercompute.bcd.cdi_holds).
    type: str
  facts:
    description: With O(source=plan), the name of the variable that holds the result of M(bettercompute.bcd.host_info).
    type: str
  path:
    description: The directory for the report, which is created if necessary. If empty, no files are written.
    type: str
    default: ""
  keep:
    description: The number of runs to keep in the history, including this one. V(0) keeps none.
    type: int
    default: 30
attributes:
  action:
    description: Runs on the controller.
    support: full
  check_mode:
    description: The report is also written in check mode, so that plans can be reported.
    support: none
  diff_mode:
    description: The module returns no diff.
    support: none
author:
  - bettercompute (@bettercompute)
seealso:
  - module: bettercompute.bcd.host_plan
  - module: bettercompute.bcd.host_status
"""

EXAMPLES = r"""
- name: Get the status of every host
  bettercompute.bcd.host_status:
  register: status
  ignore_errors: true
  ignore_unreachable: true

- name: Write the report
  bettercompute.bcd.save_report:
    source: status
    results: status
    path: /srv/reports/fra
  run_once: true
"""

RETURN = r"""
page:
  description: The path of the HTML page. Null if no files were written.
  returned: success
  type: str
  sample: /srv/reports/fra/fleet.html
summary:
  description: Host counts, as in C(docs/fleet-report.schema.json).
  returned: success
  type: dict
states:
  description: The state of each host.
  returned: success
  type: dict
  sample: {"gpu-01": "converged", "gpu-02": "unreachable"}
lines:
  description: One line for each host, with its state and why it is progressing. Hosts with sick GPUs come first.
  returned: success
  type: list
  elements: str
  sample: ["gpu-01: converged", "gpu-02: progressing (reboot)"]
  version_added: 1.0.0
text:
  description:
    - The lines to show. These are RV(lines), and for a plan the failures, waits and steps, with hosts grouped by plan.
    - With the callback P(bettercompute.bcd.pass_report#callback), which prints the rest, only the hosts with sick GPUs.
    - A status ends with the patch state of each pool that has one.
  returned: success
  type: list
  elements: str
  version_added: 1.1.0
removals:
  description:
    - For each affected host, one line with the units that a run would remove and one with the holds that it would
      release.
  returned: success
  type: list
  elements: str
  sample: ["gpu-01: would be removed: sysctl, cpu", "gpu-01: would be released: job1"]
"""
