#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: _uninstall
short_description: Remove bcd's programs, services, package locks and state (private)
version_added: 1.3.0
description:
  - Only the playbook uninstall may use this module. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Uninstall bcd
  bettercompute.bcd._uninstall:
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.uninstall.run import uninstall_result

    module = create_module({})
    exit_with(module, uninstall_result(module.check_mode))


if __name__ == "__main__":
    main()
