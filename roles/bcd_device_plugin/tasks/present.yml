# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Find the API of an installed service
  ansible.builtin.include_tasks:
    file: find_api.yml
  when: bcd_device_plugin_policy_api is defined
- name: Validate the API
  ansible.builtin.import_tasks:
    file: check_api.yml

- name: Validate the resource names
  ansible.builtin.assert:
    that: bcd_device_plugin_invalid_names == []
    fail_msg: >-
      Invalid resource name {{ bcd_device_plugin_invalid_names | map('to_json') | join(', ') }}: use a domain other
      than kubernetes.io and a name, such as nvidia.com/gpu.
    quiet: true

- name: Validate the kubelet's services
  ansible.builtin.assert:
    that:
      - bcd_device_plugin_kubelet_services is not string
      - bcd_device_plugin_kubelet_services | map('string') | reject('match', '[-\\w.@:]+[.]service\\Z') | list == []
    fail_msg: >-
      Invalid bcd_device_plugin_kubelet_services {{ bcd_device_plugin_kubelet_services | to_json }}: use a list of
      units, such as k3s-gpu.service.
    quiet: true

- name: Check for grpcio
  ansible.builtin.command:
    argv: ["{{ bcd_device_plugin_python }}", -I, -c, from grpc import server]
  changed_when: false
  failed_when: false
  check_mode: false
  register: bcd_device_plugin_grpcio

- name: Install and verify grpcio
  when: bcd_device_plugin_grpcio.rc != 0
  environment:
    NEEDRESTART_SUSPEND: "1"  # the installation must restart no other service
  block:
    - name: Install grpcio
      ansible.builtin.package:
        name: "{{ bcd_device_plugin_grpcio_package }}"
        state: present
      # Ansible puts a task's environment on the command line, so a proxy with a login is left out.
      environment: >-
        {{ {'http_proxy': bcd_config_proxy, 'https_proxy': bcd_config_proxy,
            'no_proxy': [bcd_config_no_proxy | default([])] | flatten | join(',')}
           if bcd_config_proxy | default('') and '@' not in bcd_config_proxy else {} }}

    - name: Check for grpcio again
      ansible.builtin.command:
        argv: ["{{ bcd_device_plugin_python }}", -I, -c, from grpc import server]
      changed_when: false
  rescue:
    - name: Report the missing library
      ansible.builtin.fail:
        msg: >-
          The device plugin needs grpcio for {{ bcd_device_plugin_python }}, and the package
          {{ bcd_device_plugin_grpcio_package }} did not provide it. Enable the repository that has it (EPEL on the
          RHEL family), or set bcd_device_plugin_grpcio_package. The error was:
          {{ ansible_failed_result.stderr | default('', true) | default(ansible_failed_result.msg, true) }}

# The first role that needs the program installs it, once per run.
- name: Install the bcd program
  ansible.builtin.include_role:
    name: bettercompute.bcd.bcd_program
  when: bcd_program_installed is undefined

- name: Check that a new API or resource name can take effect
  bettercompute.bcd._unit_files:
    units: [bcd-device-plugin.service]
    state: planned
    text: "{{ lookup('ansible.builtin.template', 'bcd-device-plugin.service.j2') }}"

- name: Install bcd-device-plugin.service
  ansible.builtin.template:
    src: bcd-device-plugin.service.j2
    dest: "{{ bcd_device_plugin_unit }}"
    owner: root
    group: root
    mode: "0644"
  register: bcd_device_plugin_service

# In check mode the unit file is not written, so systemd may not know the unit.
- name: Enable bcd-device-plugin.service
  bettercompute.bcd._unit_files:
    units: [bcd-device-plugin.service]
    written: "{{ bcd_device_plugin_service is changed }}"
  when: not (ansible_check_mode and bcd_device_plugin_service is changed)
  register: bcd_device_plugin_known

# needs_restart covers the settings of an interrupted run, even after someone else's reload. A new program needs no
# restart: it takes over from the running one.
- name: Start bcd-device-plugin.service
  ansible.builtin.systemd_service:
    name: bcd-device-plugin.service
    state: >-
      {{ 'restarted' if bcd_device_plugin_service is changed
         or bcd_device_plugin_known.needs_restart | default(false) else 'started' }}
  when: not (ansible_check_mode and bcd_device_plugin_service is changed)
