# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The Ansible connection to a container of tests/real/container.py."""

from __future__ import annotations

import subprocess
from pathlib import Path

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.plugins.connection import ConnectionBase

DOCUMENTATION = """
name: container
short_description: Run tasks in a test container
description: Runs commands through the container's C(enter) script. Become works without a password only.
extends_documentation_fragment: [connection_pipelining]
options:
  enter:
    description: The path of the container's C(enter) script.
    required: true
    vars: [{name: container_enter}]
  remote_user:
    description: The account in the container.
    default: root
    vars: [{name: ansible_user}]
"""


class Connection(ConnectionBase):
    transport = "container"
    has_pipelining = True

    def _connect(self):
        self._connected = True
        return self

    def exec_command(self, cmd, in_data=None, sudoable=True):
        super().exec_command(cmd, in_data=in_data, sudoable=sudoable)
        return self._run(["sh", "-c", cmd], in_data)

    def put_file(self, in_path, out_path):
        self._transfer(["sh", "-c", 'cat >"$0"', out_path], Path(in_path).read_bytes())

    def fetch_file(self, in_path, out_path):
        Path(out_path).write_bytes(self._transfer(["cat", in_path]))

    def close(self):
        self._connected = False

    def _run(self, command, data):
        argv = [self.get_option("enter"), self.get_option("remote_user"), *command]
        done = subprocess.run(argv, input=data or b"", capture_output=True, check=False)
        if done.returncode == 255:  # as with ssh
            raise AnsibleConnectionFailure(done.stderr.decode(errors="replace"))
        return done.returncode, done.stdout, done.stderr

    def _transfer(self, command, data=None):
        status, output, errors = self._run(command, data)
        if status:
            raise AnsibleError(f"Cannot transfer {command[-1]}: {errors.decode(errors='replace')}")
        return output
