#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: vfio
short_description: Bind GPUs to vfio-pci for virtual machines
version_added: 1.0.0
description:
  - Binds the selected NVIDIA GPUs, with their other functions in the same IOMMU group, to C(vfio-pci). The service
    C(bcd-vfio.service) binds them again at every boot, before other drivers load.
  - A GPU that is held, given to Slurm or a pod, or open in a process is not moved. The module reports V(Busy).
  - A GPU that shows the host's console moves at the next boot, and the console goes dark.
  - With O(state=absent), the O(gpus) return to the host's driver once no virtual machine has them. Without O(gpus), all
    return and the hook is removed. A GPU fails to return while C(vfio-pci.ids=) or C(driverctl) claims it.
options:
  gpus:
    description:
      - The GPUs for virtual machines. An entry that matches no GPU is refused.
      - An entry may also be just an index, a UUID, a quoted PCI address, a PCI ID or V(all).
      - A GPU fails if it has no IOMMU group, or shares it with a device that stays on a host driver.
    type: list
    elements: dict
    suboptions:
      select:
        description:
          - The GPUs of this entry, as an index, a UUID, a quoted PCI address, a PCI ID or V(all), as a mapping with
            one of the keys below, or as a list of those.
        type: dict
        required: true
        suboptions:
          uuid:
            description: The UUID of a GPU. The NVIDIA driver must have the GPU when it is first selected.
            type: str
          pci:
            description:
              - The PCI address of a GPU, with a four-digit or eight-digit domain, such as V(0000:17:00.0). Quote it in
                YAML.
              - Or a PCI ID such as V(10de:2330), for every GPU that has it. The address or ID of another function
                of a selected GPU, such as its audio, is accepted and selects nothing more.
            type: str
          index:
            description: The index that the GPU has in C(nvidia-smi) while this module has taken no GPU.
            type: int
          model:
            description:
              - A case-sensitive pattern for the product name, such as V(*H100*). Supports C(*), C(?) and C([...]).
            type: str
  libvirt_hook:
    description:
      - Whether to install C(/etc/libvirt/hooks/qemu.d/bcd), which refuses to start a virtual machine on a GPU that is
        held, has a pending release, is given to Slurm or a pod, or computes. It is V(false) until a task sets it.
      - Another function, a virtual function or a vGPU of the GPU counts too. The hook also refuses a guest that needs
        memory or huge pages that holds have booked. A guest counts with its memory, a 32nd more and 256 MiB.
      - It needs libvirt 6.5 or later and the role C(bcd_program). A running libvirt daemon is reloaded for it.
    type: bool
    aliases: [libvirtHook]
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - Moving a GPU has the disruption V(gpu). C(nvidia-persistenced) and DCGM are stopped for the move and started again.
  - If the kernel has a variant driver for the GPU, such as C(nvgrace_gpu_vfio_pci), it is used instead of C(vfio-pci).
  - A V(Busy) GPU also stays with the host at the next boot, unless an earlier run reported V(RebootRequired) for it.
  - At boot, a GPU whose device ID or PCIe serial number is not the recorded one is skipped, with an error in
    C(journalctl -u bcd-vfio). Two GPUs of one model that have no serial number cannot be told apart.
  - To replace C(vfio-pci.ids=) or C(driverctl) with this module, select their GPUs first and then remove the setting.
  - Discovered labels still count the GPUs on C(vfio-pci), and health checks do not report them as missing.
seealso:
  - module: bettercompute.bcd.iommu
  - module: bettercompute.bcd.cdi_holds
  - module: bettercompute.bcd.host_section
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Keep one GPU for virtual machines
  bettercompute.bcd.vfio:
    gpus:
      - select:
          pci: "0000:17:00.0"

- name: Give all GPUs back to the host
  bettercompute.bcd.vfio:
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
  sample: vfio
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
