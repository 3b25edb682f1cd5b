# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Configuration shared by the scenarios. Each role has one, which tests/real/systemd/test_molecule.py runs: it starts a
# container with real systemd and passes its inventory in BCD_MOLECULE_INVENTORY. `hardware` makes its own inventory.
---
prerun: false
shared_state: false
dependency:
  name: galaxy
  enabled: false
driver:
  name: default
ansible:
  env:
    ANSIBLE_CONFIG: ${MOLECULE_PROJECT_DIRECTORY}/ansible.cfg
    ANSIBLE_COLLECTIONS_PATH: ${MOLECULE_PROJECT_DIRECTORY}/.build
  executor:
    args:
      ansible_playbook:
        - --inventory=${BCD_MOLECULE_INVENTORY}
scenario:
  test_sequence:
    - converge
    - idempotence
    - verify
verifier:
  name: testinfra
