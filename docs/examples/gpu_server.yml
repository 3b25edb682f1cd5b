# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Turns a bare Ubuntu or Debian host into a GPU server, and reboots it if needed. See docs/getting-started.md.
---
- name: Install Docker, and add NVIDIA's repository
  hosts: all
  vars:
    cuda_repositories: "{{ cuda_mirror | default('https://developer.download.nvidia.com/compute/cuda/repos') }}"
    is_ubuntu: "{{ ansible_facts.distribution == 'Ubuntu' }}"
    ubuntu: ubuntu{{ ansible_facts.distribution_version | replace('.', '') }}
    debian: debian{{ ansible_facts.distribution_major_version }}
    architecture: "{{ ansible_facts.architecture | replace('aarch64', 'sbsa') }}"
    cuda_repository: "{{ cuda_repositories }}/{{ ubuntu if is_ubuntu else debian }}/{{ architecture }}"
  tasks:
    - name: Preview only bcd, because a bare host has no package index
      when: ansible_check_mode
      ansible.builtin.meta: end_play

    - name: Install Docker
      ansible.builtin.apt:
        name: [docker.io, xz-utils] # Ansible needs xz to read cuda-keyring
        update_cache: true
        install_recommends: true # Debian 13 only recommends the docker command
        fail_on_autoremove: true # never replace another Docker

    # cuda-keyring gives NVIDIA's packages priority 600. apt takes the first file that matches.
    - name: Prefer Ubuntu's driver packages to NVIDIA's
      when: is_ubuntu
      ansible.builtin.copy:
        dest: /etc/apt/preferences.d/00-prefer-ubuntu
        mode: "0644"
        content: |
          Package: *
          Pin: release l=NVIDIA CUDA
          Pin-Priority: 400

    - name: Add NVIDIA's repository
      ansible.builtin.apt:
        deb: "{{ cuda_repository }}/cuda-keyring_1.1-1_all.deb"

- name: Install the driver and the container toolkit
  ansible.builtin.import_playbook: bettercompute.bcd.converge
  vars: &units
    bcd_converge_units:
      nvidia-driver:
        branch: "595"
        repository: vendor
        hold: true # no other package or update may change the driver
      fabric-manager: {} # does nothing without NVSwitches
      container-toolkit:
        repository: vendor
        cdiOnly: false # allows `docker run --gpus`
        defaultRuntime: true

- name: Reboot the hosts that need it
  ansible.builtin.import_playbook: bettercompute.bcd.reboot
  vars: *units

- name: Install CUDA and DCGM, and try a container
  hosts: all
  gather_facts: false
  tasks:
    - name: End a preview, which has not added the repository
      when: ansible_check_mode
      ansible.builtin.meta: end_play

    - name: Install the CUDA toolkit and DCGM
      ansible.builtin.apt:
        name: [cuda-toolkit-13-2, datacenter-gpu-manager-4-cuda13] # `cuda` would bring a driver of its own
        update_cache: true
        install_recommends: true
        fail_on_autoremove: true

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
