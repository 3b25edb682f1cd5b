#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: fabric_manager
short_description: Install and run NVIDIA Fabric Manager on NVSwitch hosts
version_added: 0.1.0
description:
  - Installs Fabric Manager at the exact version of the loaded driver, locks the package, and enables and starts the
    service.
  - Ubuntu's package is not locked if the driver has O(bettercompute.bcd.nvidia_driver#module:hold=false).
  - From branch 620, installs and locks two packages. C(libnvidia-fmdrv) has the driver's version, and
    C(nvidia-fabricmanager-direct) has the version that the package manager accepts with it.
  - Does nothing on a host without NVSwitches, so it is safe to use on a mixed pool.
  - On Hopper and later, waits until every GPU reports that it has joined the fabric. GPUs in MIG mode are not counted.
    While the service or the fabric is down, RV(conditions) has V(FabricManagerDown) with the reason V(NotRunning).
  - Changing or restarting a running Fabric Manager needs O(max_disruption=gpu) and idle GPUs. The unit waits as V(Busy)
    while an allocation holds a GPU or a process uses one or has it open, including MPS clients and servers. Support
    services such as C(nvidia-persistenced) and DCGM do not count.
  - If the driver can be updated without Fabric Manager, installs C(bcd-fabric-manager.service), which brings the locked
    package to the driver's version at boot. The service stays with the lock.
  - With O(state=unmanaged), Fabric Manager keeps running. The locks on its package and on the kernel stay.
options:
  hold_kernel:
    description:
      - The lock on Ubuntu's Fabric Manager also keeps its driver. If the driver's module is prebuilt, bcd therefore
        locks the kernel too, and warns whenever a kernel waits.
      - V(true) also locks the kernel beside any other driver, as from DKMS. If omitted, that kernel is not locked.
      - V(false) lifts the lock. A system update can then install a kernel that has no driver.
      - Where M(bettercompute.bcd.nvidia_driver) is applied, its option of the same name decides. If the two
        conflict, this module waits.
    type: bool
    aliases: [holdKernel]
    version_added: 1.3.0
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - NVSwitches are detected on the PCI bus and in C(/proc/driver/nvidia-nvswitch/devices).
  - NVLink 5 switches (HGX B200 and B300) are detected through InfiniBand devices with C(SW_MNG) in their vital product
    data. For these, the module also installs C(nvlsm) and C(infiniband-diags), and loads C(ib_umad) now and through
    C(/etc/modules-load.d/bcd-fabric-manager.conf). C(nvlsm) is upgraded whenever Fabric Manager changes.
  - The switches of GB200 and GB300 racks are managed outside the host. The module does not install Fabric Manager
    there, leaves C(nvidia-imex) unchanged, and reports this in RV(notes).
  - If GPUs wait for a fabric but the host has no NVSwitch or management device, as in some virtual machines, CUDA fails
    with error 802. The module then reports V(FabricManagerDown), names the missing device and installs nothing.
  - If the package name changes with the driver, as from C(nvidia-fabric-manager) to C(nvidia-fabricmanager) in branch
    580, the old package is replaced. Package locks that bcd did not set are never lifted.
  - The packages come from the host's sources, or from the C(repository) of M(bettercompute.bcd.nvidia_driver). If none
    offers the required version, the task fails and lists the available versions.
seealso:
  - module: bettercompute.bcd.nvidia_driver
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Install and start Fabric Manager
  bettercompute.bcd.fabric_manager:

- name: Install Fabric Manager, but do not restart a running one
  bettercompute.bcd.fabric_manager:
    max_disruption: service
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
  sample: fabric-manager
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
deferred:
  description: The work that is left to the image's boot, or to the first run after it. None of it has been verified.
  returned: with O(target=image)
  type: list
  elements: str
  version_added: 1.2.0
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
