# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The image that AWX runs the playbooks in. Takes the tarball of `make build`; `make execution-environment` lays the
# context for it in .build/execution-environment, and there `podman build -f Containerfile .` makes the image.
---
version: 3
images:
  base_image:
    # Any image with dnf whose repositories have what bindep.txt names. One with microdnf alone, as ee-minimal of the
    # registry of automation controller, takes `options: {package_manager_path: /usr/bin/microdnf}` besides; leave out
    # python_interpreter, ansible_core and ansible_runner there, which that image brings.
    name: quay.io/centos/centos:stream9
dependencies:
  python_interpreter:
    package_system: python3.12
    python_path: /usr/bin/python3.12
  ansible_core:
    # Resolves to 2.21 on Python 3.12. For 2.22, use a base image that has Python 3.13.
    package_pip: ansible-core>=2.16
  ansible_runner:
    package_pip: ansible-runner>=2.4
  galaxy:
    collections:
      - name: collections/bettercompute-bcd-3.0.0.tar.gz
        type: file
  # The Python requirements come from the collection's meta/execution-environment.yml.
  system: bindep.txt
additional_build_files:
  - src: ../.build/dist/bettercompute-bcd-3.0.0.tar.gz
    dest: collections
