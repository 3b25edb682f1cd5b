# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# Tests the role in an unprivileged Docker container. MOLECULE_IMAGE chooses another image, which needs Python.
---
prerun: false
ansible:
  env:
    ANSIBLE_PIPELINING: "true"
  executor:
    args:
      ansible_playbook:
        - --inventory=${MOLECULE_SCENARIO_DIRECTORY}/inventory
scenario:
  test_sequence: [destroy, create, converge, idempotence, verify, destroy]
verifier:
  name: testinfra
