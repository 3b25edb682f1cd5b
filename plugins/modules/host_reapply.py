#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_reapply
short_description: Apply the units that waited on a reboot
version_added: 1.0.0
description:
  - Applies the units that needed a reboot, and the units that waited for those, from the host's last accepted input.
    The C(bettercompute.bcd.reboot) playbook does the same before it returns a host to service.
  - V(fabric-manager), V(gpu-settings), V(mig-layout), V(gpu-sharing) and V(container-toolkit) wait for
    V(nvidia-driver). The last two also wait for V(mig-layout), and V(sysctl) waits for V(kernel-modules).
  - Stays within the disruption limit that came with the input. Removes no unit, and leaves the host's list of pending
    reboots unchanged.
  - Requires root, and does not use the helper.
options:
  rebooted_for:
    description: The units that needed the reboot, as in the fact of that name from M(bettercompute.bcd.host_info).
    type: list
    elements: str
    required: true
  max_disruption:
    description: A lower disruption limit than that of the accepted input. It cannot raise that limit.
    type: str
    choices: [none, service, gpu]
    default: gpu
  signed_spec:
    description: Ignored. A host that requires signatures applies its last accepted spec, and verifies it again.
    type: dict
extends_documentation_fragment:
  - bettercompute.bcd.attributes
seealso:
  - module: bettercompute.bcd.host_section
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Bring Fabric Manager and the CDI spec up to the driver that the reboot loaded
  bettercompute.bcd.host_reapply:
    rebooted_for: [nvidia-driver]
  become: true
"""

RETURN = r"""
units:
  description: The result of each unit that was applied, as in M(bettercompute.bcd.host_section).
  returned: always
  type: list
  elements: dict
not_ready:
  description: The messages of the GPU units that still wait with the reason V(NotReady), for which a retry may help.
  returned: always
  type: list
  elements: str
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "rebooted_for": {"type": "list", "elements": "str", "required": True},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply_result

    module = create_module(OPTIONS)
    exit_with(module, reapply_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
