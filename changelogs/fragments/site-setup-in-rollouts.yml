# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - >-
    rollout - a driver change reboots a host whose own boot scripts set power limits, clocks or compute modes.
    Reloading the driver lost those settings until the next boot.
  - nvidia_driver, gpu_reset - warn when a reload or a reset loses GPU settings from your own boot scripts.
  - >-
    reboot playbook - skip a host whose MIG devices nothing recreates at boot, unless ``bcd_reboot_ignore_lost`` has
    ``devices``.
