#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: slurm_node
short_description: Drain or resume a host's Slurm node
version_added: 1.0.0
description:
  - Drains or resumes the host's own node with C(scontrol), and waits for its jobs. It never ends a job. Does nothing on
    a host that is not a Slurm node.
  - "The drain's reason marks it as bcd's and names its purposes, as in C(bcd: maintenance). Only such a drain is
    resumed, also after a killed run, or when slurmctld has set the node DOWN after a reboot."
  - A node that an administrator or Slurm itself drained or set DOWN keeps its state and reason. The result has
    RV(drained_by=others) and, unless O(state=resumed), an entry in RV(pending). O(state=drained) then fails at once if
    the node has jobs.
  - Fails within 15 seconds if slurmctld does not respond.
  - Requires root and Slurm 22.05 or later, and does not use the helper.
options:
  state:
    description:
      - V(draining) keeps new jobs off the node.
      - V(drained) also waits until its running, suspended and completing jobs have ended. If jobs remain after
        O(timeout), the task fails, the node stays drained, and RV(pending) lists them.
      - V(resumed) ends bcd's drain for O(purpose). The node returns to service unless bcd also drained it for the other
        purpose. RV(pending) has an entry until slurmd has registered and responds.
    type: str
    choices: [draining, drained, resumed]
    required: true
  purpose:
    description:
      - The purpose of the drain. A node can be drained for both, so that the end of maintenance does not return an
        unhealthy node to service.
    type: str
    choices: [maintenance, health]
    default: maintenance
  comment:
    description:
      - Text that follows the purpose in the reason, which C(sinfo -R) shows. It is reduced to one line of at most 200
        characters, and parentheses become brackets.
    type: str
  timeout:
    description:
      - The number of seconds to wait for jobs with O(state=drained). Other passes can run on the host meanwhile.
      - A duration such as V(10m) is accepted too.
    type: int
    default: 3600
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes
notes:
  - The host's node is the one with its name as C(NodeName) or C(NodeHostname). A host with several nodes is not
    supported. If slurmd or a job step runs and the node is not found, the task fails.
  - Slurm's clients must be beside the slurmd of C(slurmd.service) or in the standard C(PATH). They get that service's
    configuration.
  - A drain for C(gres) or C(layout) stays until M(bettercompute.bcd.slurm_gres) or a pass has completed that change.
  - Without accounting, Slurm 24.11 shows C(resumed by bcd) as the reason of a resumed node until its next job.
seealso:
  - module: bettercompute.bcd.kube_node
  - module: bettercompute.bcd.host_info
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Drain the node and wait up to four hours for its jobs
  bettercompute.bcd.slurm_node:
    state: drained
    comment: firmware update
    timeout: 14400
  become: true

- name: Resume the node and wait until it responds
  bettercompute.bcd.slurm_node:
    state: resumed
  register: node
  become: true
  until: node is not failed and node.pending == []
  retries: 30
  delay: 10
"""

RETURN = r"""
node:
  description: The name of the node. Null if the host is not a Slurm node or slurmctld does not respond.
  returned: always
  type: str
  sample: gpu-01
drained_by:
  description: Who drained the node or set it DOWN, V(us) for bcd or V(others). Null if it is in service.
  returned: always
  type: str
  sample: us
purposes:
  description: The purposes for which bcd keeps the node drained.
  returned: always
  type: list
  elements: str
  sample: [maintenance]
jobs:
  description: The IDs of the jobs on the node.
  returned: always
  type: list
  elements: str
  sample: ["4711"]
unit:
  description: Always V(slurm-node).
  returned: always
  type: str
  sample: slurm-node
state:
  description: V(converged), V(progressing) if a retry may help, or V(failed).
  returned: always
  type: str
  sample: converged
pending:
  description:
    - The reasons why the task is waiting, each with a C(reason) and a C(message).
    - V(Busy) means that someone else took the node out of service or that jobs remain. V(NotReady) means that slurmd
      has not registered or does not respond.
  returned: always
  type: list
  elements: dict
steps:
  description:
    - The steps that were run or planned, in order. Each entry has an C(action), its C(disruption) level and a C(done)
      flag.
    - In check mode, a step that cannot be predicted also has C(known_after), the event that it depends on.
  returned: always
  type: list
  elements: dict
notes:
  description: Informational messages that do not affect RV(state).
  returned: always
  type: list
  elements: str
advice:
  description: The RV(notes) that need attention, which are printed as warnings.
  returned: when there are any, but a mere caveat only until the host has converged
  type: list
  elements: str
  version_added: 1.2.0
reason:
  description: V(Refused) if nothing was written and a retry cannot help, otherwise V(StepFailed).
  returned: failure, unless the task only has entries in RV(pending)
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: with RV(reason)
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "state": {"type": "str", "choices": ["draining", "drained", "resumed"], "required": True},
    "purpose": {"type": "str", "choices": ["maintenance", "health"], "default": "maintenance"},
    "comment": {"type": "str"},
    "timeout": {"type": "int", "default": 3600},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.slurm_node import slurm_result

    module = create_module(OPTIONS)
    exit_with(module, slurm_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
