# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _program."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _program
short_description: Build the bcd program as a file on the controller
version_added: 2.0.0
description:
  - Private to the collection. It can change in any release.
  - Builds the C(bcd) program, a Python zip application, from the collection's code and returns its path.
  - The build is reproducible, so a collection version gives the same bytes on every controller.
  - The file is in Ansible's local temporary directory, and is deleted when the run ends.
options:
  _terms:
    description: This lookup takes no terms.
    required: false
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Save the program for a host that the controller cannot reach
  ansible.builtin.copy:
    src: "{{ lookup('bettercompute.bcd._program').path }}"
    dest: /srv/bcd.pyz
    mode: "0644"
  delegate_to: localhost
"""

RETURN = r"""
_raw:
  description: The program.
  type: list
  elements: dict
  contains:
    path:
      description: The path of the file on the controller.
      type: str
    version:
      description: The version of the collection.
      type: str
    sha256:
      description: The SHA-256 digest of the file, in hexadecimal.
      type: str
"""

import os
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.files import PRIVATE, write_atomically
from ..plugin_utils.transport.program import program


class LookupModule(LookupBase):
    """Build the program."""

    def run(self, terms: list[Any], variables: Any = None, **options: Any) -> list[dict[str, str]]:
        """Return one entry. The first worker that needs the file writes it atomically."""
        if terms or options:
            raise AnsibleError("The _program lookup takes no terms or options. Remove them.")
        built = program()
        path = os.path.join(constants.DEFAULT_LOCAL_TMP, built.name)
        if not os.path.exists(path):
            write_atomically(Path(path), built.data, PRIVATE)
        return [{"path": path, "version": built.version, "sha256": built.sha256}]
