#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: mig_layout
short_description: Partition NVIDIA GPUs into MIG instances
version_added: 0.1.0
description:
  - Enables or disables MIG mode, and creates the GPU instances and compute instances of a layout on all or selected
    GPUs.
  - Validates the layout against each GPU's profiles and placements (C(nvidia-smi mig -lgip) and C(-lgipp)). A layout
    that does not fit on one of the GPUs is refused before anything changes.
  - A GPU that already has its layout is not touched. On other GPUs, matching instances are kept with their compute
    instances if the rest of the layout fits around them.
  - A GPU is busy if it has a hold, a pending release, a compute process, or a process with its device nodes open. The
    unit skips busy GPUs, partitions the others and reports that it is waiting.
  - Instances do not survive a reboot, and on Hopper and later neither does MIG mode. The module installs
    C(bcd-mig.service), which restores both at boot before anything opens a GPU. The service needs only C(nvidia-smi),
    and changes nothing if any GPU already has an instance.
  - If C(nvidia-mig-manager.service) or a script of yours applies a layout at boot, a new layout is refused. The current
    one is accepted, and C(bcd-mig.service) is enabled by the first run after you have disabled yours.
  - With O(state=unmanaged), the layouts and C(bcd-mig.service) stay in place. To undo them, first set O(layout=off).
  - O(state=gathered) also returns the current layouts in RV(gpus). RV(gpus[].pending) and RV(pending) report mode
    changes that are waiting for a reset.
options:
  layout:
    description:
      - The layout for every MIG-capable GPU that no entry in O(gpus) matches. Without it, they are not managed.
      - V(off) disables MIG mode. V(empty) enables it without instances. C(all-<profile>), such as V(all-1g.10gb),
        creates as many instances of a profile as fit.
      - Otherwise, give comma-separated profiles with optional counts, such as V(3g.40gb,2g.20gb,1g.10gb:2), or a
        dictionary of profiles and counts. C(+) also works as a separator if no profile has an attribute.
      - A profile can have an attribute, as in V(1g.10gb+me), V(1g.24gb+gfx), V(1g.24gb+me.all) or V(1g.24gb-me).
      - A profile can have fewer compute slices than its GPU instance, as in V(1c.3g.40gb:3). As many of these as fit
        share one GPU instance.
      - Profiles are matched by slices and attribute, then by the nearest memory size, because different firmware
        versions name the same profile V(7g.79gb) or V(7g.80gb).
    type: raw
  gpus:
    description:
      - Layouts for specific GPUs. Each GPU uses the first entry whose O(gpus[].select) matches it.
      - Entries of several tasks merge by their selector, and one for a single GPU goes first.
      - An entry that matches no MIG-capable GPU is refused. The unit waits if an earlier entry hides one with another
        layout, or if one partitions a single GPU that the C(vfio) unit has taken.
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
      layout:
        description: The layout of the selected GPUs, in the same format as O(layout).
        type: raw
        required: true
  ignore_new_pods:
    description:
      - A new layout waits while NVIDIA's device plugin offers the GPU on a Node that is not cordoned.
      - V(true) goes ahead. Pods that arrive before you restart the plugin then get devices that no longer exist.
      - The default is V(false).
    type: bool
    aliases: [ignoreNewPods]
    version_added: 1.3.0
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - Drivers before 550 list no profiles while MIG mode is off. The layout is then validated against built-in profiles
    for the A30, A100, A800, H100, H800, H200 and GH200 144G. On other products MIG mode is enabled first, and stays
    enabled if the layout does not fit.
  - GPUs before Hopper need a reset to change MIG mode. If the driver does not reset the GPU, the module does. It stops
    C(nvidia-persistenced) and DCGM, unloads an unused C(nvidia_drm), and restores them afterwards. If the reset is not
    possible, a reboot is required.
  - The result is verified by listing the instances, not by the exit status of C(nvidia-smi). The next run completes a
    partial layout.
  - A lost GPU is reported as failed, and the others are still partitioned. C(nvidia-smi) cannot look up UUIDs while a
    GPU is lost, so the service uses PCI addresses until all GPUs respond. If a GPU is first lost during boot, the next
    run restores the layouts.
seealso:
  - module: bettercompute.bcd.gpu_sharing
  - module: bettercompute.bcd.cdi_holds
  - module: bettercompute.bcd.host_info
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Fill each GPU with 1g.10gb instances
  bettercompute.bcd.mig_layout:
    layout: all-1g.10gb

- name: Use a different layout for A30 GPUs and disable MIG on GPU 0
  bettercompute.bcd.mig_layout:
    layout: "3g.40gb,2g.20gb,1g.10gb:2"
    gpus:
      - select: {index: 0}
        layout: "off"
      - select: {model: "*A30*"}
        layout: {2g.12gb: 1, 1g.6gb: 2}

- name: Read the current layouts
  bettercompute.bcd.mig_layout:
    state: gathered
  register: current

- name: Reapply the gathered layouts, except where a mode change is pending
  vars:
    entry:
      select:
        uuid: "{{ item.uuid }}"
      layout: "{{ item.layout }}"
  bettercompute.bcd.mig_layout:
    gpus: ["{{ entry }}"]
  loop: "{{ current.gpus | rejectattr('pending') }}"
"""

RETURN = r"""
gpus:
  description: The MIG-capable GPUs and their current layouts.
  returned: with O(state=gathered)
  type: list
  elements: dict
  contains:
    uuid:
      description: The GPU's UUID.
      type: str
    index:
      description: The GPU's index in C(nvidia-smi).
      type: int
    name:
      description: The product name.
      type: str
    layout:
      description: The current layout, in the format of O(layout).
      type: str
      sample: 3g.40gb,1g.10gb:4
    pending:
      description:
        - The MIG mode that takes effect at the next GPU reset, V(on) or V(off). Null if no change is pending.
        - While a change is pending, RV(gpus[].layout) describes the old mode. Applying that layout cancels the change.
      type: str
      sample: null
  sample:
    - uuid: GPU-5f1c2a90-0000-4000-8000-000000000001
      index: 0
      name: NVIDIA H100 80GB HBM3
      layout: 3g.40gb,1g.10gb:4
      pending: null
gathered:
  description: The current settings, as options of this module. Null if the host has none that the unit can take over.
  returned: with O(state=gathered)
  type: dict
  version_added: 1.0.0
unit:
  description: The name of the unit, as used in a section.
  returned: always
  type: str
  sample: mig-layout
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
planned_gpus:
  description: The UUIDs of the GPUs whose layout would change.
  returned: in check mode when there are any
  type: list
  elements: str
  version_added: 1.4.0
blocked_by:
  description: Who uses the GPUs whose layout has to wait.
  returned: when the unit waits for such GPUs
  type: dict
  version_added: 1.1.0
  contains:
    holds:
      description: The allocations that hold them.
      type: list
      elements: str
    others:
      description: Whether anything else uses them, or may use them.
      type: bool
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
