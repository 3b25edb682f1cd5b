#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: hugepages
short_description: Manage huge page pools and transparent huge pages
version_added: 0.1.0
description:
  - Manages persistent pools of 2 MiB and 1 GiB pages, for the whole host or per NUMA node, and the transparent huge
    page policy.
  - Arm kernels with 64 KiB base pages have pages of 2 MiB, 512 MiB and 16 GiB instead. The two larger sizes are
    handled like 1 GiB pages, and are mounted at C(/dev/hugepages512M) and C(/dev/hugepages16G).
  - A count above V(0) is refused if the running kernel lacks that page size.
  - Pages are allocated from the running kernel first. If there is not enough contiguous memory for 1 GiB pages, the
    module reserves them with kernel arguments and reports that a reboot is required. The reservation then follows the
    configured count, and V(0) removes it.
  - Installs C(bcd-hugepages.service), which restores the pools and the policy early in each boot. The service needs
    only a shell.
  - With 1 GiB pages, mounts hugetlbfs at C(/dev/hugepages1G), through C(dev-hugepages1G.mount) on systemd hosts.
    Without them, the mount is removed once none of its pages are in use.
  - With O(state=unmanaged), the pools, kernel arguments, mount and service stay in place. To free the pages, set the
    counts to V(0) first.
options:
  pages_2m:
    description:
      - The number of 2 MiB pages. V(0) empties the pool.
      - A single number applies to the whole host, or to each NUMA node if O(per_numa=true). A list of several numbers
        gives one count per node, in node order. Only nodes with both memory and CPUs count, so a GPU's memory gets no
        pages.
      - A count that exceeds the memory of those nodes is refused.
    type: list
    aliases: [pages2m]
    elements: int
  pages_1g:
    description: The number of 1 GiB pages, in the same format as O(pages_2m).
    type: list
    aliases: [pages1g]
    elements: int
  pages_512m:
    description:
      - The number of 512 MiB pages, in the same format as O(pages_2m).
      - Requires an Arm kernel with 64 KiB base pages.
    type: list
    aliases: [pages512m]
    elements: int
    version_added: 1.0.0
  pages_16g:
    description:
      - The number of 16 GiB pages, in the same format as O(pages_2m).
      - Requires an Arm kernel with 64 KiB base pages.
    type: list
    aliases: [pages16g]
    elements: int
    version_added: 1.0.0
  per_numa:
    description:
      - Whether a single count of pages applies to each NUMA node. By default it applies to the whole host.
    type: bool
    aliases: [perNuma]
  transparent:
    description: The transparent huge page policy.
    type: str
    choices: [always, madvise, never]
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - Your own mount of C(/dev/hugepages1G), from C(/etc/fstab) or a unit in C(/etc/systemd/system), is kept.
  - The unit waits while tuned is enabled with a profile that sets another O(transparent) policy at boot.
  - It also waits while C(vm.nr_hugepages) in a sysctl file would resize a pool at boot.
  - Pools that would leave less than 256 MiB of available memory grow once that memory is free, or at the next boot.
  - A running kubelet needs a restart to see a new pool size, and libvirt to see a new mount. The task that makes the
    change warns of that. The Static memory manager keeps the kubelet from starting with other pools than it has
    recorded, so the task has the next boot delete its state file.
  - Pages in use are never taken away. A pool shrinks to the requested size as they are freed.
  - A shortfall of 2 MiB pages is retried on every run. A shortfall of larger pages is retried once per boot.
  - Linux 5.16 and later can reserve a different count on each node at boot. Older kernels spread the total evenly, and
    the counts are adjusted at runtime.
  - Kernels before Linux 5.8 have no 2 MiB pool when booted with C(default_hugepagesz=1G). In that case 2 MiB pages also
    need kernel arguments and a reboot.
  - The kernel ignores a C(hugepages=) argument without a size that follows the reservation. If
    C(GRUB_CMDLINE_LINUX_DEFAULT) has one, the reservation repeats it with its size. The unit waits, and requests no
    reboot, while another argument would make the kernel ignore the reservation.
seealso:
  - module: bettercompute.bcd.cpu
  - module: bettercompute.bcd.host_info
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Reserve 96 pages of 1 GiB on each NUMA node
  bettercompute.bcd.hugepages:
    pages_1g: 96
    per_numa: true
    transparent: madvise

- name: Reserve 1 GiB pages per node and 2 MiB pages for the whole host
  bettercompute.bcd.hugepages:
    pages_1g: [160, 96]
    pages_2m: 2048

- name: Free all pages, and remove the boot reservation and the mount
  bettercompute.bcd.hugepages:
    pages_1g: 0
    pages_2m: 0

- name: Stop managing huge pages and leave them in place
  bettercompute.bcd.hugepages:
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
  sample: hugepages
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
