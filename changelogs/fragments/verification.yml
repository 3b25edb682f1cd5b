# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - >-
    rollout, reboot and reset playbooks - a host is verified only if it still has its GPUs, MIG devices, NVLink fabric,
    holds, GPU clients and display, and its GPUs in Slurm or from any device plugin or DRA driver.
    ``bcd_rollout_ignore_lost`` and its namesakes accept a loss. A GPU test that failed before the change is a warning.
  - reboot playbook - test the idle GPUs through CUDA after the boot, unless ``bcd_reboot_verify_gpus`` is false.
  - >-
    gpu_health, gpu_verify - an ``Unhealthy`` NVLink fabric is the finding ``fabric-unhealthy`` with the verdict
    ``reset``, and fails verification. Limited capacity is a warning.
