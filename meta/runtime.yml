# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
requires_ansible: ">=2.16.0"
plugin_routing:
  filter:
    # The inventories that AWX has synced from a FleetConfig contain this name.
    host_units:
      redirect: bettercompute.bcd._host_units
    awx_problem:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.awx_setup.
    awx_step:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.awx_setup.
    fleet_report:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.plan or status, with bcd_report_dir.
    fleet_report_page:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.plan or status, with bcd_report_dir.
    from_host_section:
      tombstone:
        removal_version: 2.0.0
        warning_text: Give the section to host_section or host_plan as wire_units.
    hosts_that_hold:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.converge.
    layout_waits:
      tombstone:
        removal_version: 2.0.0
        warning_text: The modules host_section and host_plan report the wait in their results.
    plan_verdict:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.plan.
    reboot_elsewhere:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.reboot.
    reboot_end:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.reboot.
    reboot_plan:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.reboot.
    reboot_stays_up:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.reboot.
    reboot_turns:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.reboot.
    rollout_assess:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.rollout.
    rollout_obstacle:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.rollout.
    rollout_pass:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.rollout.
    rollout_plan:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.rollout.
    rollout_report:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.rollout.
    signed_body:
      tombstone:
        removal_version: 2.0.0
        warning_text: The lookup bettercompute.bcd.converge_units returns the units. The rest has no successor.
    to_host_section:
      tombstone:
        removal_version: 2.0.0
        warning_text: It has no successor. host_section and host_plan take the mapping itself as units.
    unit_tags:
      tombstone:
        removal_version: 2.0.0
        warning_text: It has no successor.
  lookup:
    # The inventories that AWX has synced from a FleetConfig contain this name.
    host_labels:
      redirect: bettercompute.bcd._host_labels
    check_vars:
      tombstone:
        removal_version: 2.0.0
        warning_text: It has no successor. The roles and playbooks check their own variables.
    program:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the role bettercompute.bcd.bcd_program. In a clone, make build writes the program's file.
    role_var:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the lookup bettercompute.bcd.converge_units for units, and ansible.builtin.vars otherwise.
    rollout_options:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.rollout.
  # For the AWX inventory sync, which must fail in an image without this collection
  inventory:
    _ini:
      redirect: ansible.builtin.ini
    _yaml:
      redirect: ansible.builtin.yaml
  modules:
    host_gather:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.adopt, or state=gathered of a unit's module.
    host_intent:
      tombstone:
        removal_version: 2.0.0
        warning_text: Give signed_spec to bettercompute.bcd.host_plan, or for holds to cdi_holds in check mode.
    host_reapply:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.reboot, or converge the host after its reboot.
    save_inventory:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.adopt.
    save_report:
      tombstone:
        removal_version: 2.0.0
        warning_text: Use the playbook bettercompute.bcd.plan or bettercompute.bcd.status.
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
  # Every public module. Each accepts max_disruption and signed_spec, so that defaults for the group fit all.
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
    - host_info
    - host_plan
    - host_section
    - host_status
    - host_config
    - kube_node
    - rollout_state
    - slurm_gres
    - slurm_node
    - sign_spec
