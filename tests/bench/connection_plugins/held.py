# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run commands on a simulated host whose namespace tests/bench/hold_namespaces.py keeps open."""

from __future__ import annotations

DOCUMENTATION = """
name: held
short_description: run tasks inside a simulated host that is measured
description: Moves each command into the hosts' control groups, then into the host's namespace.
author: bettercompute
extends_documentation_fragment:
  - connection_pipelining
options:
  tree:
    description: The directory of the simulated host.
    vars: [{name: held_tree}]
  pid:
    description: The process that stays inside.
    vars: [{name: held_pid}]
  groups:
    description: The cgroup.procs files to join, separated by spaces.
    vars: [{name: held_groups}]
"""

import os
import re
import subprocess

from ansible.plugins.connection.local import Connection as Local

ENTER = 'for file in $1; do echo $$ > "$file"; done; ulimit -n 1024; exec nsenter -t "$2" -m -u -r -w /bin/sh -c "$3"'
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C.UTF-8"}


class Connection(Local):
    transport = "held"
    has_pipelining = True

    def exec_command(self, cmd, in_data=None, sudoable=True):
        if "BENCH_IMPORT_LOG" not in os.environ:
            return self._enter(cmd, in_data)
        status, stdout, stderr = self._enter(cmd.replace(" -I ", " -v -I "), in_data)
        with open(os.environ["BENCH_IMPORT_LOG"], "ab") as log:
            log.writelines(b"host %s\n" % name for name in re.findall(rb"(?m)^import '(.+?)'", stderr))
        return status, stdout, b""

    def _enter(self, cmd, in_data):
        command = ["/bin/sh", "-c", ENTER, "sh", self.get_option("groups"), str(self.get_option("pid")), cmd]
        done = subprocess.run(command, input=in_data or b"", capture_output=True, env=ENVIRONMENT, cwd="/", check=False)
        return done.returncode, done.stdout, done.stderr

    def put_file(self, in_path, out_path):
        super().put_file(in_path, self.get_option("tree") + out_path)
