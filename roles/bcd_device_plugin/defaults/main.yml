# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bcd_device_plugin_state: present
bcd_device_plugin_api: device-plugin
bcd_device_plugin_gpu_resource: bcd.dev/gpu
bcd_device_plugin_mig_resource: bcd.dev/mig
bcd_device_plugin_slot_resource: bcd.dev/gpu-slot
bcd_device_plugin_grpcio_package: python3-grpcio
bcd_device_plugin_kubelet_services: []
