#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: iommu
short_description: Enable the IOMMU for device passthrough
version_added: 0.1.0
description:
  - Adds the kernel argument that enables the IOMMU, C(intel_iommu=on) or C(amd_iommu=on). See M(bettercompute.bcd.cpu)
    for how each boot loader is configured.
  - Supports Intel, AMD and Hygon CPUs, and Arm CPUs, whose SMMU is enabled by default. Other vendors are refused.
  - If the kernel already shows an IOMMU with groups, the arguments are still written. A reboot is then requested only
    for a value of O(passthrough) that you have set. A NodeSpec or FleetConfig needs none for V(true).
  - With O(state=absent), the kernel arguments that the module added are removed.
  - The removal of C(intel_iommu=on) waits while a running QEMU guest, or one that libvirt defines, has a PCI device.
options:
  passthrough:
    description:
      - Whether the host's own devices bypass the IOMMU, which avoids its overhead. Adds C(iommu=pt), or
        C(iommu.passthrough=1) on Arm.
      - It is V(true) until a task sets it.
    type: bool
extends_documentation_fragment:
  - bettercompute.bcd.unit
seealso:
  - module: bettercompute.bcd.cpu
  - module: bettercompute.bcd.kernel_modules
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Enable the IOMMU
  bettercompute.bcd.iommu:

- name: Enable the IOMMU for the host's own devices too
  bettercompute.bcd.iommu:
    passthrough: false

- name: Remove the IOMMU kernel arguments
  bettercompute.bcd.iommu:
    state: absent
"""

RETURN = r"""
gathered:
  description: The current settings, as options of this module. Null if the host has none that the unit can take over.
  returned: with O(state=gathered)
  type: dict
  version_added: 1.0.0
unit:
  description: The name of the unit, as used in a section.
  returned: always
  type: str
  sample: iommu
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
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import unit_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
