#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: _gather
short_description: Read the section that describes a configured host (private)
version_added: 2.0.0
description:
  - Returns the C(units), as their modules do with C(state=gathered), and C(notes) on what it left out.
  - Only the collection's own playbooks may use this module. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Read the host's settings
  bettercompute.bcd._gather:
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather_section import (
        gathered_section_result,
    )
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with

    exit_with(create_module({}), gathered_section_result())


if __name__ == "__main__":
    main()
