# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - >-
    reboot playbook - ``bcd_reboot_if_needed`` also reboots hosts that the system marks for a reboot, or that have a
    newer kernel, a driver mismatch or the verdict ``reboot``. ``bcd_reboot_request`` reboots each host once for a name.
    Both begin with a canary and wait for GPU workloads, and AWX's survey offers them.
  - >-
    reboot playbook - on such a request, ``bcd_reboot_patch_tasks`` runs your updates on the drained host. The host
    reboots only if its next kernel then has the NVIDIA driver.
  - reboot playbook - add ``bcd_reboot_drain_tasks``, ``bcd_reboot_verify_tasks`` and ``bcd_reboot_resume_tasks``.
bugfixes:
  - reboot playbook - a host on a local connection fails before its drain, instead of staying drained.
  - >-
    reboot playbook - name the hosts that need a reboot for system updates or a GPU fault, instead of reporting that
    nothing is left to do.
