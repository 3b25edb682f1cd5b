# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - rollout, reboot, reset - known GPU monitors and the GPU Operator's pods are paused for the work and restored
    afterwards. The variables ``pause_services`` and ``pause_containers`` of each playbook add your own, such as a model
    server. ``status`` and ``doctor`` show a pause that an interrupted run left behind, and the next run ends it.
bugfixes:
  - rollout - NVIDIA's device plugin, GPU Feature Discovery and dcgm-exporter are restarted after a MIG change, so that
    the Node offers the new devices.
  - gpu_reset, mig_layout, nvidia_driver - all of them now stop both ``dcgm.service`` and
    ``nvidia-dcgm-exporter.service`` when those keep the GPUs open.
