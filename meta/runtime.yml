# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
requires_ansible: ">=2.16.0"
plugin_routing:
  # For the AWX inventory sync, which must fail in an image without this collection
  inventory:
    _ini:
      redirect: ansible.builtin.ini
    _yaml:
      redirect: ansible.builtin.yaml
action_groups:
  # One module a unit of the host's configuration, in the order in which they converge.
  units:
    - kernel_modules
    - sysctl
    - hugepages
    - cpu
    - iommu
    - kernel_arguments
    - vfio
    - nvidia_driver
    - fabric_manager
    - gpu_settings
    - mig_layout
    - gpu_sharing
    - container_toolkit
    - k8s_join
  # Every module of the collection. Each accepts max_disruption and signed_spec, so that defaults for the group fit all.
  all:
    - kernel_modules
    - sysctl
    - hugepages
    - cpu
    - iommu
    - kernel_arguments
    - vfio
    - nvidia_driver
    - fabric_manager
    - gpu_settings
    - mig_layout
    - gpu_sharing
    - container_toolkit
    - k8s_join
    - cdi_holds
    - gpu_health
    - gpu_reset
    - gpu_verify
    - host_doctor
    - host_gather
    - host_info
    - host_plan
    - host_reapply
    - host_section
    - host_status
    - host_intent
    - host_config
    - kube_node
    - rollout_state
    - save_inventory
    - slurm_gres
    - slurm_node
    - save_report
    - sign_spec
