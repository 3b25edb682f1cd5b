#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: _unit_files
short_description: Enable bcd's own services, and reload systemd if that is safe (private)
version_added: 1.1.0
description:
  - Only the collection's own roles may use this module. It can change in any release.
options:
  units:
    description: The systemd units of one service. Only the first is enabled or disabled.
    type: list
    elements: str
    required: true
  state:
    description: Whether the files are about to be installed, are installed, are about to be removed, or are removed.
    type: str
    choices: [planned, enabled, disabled, removed]
    default: enabled
  written:
    description: Whether this run has changed one of the files.
    type: bool
    default: false
  text:
    description: The planned text of the first file. The module fails if systemd would have to keep an earlier one.
    type: str
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Enable the agent
  bettercompute.bcd._unit_files:
    units: [bcd-agent.timer, bcd-agent.service]
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

OPTIONS = {
    "units": {"type": "list", "elements": "str", "required": True},
    "state": {"type": "str", "choices": ["planned", "enabled", "disabled", "removed"], "default": "enabled"},
    "written": {"type": "bool", "default": False},
    "text": {"type": "str"},
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.unit_files import unit_files_result

    module = create_module(OPTIONS)
    exit_with(module, unit_files_result(machine.open_machine(), module.params, module.check_mode))


if __name__ == "__main__":
    main()
