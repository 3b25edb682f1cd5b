# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Turns a bare Ubuntu or Debian host into a GPU server, with the README's inventory. See docs/getting-started.md.
# It skips a host that has workloads, never replaces a driver that is in use, and reboots only to load the first one.
---
- name: Install Docker, the driver and the container toolkit
  hosts: all
  vars:
    cuda_repositories: "{{ cuda_mirror | default('https://developer.download.nvidia.com/compute/cuda/repos') }}"
    is_ubuntu: "{{ ansible_facts.distribution == 'Ubuntu' }}"
    ubuntu: ubuntu{{ ansible_facts.distribution_version | replace('.', '') }}
    debian: debian{{ ansible_facts.distribution_major_version }}
    architecture: "{{ ansible_facts.architecture | replace('aarch64', 'sbsa') }}"
    cuda_repository: "{{ cuda_repositories }}/{{ ubuntu if is_ubuntu else debian }}/{{ architecture }}"
    had_driver: "{{ before.ansible_facts.bcd.driver.loaded is not none }}"
  tasks:
    - name: Require the units
      when: "'nvidia-driver' not in bcd_converge_units | default({}, true)"
      ansible.builtin.fail:
        msg: bcd_converge_units has no nvidia-driver. Save gpus.yml from bcd's README, and pass -i gpus.yml.

    - name: Refuse bcd_hosts, which would override the hosts to reboot
      when: bcd_hosts is defined
      ansible.builtin.fail:
        msg: This playbook does not take bcd_hosts. Use --limit.

    - name: Read the driver and the GPUs' users
      bettercompute.bcd.host_info:
        availability: true
      register: before

    - name: List the running containers
      ansible.builtin.command:
        cmd: docker ps --format 'container {% raw %}{{.Names}}{% endraw %}'
        removes: /run/docker.pid
      check_mode: false
      changed_when: false
      register: containers

    - name: Find the workloads
      vars:
        tenants: "{{ before.ansible_facts.bcd.tenants | default([], true) }}"
        users: "{{ tenants | rejectattr('kind', 'in', ['service', 'client', 'unlisted', 'vfio']) }}"
        running: "{{ containers.stdout_lines | select('match', 'container ') | list }}"
      ansible.builtin.set_fact:
        workloads: "{{ running or users | map(attribute='description') | list }}"

    # Even a package can harm them: it reloads systemd, which takes the GPUs from `docker run --gpus`.
    - name: Report a host that is in service
      when: workloads | length > 0
      ansible.builtin.debug:
        msg:
          - "Skipped, because the host is in use: {{ workloads | join('; ') }}."
          - To apply the inventory, repeat your command with bettercompute.bcd.rollout as the playbook.
          - To install Docker, CUDA or DCGM, stop the workloads and run this playbook again.

    - name: Skip a host that is in service
      when: workloads | length > 0
      ansible.builtin.meta: end_host

    - name: Install Docker
      when: not ansible_check_mode # a bare host has no package index
      ansible.builtin.apt:
        name: [docker.io, xz-utils] # Ansible needs xz to read cuda-keyring
        update_cache: true
        install_recommends: true # Debian 13 only recommends the docker command
        fail_on_autoremove: true # never replace another Docker
      # A new host often installs its updates first, and lock_timeout does not cover every call of apt-get and dpkg.
      register: apt
      until: &unlocked apt is success or apt | string is not search('Could not get lock|locked by .* process')
      retries: 180

    # cuda-keyring gives NVIDIA's packages priority 600. apt takes the first file that matches.
    - name: Prefer Ubuntu's driver packages to NVIDIA's
      when: is_ubuntu
      ansible.builtin.copy:
        dest: /etc/apt/preferences.d/00-prefer-ubuntu
        mode: "0644"
        content: |
          Explanation: A branch that only NVIDIA offers needs a newer dkms than Ubuntu's.
          Package: dkms
          Pin: release l=NVIDIA CUDA
          Pin-Priority: 500

          Package: *
          Pin: release l=NVIDIA CUDA
          Pin-Priority: 400

    - name: Add NVIDIA's repository
      when: not ansible_check_mode
      ansible.builtin.apt:
        deb: "{{ cuda_repository }}/cuda-keyring_1.1-1_all.deb"
      register: apt
      until: *unlocked
      retries: 180

    - name: Apply the units
      ansible.builtin.import_role:
        name: bettercompute.bcd.bcd_converge
        rolespec_validate: false

    - name: Select a host whose first driver needs a reboot, or whose reboot an interrupted run has not verified
      vars:
        waiting: "{{ bcd_converge_status.units | selectattr('reboot_now') | map(attribute='unit') }}"
        needs_reboot: "{{ not had_driver and 'nvidia-driver' in waiting }}"
        was_rebooted: "{{ 'nvidia-driver' in before.ansible_facts.bcd.rebooted_for }}"
      when: needs_reboot or (was_rebooted and not bcd_converge_status.unconverged)
      ansible.builtin.group_by:
        key: first_driver
      changed_when: false

    - name: Fail a host whose first driver needs a reboot that would end running work
      when:
        - not (had_driver or ansible_check_mode or 'first_driver' in group_names)
        - "'nvidia-driver' in bcd_converge_status.unconverged"
      ansible.builtin.fail:
        msg: "{{ bcd_converge_status.section.message }}"

- name: Reboot those hosts
  ansible.builtin.import_playbook: bettercompute.bcd.reboot
  vars:
    bcd_hosts: "{{ 'first_driver' if 'first_driver' in groups else '!all' }}"
    bcd_reboot_request: "" # this is not patch day
    bcd_reboot_if_needed: false

- name: Install CUDA and DCGM, and try a container
  hosts: all
  gather_facts: false
  vars:
    # Driver 580 comes with CUDA 13.0. NVIDIA supports Debian 13 and Ubuntu 26.04 only later.
    cuda_versions: {"13": 13-2, "26": 13-3}
    cuda_toolkit: cuda-toolkit-{{ cuda_versions[ansible_facts.distribution_major_version] | default('13-0') }}
  tasks:
    - name: Skip a host that is in service, and end a preview
      when: workloads | length > 0 or ansible_check_mode
      ansible.builtin.meta: end_host

    - name: Install the CUDA toolkit and DCGM
      ansible.builtin.apt:
        name: ["{{ cuda_toolkit }}", datacenter-gpu-manager-4-cuda13] # `cuda` would bring a driver of its own
        update_cache: true
        install_recommends: true
        fail_on_autoremove: true
      register: apt
      until: *unlocked
      retries: 180

    - name: Start DCGM
      ansible.builtin.systemd_service:
        name: nvidia-dcgm
        enabled: true
        state: started

    - name: List the GPUs in a container
      ansible.builtin.command:
        cmd: docker run --rm --network none --gpus all {{ gpu_image | default('ubuntu') }} nvidia-smi -L
      changed_when: false
      register: gpus

    - name: Show the GPUs
      ansible.builtin.debug:
        var: gpus.stdout_lines
