# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: rollout_pass
  short_description: Decide what follows from a pass in a rollout
  version_added: 1.0.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.rollout), which does not use it. It keeps working.
    - Judges the units that a pass applied.
  options:
    _input:
      description: The registered result of M(bettercompute.bcd.host_section) or of a rollback.
      type: dict
      required: true
    only:
      description: The units that count. By default all do.
      type: list
      elements: str
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show whether the host must reboot
    ansible.builtin.debug:
      msg: "{{ (result | bettercompute.bcd.rollout_pass).needs_reboot }}"

RETURN:
  _value:
    description: The decision.
    type: dict
    contains:
      problem:
        description: Why the units have not converged, or an empty string.
        type: str
      needs_drain:
        description: Whether the remaining work would disturb the host's workloads.
        type: bool
      needs_reboot:
        description: Whether a reboot is needed, and the driver did not fail to install.
        type: bool
      is_settling:
        description: Whether the units only wait for something to become ready.
        type: bool
