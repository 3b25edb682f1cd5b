# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - fabric_manager, host_info - read the fabric state of drivers 535 to 555, which print a label before it. A healthy
    NVSwitch host never converged, and the ``fabric`` fact contained the labels.
  - fabric_manager, host_doctor - report GPUs that wait for an NVLink fabric when the host shows no NVSwitch or
    management device. Such a host was reported as converged although CUDA fails on it with error 802.
  - mig_layout - create layouts on drivers before 550 while MIG mode is off.
  - mig_layout - create compute instances in profiles with a suffix, such as ``1c.2g.12gb+me``, in a run and at boot.
  - gpu_settings, gpu_sharing, mig_layout - configure the healthy GPUs of a host that has lost one.
  - host_info, cdi_holds - find the processes and MIG devices of the healthy GPUs of a host that has lost one.
  - gpu_sharing - run MPS on GPUs with unified memory, such as the GB10, and on GPUs without a compute mode.
