# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A user's Ansible project: the README's inventory and play, with the owner's host as gpu-01."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import testinfra
from testinfra.host import Host

from tests.manual import FILES, units_of

HOST = "gpu-01"
SSH_OPTIONS = "-o BatchMode=yes -o ServerAliveInterval=15"


class PlaybookFailed(Exception):
    """Ansible's output says why."""


class Project:
    """`variables` is the owner's file of further inventory variables, such as a mirror."""

    def __init__(self, folder: Path, ssh_name: str, variables: Path | None) -> None:
        self.folder = folder
        for name in ("gpus.yml", "site.yml"):
            (folder / name).write_text(FILES[name])
        host_vars = folder / "host_vars" / HOST
        host_vars.mkdir(parents=True)
        if variables:
            (host_vars / "1-owner.yml").symlink_to(variables)
        # The later file wins, so an address among the owner's variables does not replace the confirmed one.
        user, _, address = ssh_name.rpartition("@")
        connection = {
            "ansible_connection": "ssh",
            "ansible_host": address,
            "ansible_ssh_host": address,  # which outranks ansible_host
            "ansible_ssh_extra_args": SSH_OPTIONS,
        }
        if user:
            connection["ansible_user"] = user
        (host_vars / "2-connection.json").write_text(json.dumps(connection))

    def connect(self) -> Host:
        """Return testinfra's host. It takes the login from the inventory, and runs plain ssh and sudo."""
        return testinfra.get_host(f"ansible://{HOST}", ansible_inventory=str(self.folder / "gpus.yml"))

    def play(self, playbook: str, **variables: Any) -> int:
        """Run a playbook with its output on the terminal, and return the number of changed tasks."""
        argv = ["ansible-playbook", "-i", "gpus.yml", playbook, "-e", json.dumps(variables)]
        recap = None
        with subprocess.Popen(
            argv, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
        ) as run:
            for line in run.stdout or ():
                print(line, end="", flush=True)
                recap = re.search(rf"{HOST}.* : .*ok=.*changed=(\d+)", line) or recap
        if run.returncode or not recap:
            raise PlaybookFailed(f"{playbook} exited with {run.returncode}. Its output is above.")
        return int(recap[1])

    def set_holds(self, assignments: list[dict[str, Any]]) -> None:
        self.play("bettercompute.bcd.converge", bcd_devices_assignments=assignments)

    def converge_with(self, units: dict[str, Any], **variables: Any) -> None:
        """Use the README's play, because some GPUs change their MIG mode only at a reboot."""
        self.play("site.yml", bcd_converge_units={**units_of("gpus.yml"), **units}, **variables)

    def set_mig_layout(self, uuid: str, layout: str, **variables: Any) -> None:
        self.converge_with({"mig-layout": {"gpus": [{"select": {"uuid": uuid}, "layout": layout}]}}, **variables)

    def capture(self, path: Path) -> None:
        self.play("bettercompute.bcd.doctor", bcd_doctor_capture_dir=str(self.folder), bcd_doctor_fail_on="never")
        path.write_bytes((self.folder / f"{HOST}.capture.json").read_bytes())
