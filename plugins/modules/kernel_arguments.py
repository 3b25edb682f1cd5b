#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: kernel_arguments
short_description: Manage the kernel's command line
version_added: 1.1.0
description:
  - Adds arguments to every boot entry, and to those of kernels that are installed later. See M(bettercompute.bcd.cpu)
    for how each boot loader is configured.
  - Requests a reboot while the running kernel lacks an argument, or still has one that the module removed. The kernel
    accepts names that it does not know, so this verifies delivery, not effect.
  - Adds to the arguments of other tasks. For one name, a later task replaces an earlier one's value. Names that are
    known to repeat, such as C(console), C(pci) and C(rd.lvm.lv), keep the values of all tasks.
  - O(state=absent) removes the O(arguments), or without them all that the module added. A name alone selects all its
    values. An argument that the boot loader already had stays.
  - Without a signed spec, the helper accepts only C(cgroup_enable), C(clocksource), C(intel_idle.max_cstate),
    C(numa_balancing), C(processor.max_cstate), C(skew_tick), C(swapaccount), C(tsc) and the entries of
    O(bettercompute.bcd.host_config#module:allowed_kernel_arguments).
  - The helper can remove any argument of this unit, so set hardening arguments such as C(lockdown) in the boot loader
    itself.
  - If C(GRUB_CMDLINE_LINUX_DEFAULT) or a later drop-in would override an argument, a last drop-in of C(update-grub)
    repeats it. On any boot loader, the task fails if another value would still take effect, and says where that is set.
    A later C(console) is only reported in RV(notes).
options:
  arguments:
    description:
      - The arguments, each C(name) or C(name=value), as a list or as one string with spaces between them. A name may
        repeat, and its values keep their order.
      - A value may have letters, digits and C(_.,:;=/@%+-). Do not quote it. The module quotes a semicolon for GRUB.
      - An argument that contradicts a unit of the host is refused, such as C(iommu=off) beside V(iommu) or V(vfio).
      - C(sysctl.*) is always refused. So are the names that replace the boot itself, such as C(root), C(init) and
        C(systemd.unit).
    type: raw
extends_documentation_fragment:
  - bettercompute.bcd.unit
seealso:
  - module: bettercompute.bcd.cpu
  - module: bettercompute.bcd.hugepages
  - module: bettercompute.bcd.iommu
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Tune a training host, and use the serial port as its console
  bettercompute.bcd.kernel_arguments:
    arguments:
      - numa_balancing=disable
      - pci=disable_acs_redir=0000:17:00.0;0000:65:00.0
      - console=tty0
      - console=ttyS0,115200

- name: Remove the arguments that the module added
  bettercompute.bcd.kernel_arguments:
    state: absent
"""

RETURN = r"""
gathered:
  description: The current settings, as options of this module. Null if the host has none that the unit can take over.
  returned: with O(state=gathered)
  type: dict
unit:
  description: The name of the unit, as used in a section.
  returned: always
  type: str
  sample: kernel-arguments
state:
  description:
    - The state of the unit. V(converged) if the host matches the settings, V(progressing) if the unit is waiting or a
      retry may help, otherwise V(failed).
  returned: always
  type: str
  sample: converged
absent:
  description: Whether the unit is being removed.
  returned: always
  type: bool
removal:
  description:
    - The progress of the removal. One of V(done), V(planned) in check mode, V(waiting) (see RV(pending)) or V(failed).
      A removal that is V(done) may still need a reboot.
    - Null if the unit is not being removed or was not present.
  returned: always
  type: str
pending:
  description:
    - The reasons why the unit is waiting. Each entry has a C(message) and a C(reason), which is V(RebootRequired),
      V(Busy), V(NotReady) or V(HeldBack).
    - An entry may have C(details), its message after the cause, and C(drainable) if a rollout can end it.
  returned: always
  type: list
  elements: dict
reboot_required:
  description: Whether RV(pending) has an entry with the reason V(RebootRequired).
  returned: always
  type: bool
reboot_now:
  description:
    - Whether to reboot now. Unlike RV(reboot_required), it is false if the next boot is broken, if the last reboot had
      no effect, while steps are held back, or while a reboot would end running work, which C(running_work) in
      RV(pending) names.
  returned: always
  type: bool
  version_added: 1.7.0
conditions:
  description:
    - Problems for an operator or a control plane to act on. Each entry has a C(type), C(status), C(reason) and
      C(message).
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
deferred:
  description: The work that is left to the image's boot, or to the first run after it. None of it has been verified.
  returned: with O(target=image)
  type: list
  elements: str
  version_added: 1.2.0
removed_settings:
  description: The names of the settings that this run removed from the unit, or would remove in check mode.
  returned: if there are any; for a whole unit, only those of other writers
  type: list
  elements: str
  version_added: 3.0.0
notes:
  description: Informational messages that do not affect RV(state), such as files that a removal leaves in place.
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
  returned: failure
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
retryable:
  description: Whether a retry may succeed.
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import unit_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_arguments.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_arguments.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
