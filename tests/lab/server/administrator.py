# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run the manual's commands on the server, from a folder with the manual's files."""

from __future__ import annotations

import re
import shlex
import subprocess
import time
from typing import NamedTuple

import yaml

from tests import manual
from tests.lab.server import archive
from tests.real.container import ansible_environment

INVENTORY = "gpus.yml"
PLAN, CONVERGE = map(manual.readme_command, ("plan", "converge"))
PATCH_DAY = ["ansible-playbook", "-i", INVENTORY, "bettercompute.bcd.patch"]
REBOOT = ["ansible-playbook", "-i", INVENTORY, "bettercompute.bcd.reboot"]


class Run(NamedTuple):
    """The exit status of a playbook, and all that it printed."""

    rc: int
    output: str

    @property
    def text(self):
        """The output as one line with single spaces."""
        return " ".join(self.output.split())

    @property
    def advice(self):
        """The commands for the host that the run printed, in order."""
        return list(dict.fromkeys(re.findall(r"`([^`']+)`", self.text)))

    @property
    def next_command(self):
        """The playbook's command that the summary ends with."""
        return shlex.split(re.search(r"^Next: .*?(ansible-playbook [^\n]+)", self.output, re.MULTILINE | re.DOTALL)[1])


class Administrator:
    """Has the README's inventory, with Debian's branch and a mirror. Every run is appended to the file `log`."""

    def __init__(self, server, folder, log):
        self.folder, self.log = folder, log
        self.overrides = {
            "nvidia-driver": {"branch": archive.driver_version().partition(".")[0], "repository": archive.mirror()},
            "container-toolkit": {"repository": archive.mirror()},
        }
        self._write(INVENTORY, manual.FILES[INVENTORY])
        self._write("ansible.cfg", f"[ssh_connection]\nssh_args = -F {server.ssh_config}\npipelining = true\n")
        log.write_text("")

    def run(self, command):
        variables = {"ansible_user": "admin", "bcd_converge_overrides": self.overrides}
        self._write("host_vars/gpu-01.yml", yaml.safe_dump(variables))
        environment = {
            **ansible_environment(),
            "ANSIBLE_CONFIG": str(self.folder / "ansible.cfg"),
            "ANSIBLE_CALLBACKS_ENABLED": "bettercompute.bcd.pass_report",
            "ANSIBLE_TIMEOUT": "120",
        }
        del environment["PYTHONPATH"]  # the simulator's hook
        with self.log.open("a+") as log:
            print(f"{time.strftime('%X')} $ {shlex.join(command)}", file=log, flush=True)
            start = log.tell()
            done = subprocess.run(
                command, cwd=self.folder, env=environment, input=b"", stdout=log, stderr=log, timeout=3600, check=False
            )
            log.seek(start)
            output = log.read()
        print(output)
        return Run(done.returncode, output)

    def _write(self, name, text):
        (self.folder / name).parent.mkdir(exist_ok=True)
        (self.folder / name).write_text(text)
