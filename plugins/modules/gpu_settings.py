#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: gpu_settings
short_description: Manage the power limit and ECC mode of NVIDIA GPUs
version_added: 0.1.0
description:
  - Sets the power limit and ECC mode of all or selected GPUs with C(nvidia-smi).
  - Waits until the driver is loaded and C(nvidia-smi) responds. Runs nothing if no setting is given.
  - If a GPU does not respond, it is reported as failed and the others are still configured.
  - A GPU without power management or ECC is skipped with a note, unless an entry in O(gpus) requests that setting for
    it.
  - Turns persistence mode on for each GPU with a power limit, because an idle GPU would otherwise lose the limit. If
    M(bettercompute.bcd.nvidia_driver) has turned the mode off, the unit waits.
  - Installs C(bcd-power-limits.service), which restores the limits at boot, before container runtimes, the kubelet and
    C(slurmd) start. The service needs only C(nvidia-smi).
  - A replacement GPU gets the limit of its PCI address at boot, or else the limit of all GPUs.
  - With O(state=unmanaged), the service is removed. The current limits and modes stay in effect.
options:
  power_limit_watts:
    description:
      - The power limit of every GPU, in watts.
      - If the value is outside the range of any affected GPU, the task is refused before anything changes.
      - The limit is set if it differs by at least one watt, and then verified.
      - A driver reload, a move to vfio-pci and some MIG changes reset the limit, and the next run sets it again. In
        your own tasks, call this module after those.
    type: int
    aliases: [powerLimitWatts]
  ecc:
    description:
      - Whether ECC is enabled on every GPU that supports it.
      - A change takes effect at the next GPU reset. The module does not reset GPUs, and reports that a reboot is
        required.
    type: bool
  gpus:
    description:
      - Settings for specific GPUs. Each GPU uses the first entry whose O(gpus[].select) matches it. Settings that the
        entry omits come from the top-level options.
      - Entries of several tasks merge by their selector, and one for a single GPU goes first. A task is refused if a
        GPU would lose a setting of its earlier entry.
      - An entry that matches no GPU is refused. The unit waits if an earlier entry hides one with other values, or if
        one names a single GPU that the C(vfio) unit has taken.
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
            description: The UUID of a GPU.
            type: str
          pci:
            description:
              - The PCI address of a GPU, with a four-digit or eight-digit domain, such as V(0000:17:00.0). Quote it in
                YAML.
              - Or a PCI ID such as V(10de:2330), for every GPU that has it. The ID of another function of a selected
                GPU, such as its audio, is accepted and selects nothing more.
            type: str
          index:
            description: The GPU's index in C(nvidia-smi), counting the GPUs that the C(vfio) unit has taken.
            type: int
          model:
            description:
              - A case-sensitive pattern for the product name, such as V(*H100*). Supports C(*), C(?) and C([...]).
            type: str
      power_limit_watts:
        description: The power limit of the selected GPUs, in watts.
        type: int
        aliases: [powerLimitWatts]
      ecc:
        description: Whether ECC is enabled on the selected GPUs.
        type: bool
extends_documentation_fragment:
  - bettercompute.bcd.unit
seealso:
  - module: bettercompute.bcd.nvidia_driver
  - module: bettercompute.bcd.host_info
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Limit every GPU to 400 W and enable ECC
  bettercompute.bcd.gpu_settings:
    power_limit_watts: 400
    ecc: true

- name: Configure GPUs by model and by PCI address
  bettercompute.bcd.gpu_settings:
    gpus:
      - select: {model: "*H100*"}
        power_limit_watts: 500
      - select: {pci: "0000:c1:00.0"}
        power_limit_watts: 70
        ecc: false

- name: Stop managing GPU settings and keep the current values
  bettercompute.bcd.gpu_settings:
    state: unmanaged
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
  sample: gpu-settings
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
