# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connect to a simulated host. Every command runs inside the host's tree, in a mount namespace.

If the kernel refuses to create a namespace, this collection's modules run against the tree through the hook (`hook/`)
and everything else is refused, so that no playbook can reach the machine that runs the tests.
"""

from __future__ import annotations

DOCUMENTATION = """
name: sim
short_description: run tasks inside a simulated host
description:
  - Enters a directory tree that plays a whole machine; see tests/sim/README.md.
author: bettercompute
extends_documentation_fragment:
  - connection_pipelining
options:
  tree:
    description: The directory that holds the simulated host.
    type: path
    required: true
    vars:
      - name: sim_tree
  user:
    description: The account that connects, root or any other name; another than root needs become to be root.
    default: root
    vars:
      - name: sim_user
  account:
    description:
      - An account of the host's /etc/passwd that connects in place of O(user), and is held to its own rights by this
        machine's kernel. Only where ansible itself runs as root.
    vars:
      - name: sim_account
  interpreter:
    description: The Python that modules run with; it is bound into the tree where it lies outside /usr.
    vars:
      - name: ansible_python_interpreter
  hook:
    description:
      - Whether Python starts with the simulator's hook. Without it the interpreter has imported nothing, as on a real
        host, but kernel files are plain files, no fault strikes and nothing stands in for the network.
    type: bool
    default: true
    vars:
      - name: sim_hook
  groups:
    description: The cgroup.procs files that each command joins, so that a benchmark can tell hosts from the controller.
    default: ""
    env:
      - name: SIM_GROUPS
  become_success_timeout:
    description: Seconds to wait for become.
    type: int
    default: 10
  become_strip_preamble:
    description: Strip what become prints.
    type: bool
    default: true
"""

import os
import re
import shlex
import sys
import time
import typing as t

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.plugins.connection.local import Connection as Local
from ansible.utils.display import Display

SIM = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
sys.path.insert(0, os.path.dirname(os.path.dirname(SIM)))

from tests.sim import mode
from tests.sim.mapped import commands
from tests.sim.paths import ENTER, inside

display = Display()
ANOTHER_UID = "1000"
HOOKED = "/.sim/venv/bin/python"
IS_MAPPED = bool(mode.refusal())  # Ansible imports the plugin before it forks, so a run probes once


class Connection(Local):
    """A simulated host."""

    transport = "sim"
    has_pipelining = True

    @property
    def default_user(self) -> str:
        """Who is let in: what Ansible compares become_user with."""
        return str(self.get_option("account") or self.get_option("user"))

    @default_user.setter
    def default_user(self, name: str) -> None:
        """What the parent finds out about the account that runs ansible means nothing inside."""

    def _connect(self) -> t.Any:
        super()._connect()  # takes remote_user from default_user
        return self

    def exec_command(self, cmd: str, in_data: bytes | None = None, sudoable: bool = True) -> tuple[int, bytes, bytes]:
        """Run a command inside; a host that is down, or that never came back from a reboot, does not answer."""
        self._answers()
        join = "".join(f"echo $$ > {shlex.quote(file)}; " for file in self.get_option("groups").split())
        if " " in self._python():  # older versions of Ansible do not quote it
            cmd = cmd.replace(self._python(), HOOKED if self.get_option("hook") else "/.sim/python")
        line = self._mapped(cmd) if IS_MAPPED else self._inside(cmd)
        rc, out, err = super().exec_command(join + line, in_data=in_data, sudoable=sudoable)
        if rc == 125 and err.startswith(b"sim: "):
            raise AnsibleError(err.decode(errors="replace").strip())
        return rc, out, err

    def put_file(self, in_path: str, out_path: str) -> None:
        """Copy a file in."""
        self._answers()
        super().put_file(in_path, inside(self._tree(), out_path))

    def fetch_file(self, in_path: str, out_path: str) -> None:
        """Copy a file out."""
        self._answers()
        Local.put_file(self, inside(self._tree(), in_path), out_path)

    def _tree(self) -> str:
        return os.path.realpath(str(self.get_option("tree")))

    def _python(self) -> str:
        named = self.get_option("interpreter")
        return str(named) if named and named.startswith("/") else sys.executable

    def _answers(self) -> None:
        try:
            with open(os.path.join(self._tree(), "var/lib/sim/down"), encoding="ascii") as mark:
                until = float(mark.read())
        except FileNotFoundError:
            return
        if time.time() < until:
            raise AnsibleConnectionFailure(f"{self._tree()}: the simulated host is down")

    def _is_root(self, cmd: str) -> bool:
        return self.default_user == "root" or bool(self.become and "BECOME-SUCCESS" in cmd)

    def _inside(self, cmd: str) -> str:
        words = [*ENTER, self._tree(), "--python", self._python()]
        if not self._is_root(cmd):
            account = self.get_option("account")
            words += ["--account", str(account)] if account else ["--uid", ANOTHER_UID]
        if not self.get_option("hook"):
            return shlex.join([*words, "--", "/usr/bin/env", "-u", "PYTHONPATH", "/bin/sh", "-c", cmd])
        # A Python that heeds no variable has the hook by this one, which is the same.
        return shlex.join([*words, "--", "/bin/sh", "-c", cmd.replace(f"{self._python()} -I ", f"{HOOKED} -I ")])

    def _mapped(self, cmd: str) -> str:
        """Return a line that runs a pipelined module with the hook. Neither `cmd` nor its sudo runs on this machine."""
        display.v(f"{self._tree()}: mapped, not entered: no namespace can be made here")
        become = "".join(f"echo {marker}; " for marker in re.findall(r"BECOME-SUCCESS-\w+", cmd))
        if "/usr/local/sbin/bcd request" in cmd:
            return become + "cat > /dev/null; exit 127"  # the host has no bcd program, so the module runs
        *assignments, program = _innermost_command(cmd)
        if assignments == ["echo"] and program.startswith("~"):
            return become + "echo /root"
        if program not in (self._python(), HOOKED) or not all(re.match(r"\w+=", word) for word in assignments):
            raise AnsibleError(f"no namespace can be made here, and outside of one this is refused: {cmd[:200]}")
        variables = {
            **commands.environment(self._tree()),
            "SIM_UID": "0" if self._is_root(cmd) else ANOTHER_UID,
            "PYTHONPATH": os.path.join(SIM, "hook"),
        }
        assignments += [f"{name}={value}" for name, value in variables.items()]
        return become + "umask 022; " + shlex.join(["env", "-i", *assignments, self._python()])


def _innermost_command(cmd: str) -> list[str]:
    """Return the words of a command without the shells, the become method and the `sleep 0` that Ansible adds."""
    words = shlex.split(re.sub(r"echo BECOME-SUCCESS-\w+ ;| && sleep 0", "", cmd))
    while words[-3:-1] == ["/bin/sh", "-c"]:
        words = shlex.split(words[-1])
    return words
