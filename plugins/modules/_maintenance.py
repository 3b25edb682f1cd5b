#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: _maintenance
short_description: Lease and probe a host for a maintenance playbook (private)
version_added: 1.1.0
description:
  - Only the collection's own playbooks may use this module. It can change in any release.
options:
  run:
    description: The ID of the run.
    type: str
    default: ""
  holder:
    description: A description of the run, for other operators.
    type: str
    default: ""
  lock_timeout:
    description: The seconds for which passes wait for the host's lock while the lease lasts.
    type: int
    default: 0
  lease:
    description: What to do with the host's lease. The lease of another live run is returned, and never changed.
    type: str
    choices: [read, hold, release]
    default: read
  request:
    description: The name of a function in C(maintenance/request.py). Without one, only the lease is handled.
    type: str
  arguments:
    description: The arguments of that function.
    type: dict
    default: {}
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Probe the host
  bettercompute.bcd._maintenance:
    request: probe
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

OPTIONS = {
    "run": {"type": "str", "default": ""},
    "holder": {"type": "str", "default": ""},
    "lock_timeout": {"type": "int", "default": 0},
    "lease": {"type": "str", "choices": ["read", "hold", "release"], "default": "read"},
    "request": {"type": "str"},
    "arguments": {"type": "dict", "default": {}},
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.request import maintenance_result

    module = create_module(OPTIONS)
    exit_with(module, maintenance_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
