# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run the installed bcd program in the guest. Under emulation, that costs a fraction of an Ansible task."""

from __future__ import annotations

import json
from pathlib import Path

from tests.real.container import Container
from tests.real.systemd.playbooks import Login, Run

ENROLLED_FILES = "etc/bcd etc/systemd/system/bcd-* etc/systemd/system/*.wants/bcd-* usr/lib/bcd/*/ usr/local/sbin/bcd"
MODULE_UTILS = "ansible_collections.bettercompute.bcd.plugins.module_utils"


def enroll(guest):
    """Enroll a container of the guest's Debian release, and copy the result. The agent would run at its own times."""
    with Container() as container:
        run = Login(container).play("enroll", bcd_enroll_helper=True, bcd_enroll_agent=False)
        assert run.rc == 0, run.messages
        container.run(f"cd /; tar -cf /root/enrolled.tar {ENROLLED_FILES}")
        archive = Path(f"/proc/{container.pid}/root/root/enrolled.tar").read_bytes()
    guest.run("useradd --system --user-group bcd; tar -xC /; systemctl start bcd-helper.socket", stdin=archive)


class Account:
    """Root, or the account bcd, whose passes run in the helper's sandbox."""

    def __init__(self, guest, user):
        self.guest = guest
        self.prefix = ("setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups")

    def converge(self, units):
        result = self._converge({"host": units})["host"]
        return Run(0, [{"result": result}], int(result["changed"]), json.dumps(result))

    def hold(self, assignments):
        return self._converge({"devices": assignments})["devices"]

    def script(self, source, *arguments):
        """Run Python code with the installed program in the place of module_utils, and return its JSON output."""
        path = "import glob, sys; sys.path += glob.glob('/usr/lib/bcd/*/'); exec(sys.stdin.read())"
        code = source.replace(MODULE_UTILS, "bcd").encode()
        return json.loads(self.guest.run(*self.prefix, "python3", "-IBc", path, *arguments, stdin=code).stdout)

    def _converge(self, spec):
        command = (*self.prefix, "/usr/local/sbin/bcd", "converge", "--json", "--spec=-")
        done = self.guest.run(*command, stdin=json.dumps(spec).encode(), check=False)
        assert done.returncode in {0, 2}, done.stdout + done.stderr  # 2: waiting
        return json.loads(done.stdout)
