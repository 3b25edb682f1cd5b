#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: gpu_sharing
short_description: Share NVIDIA GPUs with MPS or time slicing
version_added: 0.1.0
description:
  - With O(mode=mps), runs the CUDA MPS daemon as C(bcd-mps.service) for every GPU that is not in MIG mode. Each client
    gets an equal share of a GPU's streaming multiprocessors (SMs) and memory.
  - MPS serves one user at a time, on all GPUs together. The clients of a second user ID, also in a container, wait
    until the first one's have ended. Run all clients under one user ID, or use O(mode=timeslice).
  - The GPUs are in the EXCLUSIVE_PROCESS compute mode while the service runs, so that clients cannot bypass it, and
    return to DEFAULT when it stops. Drift in a limit or compute mode is corrected without a restart.
  - RV(conditions) has V(MPSDown) until the daemon responds with the configured limits.
  - With O(mode=timeslice) or O(state=absent), the service is stopped and removed, and the compute modes are reset. Time
    slicing is the driver's default behavior.
  - Time slicing waits while you keep a GPU in EXCLUSIVE_PROCESS mode, or NVIDIA's device plugin offers no replicas.
  - The service is not changed while an allocation holds one of its GPUs or a process computes on one. The unit waits
    and names the users. A stopped service is still started for the slots that need it.
options:
  mode:
    description:
      - How clients share a GPU. V(time-slicing) is an alias of V(timeslice).
      - Required unless the host has a mode already, or O(state=absent) or O(signed_spec) is given.
    type: str
    choices: [mps, timeslice, time-slicing]
  replicas:
    description:
      - The number of clients per GPU, from 1 to 48. With MPS, each client is limited to that fraction of the SMs and
        memory. With time slicing, the value changes nothing on the host, nor in NVIDIA's device plugin.
      - Defaults to 10 for MPS and 4 for time slicing.
    type: int
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - Clients reach the daemon through C(/run/nvidia-mps). The directory is kept when the service stops, so container
    mounts stay valid.
  - GPUs with unified memory, such as the GB10, get no memory limit. RV(notes) reports this.
  - MPS is refused if all GPUs are in MIG mode, or will be under the layout applied by M(bettercompute.bcd.mig_layout).
    If only some are, they are skipped with a note.
  - If MPS is refused while C(bcd-mps.service) is running, the service is left running and blocks
    M(bettercompute.bcd.mig_layout). Stop it with O(mode=timeslice) or O(state=absent).
  - A lost GPU is reported as failed. A responding daemon is not restarted without that GPU, whether or not the others
    are in use.
  - RV(notes) reports any MPS daemon that bcd does not manage.
seealso:
  - module: bettercompute.bcd.mig_layout
  - module: bettercompute.bcd.cdi_holds
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Share each GPU among eight MPS clients
  bettercompute.bcd.gpu_sharing:
    mode: mps
    replicas: 8

- name: Use time slicing
  bettercompute.bcd.gpu_sharing:
    mode: timeslice

- name: Stop sharing and remove the MPS service
  bettercompute.bcd.gpu_sharing:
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
  sample: gpu-sharing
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
