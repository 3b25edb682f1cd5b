# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The work of first_converge.py, as a careful playbook does it without bcd: no facts, one index refresh, one
# transaction after the pin, and one initramfs build.
- name: Set up a GPU server with ordinary tasks
  hosts: all
  gather_facts: false
  vars:
    modules: "{{ bcd_converge_units['kernel-modules'].load }}"
    driver: "{{ bcd_converge_units['nvidia-driver'] }}"
    driver_packages: [nvidia-driver-cuda, nvidia-kernel-open-dkms]
  tasks:
    - name: Load the kernel modules at boot
      ansible.builtin.copy:
        dest: /etc/modules-load.d/site.conf
        content: "{{ modules | join('\n') }}\n"
        mode: "0644"
    - name: Load the kernel modules
      ansible.builtin.command:
        cmd: modprobe {{ item }}
        creates: /sys/module/{{ item }}
      loop: "{{ modules }}"
    - name: Set the sysctls
      ansible.posix.sysctl:
        name: "{{ item.key }}"
        value: "{{ item.value }}"
        sysctl_file: /etc/sysctl.d/90-site.conf
      loop: "{{ bcd_converge_units.sysctl | dict2items }}"
    - name: Blacklist nouveau
      ansible.builtin.copy:
        dest: /etc/modprobe.d/nouveau.conf
        content: "blacklist nouveau\noptions nouveau modeset=0\n"
        mode: "0644"
      notify: Rebuild the initramfs
    - name: Add NVIDIA's key
      ansible.builtin.copy:
        dest: /etc/apt/keyrings/nvidia.asc
        content: "{{ driver.repository.key }}"
        mode: "0644"
    - name: Add NVIDIA's repository
      ansible.builtin.copy:
        dest: /etc/apt/sources.list.d/nvidia.list
        content: "deb [signed-by=/etc/apt/keyrings/nvidia.asc] {{ driver.repository.url }} /\n"
        mode: "0644"
    - name: Pin the driver's branch
      ansible.builtin.apt:
        name: nvidia-driver-pinning-{{ driver.branch }}
        update_cache: true
    - name: Install the kernel headers, the driver and the toolkit
      ansible.builtin.apt:
        name: "{{ ['linux-headers-' ~ kernel_release, 'nvidia-container-toolkit'] + driver_packages }}"
        install_recommends: false
    - name: Hold the driver
      ansible.builtin.dpkg_selections:
        name: "{{ item }}"
        selection: hold
      loop: "{{ driver_packages }}"
    - name: Load the driver
      ansible.builtin.shell:
        cmd: modprobe nvidia && modprobe nvidia_uvm && nvidia-modprobe -u -c 0 && nvidia-modprobe -c 0 -c 255
        creates: /dev/nvidia0
    - name: Start the persistence daemon
      ansible.builtin.systemd_service:
        name: nvidia-persistenced
        enabled: true
        state: started
    - name: Generate the CDI specification
      ansible.builtin.shell:
        cmd: mkdir -p /etc/cdi && nvidia-ctk cdi generate --format=json --output=/etc/cdi/nvidia.json
        creates: /etc/cdi/nvidia.json
    - name: Let containerd use the specification
      ansible.builtin.blockinfile:
        path: /etc/containerd/config.toml
        insertafter: '\[plugins."io.containerd.grpc.v1.cri"\]'
        block: enable_cdi = true
      notify: Restart containerd
  handlers:
    - name: Restart containerd
      ansible.builtin.systemd_service:
        name: containerd
        state: restarted
    - name: Rebuild the initramfs
      ansible.builtin.command: update-initramfs -u -k all
      changed_when: true
