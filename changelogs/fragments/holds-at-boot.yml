# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - >-
    cdi_holds - a container that started at boot had no limits and no env file, and got the device numbers and library
    paths of the previous boot. The new ``bcd-holds.service`` restores holds before the container runtimes start,
    without the agent. The next run installs it on every host that has a hold. If it fails, the runtimes still start
    and the host reports the condition ``HoldsNotRestored``.
  - >-
    cdi_holds - a run that changes the driver or NVIDIA's CDI spec now updates the specs of existing holds, even if it
    has no assignments.
  - >-
    cdi_holds - a new hold was reported as bound while Docker still ran without CDI. It now waits as ``NotReady``,
    unless another runtime can use it or the ``runtimes`` of ``container-toolkit`` omit Docker.
  - >-
    Containers with a CDI device and a restart policy now return after a boot on Docker before 28.2, which fails to
    start them itself.
  - >-
    container_toolkit - containers that started at boot could get the CDI spec of the previous boot. The next run
    installs ``bcd-cdi.service``, which generates it before the runtimes start.
