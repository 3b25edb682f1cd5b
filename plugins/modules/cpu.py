#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: cpu
short_description: Manage the CPU frequency governor and CPU isolation
version_added: 0.1.0
description:
  - Sets the frequency governor on every CPU that supports one. Without cpufreq, a physical host waits, and a virtual
    machine converges with a note.
  - Isolates CPUs from the scheduler, the timer tick and RCU callbacks with the kernel arguments C(isolcpus),
    C(nohz_full) and C(rcu_nocbs). The module reports that a reboot is required until the kernel shows exactly these
    CPUs as isolated.
  - With O(state=absent), the kernel arguments are removed and the current governor stays in effect.
options:
  governor:
    description:
      - The frequency governor, such as V(performance). A governor that a CPU's driver does not offer is refused.
      - It is set immediately and, on systemd hosts, at every boot through C(/etc/tmpfiles.d/bcd-cpu.conf). RV(notes)
        lists other services that also set governors.
    type: str
  isolate:
    description:
      - The CPUs to isolate, as a CPU list such as V(4-63,68-127). V(N) is the host's last CPU, as in V(4-N).
        V(0-15:2/4) selects the first 2 of every 4 CPUs.
      - A list is refused if it includes CPU 0, a CPU that the host does not have, all CPUs, or a descending range.
      - If empty, the isolation arguments that the module added earlier are removed.
    type: str
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - The unit waits while tuned, cpupower, cpufrequtils or power-profiles-daemon sets another governor at boot.
  - The module configures the boot loader that the host actually boots with. It preserves other kernel arguments and
    their order, and removes only those that it added.
  - GRUB is configured with the drop-in C(/etc/default/grub.d/90-bcd-cpu.cfg), and every entry of the generated menu is
    verified. On the RHEL family, C(grubby) updates the entries, and the defaults for future kernels are updated too.
    With systemd-boot or unified kernel images, the module edits C(/etc/kernel/cmdline) and updates the entries or
    images. On ostree systems it uses C(rpm-ostree kargs).
  - On RHEL and SUSE, the arguments are added to the last C(GRUB_CMDLINE_LINUX) assignment in C(/etc/default/grub). If
    that assignment is missing, conditional or could be overridden, a marked line at the end of the file appends them.
  - Only unified kernel images that C(kernel-install), C(dracut) or C(mkinitcpio) builds for this system are verified.
    They are recognized by file name.
seealso:
  - module: bettercompute.bcd.iommu
  - module: bettercompute.bcd.hugepages
  - module: bettercompute.bcd.host_section
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Set the governor and isolate CPUs for virtual machines
  bettercompute.bcd.cpu:
    governor: performance
    isolate: 4-63,68-127

- name: Isolate all CPUs except the first four
  bettercompute.bcd.cpu:
    isolate: 4-N

- name: Remove the kernel arguments and stop managing the governor
  bettercompute.bcd.cpu:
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
  sample: cpu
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.cpu.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.cpu.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
