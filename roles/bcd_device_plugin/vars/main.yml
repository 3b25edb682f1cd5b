# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bcd_device_plugin_unit: /etc/systemd/system/bcd-device-plugin.service
bcd_device_plugin_python: "{{ bcd_program_python | default('/usr/bin/python3') }}"
# The extended resource names that the kubelet accepts. None has a character that is special in a unit file.
bcd_device_plugin_name_pattern: "(?!requests[.]|.*kubernetes[.]io/)(?=[^/]{1,244}/)\
  [a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*\
  /[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?\\Z"
bcd_device_plugin_invalid_names: >-
  {{ [bcd_device_plugin_gpu_resource, bcd_device_plugin_mig_resource, bcd_device_plugin_slot_resource]
     | map('string') | reject('match', bcd_device_plugin_name_pattern) | list }}
# The units in which Kubernetes distributions run the kubelet.
bcd_device_plugin_known_kubelets:
  - kubelet.service
  - rke2-agent.service
  - rke2-server.service
  - k3s-agent.service
  - k3s.service
  - k0sworker.service
  - k0scontroller.service
  - snap.microk8s.daemon-kubelite.service
