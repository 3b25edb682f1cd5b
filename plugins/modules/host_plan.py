#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_plan
short_description: Show the changes needed to converge a host
version_added: 0.1.0
description:
  - Plans every unit of a host's section in one task, without changing the host. Each unit is planned against the
    predicted changes of the units before it.
  - Does not require root. Anything that only root can read is reported as not yet known.
  - Reports RV(ignore:changed) only in check mode, if a real run would change something. Use check mode to see diffs,
    because Ansible shows them only for changed tasks.
extends_documentation_fragment:
  - bettercompute.bcd.section
seealso:
  - module: bettercompute.bcd.host_section
  - module: bettercompute.bcd.host_status
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Plan the host's section
  bettercompute.bcd.host_plan:
    units: "{{ bcd_converge_units }}"
    fail_on: never
  register: plan

- name: Plan the section and show the diffs
  bettercompute.bcd.host_plan:
    units: "{{ bcd_converge_units }}"
  check_mode: true
  diff: true

- name: Fail if a unit would be removed
  bettercompute.bcd.host_plan:
    units: "{{ bcd_converge_units }}"
  register: plan
  failed_when: plan is failed or plan.removed + plan.removing != []
"""

RETURN = r"""
superseded:
  description:
    - The section's units for which the host has accepted other settings, or their removal.
    - Also the units that it omits, and that an earlier section has left waiting for the agent.
  returned: with O(ignore_rollout=true), if there are any
  type: list
  elements: str
  version_added: 1.3.0
units:
  description:
    - The result of each unit, in the order of application, with the keys that the unit's own module returns.
    - A failed unit also has RV(ignore:msg), RV(ignore:reason) and RV(ignore:retryable).
  returned: always
  type: list
  elements: dict
  sample:
    - unit: sysctl
      changed: true
      state: progressing
      pending:
        - reason: NotReady
          message: >-
            sysctl: The kernel has no net.bridge.bridge-nf-call-iptables. Load the module that provides it.
      absent: false
      removal: null
      reboot_required: false
      reboot_now: false
      conditions: []
      steps:
        - action: Write /etc/sysctl.d/90-bcd.conf
          disruption: none
          done: true
      notes: []
      diff: []
unconverged:
  description: The units that have not converged.
  returned: always
  type: list
  elements: str
  sample: [sysctl]
todo:
  description: The units that still have steps to run.
  returned: always
  type: list
  elements: str
deferred:
  description: The work that is left to the image's boot, or to the first run after it. None of it has been verified.
  returned: with O(target=image)
  type: list
  elements: str
  version_added: 1.2.0
removed:
  description: The units that a run would remove. Units that are not present are not listed.
  returned: always
  type: list
  elements: str
  sample: [hugepages]
removing:
  description: The units whose removal is waiting, has failed, or is excluded by O(only).
  returned: always
  type: list
  elements: str
unlisted:
  description: The units that the host has and the section lacks. They are left alone, and are no drift.
  returned: if there are any
  type: list
  elements: str
  version_added: 2.0.0
dropped:
  description:
    - Those of RV(unlisted) that the same inventory or C(bcd_writer) has set. They stay on the host, and nobody enforces
      them until an input lists them again.
  returned: for the role's input, if there are any
  type: list
  elements: str
  version_added: 3.0.0
others:
  description:
    - What other writers have set on the host.
    - Each entry has a C(writer), a C(unit), which may be V(holds), and the names of its C(settings) there. A unit's
      only writer has no names.
    - A writer is V(spec), V(fleet), V(inventory), V(named NAME), V(task), or V(shared) for C(exclusive=false).
  returned: if there are any
  type: list
  elements: dict
  version_added: 3.0.0
secrets_needed:
  description:
    - The references of secrets that a run would need and that are missing from O(secrets), such as a join token. Units
      excluded by O(only) are ignored.
  returned: always
  type: list
  elements: str
