# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - iommu - the removal of ``intel_iommu=on`` waits while virtual machines have PCI devices.
  - k8s_join, kernel_modules - ``br_netfilter`` waits while the firewall would cut off bridged virtual machines.
  - hugepages - pools no longer take the last memory from running work, and an overriding sysctl file is reported.
  - kernel_modules - the unit waits while a kernel argument overrides an option.
  - cpu - the unit waits while cpupower or cpufrequtils sets another governor, and warns of power-profiles-daemon.
  - container_toolkit - a CRI-O that does not start with the drop-in is started without it.
  - container_toolkit - a runtime that a restart left down no longer counts as converged in the next run.
  - container_toolkit - warn of a drop-in that stays on containerd 1.x, and of a CRI-O whose runc or crun is not found.
