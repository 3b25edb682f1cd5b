#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: _dra_check
short_description: Check that the DRA driver can be turned on or removed (private)
version_added: 1.1.0
description:
  - Only the role bcd_device_plugin may use this module. It can change in any release.
options:
  removal:
    description: Whether to check that no pod depends on the driver, instead of that the cluster has DRA.
    type: bool
    default: false
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Check that the cluster has DRA
  bettercompute.bcd._dra_check:
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

OPTIONS = {"removal": {"type": "bool", "default": False}}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.dra_check import check_result

    module = create_module(OPTIONS)
    exit_with(module, check_result(module.params["removal"]))


if __name__ == "__main__":
    main()