health:
  description:
    - The health of the GPUs, with the keys of M(bettercompute.bcd.gpu_health). C(healthy) is null if the check could
      not run, and C(error) says why. Its conditions are also among those of RV(section).
  returned: on a host whose health is monitored, or that has a sick or missing GPU
  type: dict
  version_added: 1.0.0
agent:
  description:
    - The activity of the agent that the C(bcd_agent) role installs. Repairs are returned until
      M(bettercompute.bcd.host_section) has reported them.
  returned: when the agent's last pass did not end successfully, or it has unreported repairs
  type: dict
  contains:
    last:
      description:
        - The outcome of the agent's last pass. C(at) is the Unix time at which this outcome first occurred, and
          C(boot_id) identifies the boot. C(host) and C(devices) each have a C(state) and a C(message), or are null if
          the agent does not manage them.
      type: dict
    repairs:
      description:
        - The repairs since the last report, each with a time (C(at)), a C(unit) (V(devices) for holds) and an
          C(action).
        - Entries other than drift repairs also have a C(kind), which is V(removing) for a step of a removal, V(removed)
          or V(released).
      type: list
      elements: dict
      sample:
        - at: 1760000000
          unit: sysctl
          action: Set vm.swappiness to 10
blocked_by:
  description:
    - Who uses the GPUs, with the keys of RV(bettercompute.bcd.mig_layout#module:blocked_by). The fact
      C(bcd_layout_waits) describes the layout that they postpone.
  returned: when a pool's MIG layout is postponed
  type: dict
  version_added: 1.1.0
rollout:
  description: As in RV(bettercompute.bcd.host_status#module:rollout). It does not affect RV(section).
  returned: when a rollout is unfinished or has failed, unless O(ignore_rollout) is set
  type: dict
  version_added: 1.1.0
reboot_required:
  description: Whether any unit is waiting for a reboot.
  returned: always
  type: bool
reboot_now:
  description:
    - Whether to reboot now. Unlike RV(reboot_required), it is false if the next boot is broken, if the last reboot had
      no effect, while steps are held back, or while a reboot would end running work, which C(running_work) in
      a wait names.
  returned: always
  type: bool
  version_added: 1.7.0
state:
  description: RV(section.state) in the lower case of a unit's module.
  returned: always
  type: str
  choices: [converged, progressing, failed]
  version_added: 1.6.0
section:
  description: The overall status of the section.
  returned: always
  type: dict
  contains:
    state:
      description:
        - V(CONVERGED) if every unit has converged, V(FAILED) if all remaining problems are terminal, otherwise
          V(PROGRESSING).
      type: str
      sample: PROGRESSING
    message:
      description: The messages of all units that have not converged, each prefixed with the unit's name.
      type: str
    reason:
      description: V(StaleGeneration) if the input was refused for its age, otherwise absent.
      type: str
      version_added: 1.3.0
    observed_generation:
      description: The last O(generation) that ended as V(CONVERGED) or V(FAILED).
      type: int
    conditions:
      description:
        - The conditions of all units, each with a C(type), C(status), C(reason) and C(message).
        - Includes V(RebootRequired) while any unit is waiting for a reboot. Its reason lists those units.
        - Includes V(NextBootBroken) while the default boot entry is known not to work.
      type: list
      elements: dict
ansible_facts:
  description: The facts that the module sets.
  returned: success
  type: dict
  contains:
    bcd_converge_status:
      description: A copy of the result.
      type: dict
ansible_stats:
  description:
    - Custom statistics for the run. C(bcd_converge_reboot_required) gives the reasons for a pending reboot, by host and
      unit.
  returned: success
  type: dict
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import (
    PRIVATE_SECTION_OPTIONS,
    SECTION_OPTIONS,
    SECTION_RULES,
)

OPTIONS = SECTION_OPTIONS
PRIVATE_OPTIONS = PRIVATE_SECTION_OPTIONS
RULES = SECTION_RULES


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result

    module = create_module(OPTIONS, PRIVATE_OPTIONS, **RULES)
    exit_with(module, section_result(module.params, module.check_mode, plans=True))


if __name__ == "__main__":
    main()
