# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The running guest. It runs commands as tests.real.container.Container does, over ssh."""

from __future__ import annotations

import re
import shlex
import socket
import subprocess
import tempfile
import threading
from pathlib import Path

from tests.lab.labvm import emulator, recipe
from tests.real import install
from tests.real.container import wait_until

BOOT_TIMEOUT = 900
BOOTED = re.compile(rb"Reached target \S*multi-user")
SSH_CONFIG = """\
HostName 127.0.0.1
Port {port}
IdentityFile {image}/id
IdentitiesOnly yes
UserKnownHostsFile {image}/known_hosts
StrictHostKeyChecking yes
BatchMode yes
ConnectTimeout 120
ServerAliveInterval 15
ServerAliveCountMax 8
LogLevel ERROR
ControlMaster auto
ControlPersist 600
ControlPath {folder}/%r
"""


class Guest:
    """Boots a throwaway copy of the image. QEMU ends with the `with` block, or with this process."""

    name = recipe.HOSTNAME

    def __init__(self, image, console, qemu_options=()):
        self.image, self.console = image, console
        self._qemu_options = qemu_options

    def __enter__(self):
        self._temporary = tempfile.TemporaryDirectory(prefix="bcd-lab-")
        folder = Path(self._temporary.name)
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            self.port = probe.getsockname()[1]
        self.ssh_config = folder / "ssh_config"
        self.ssh_config.write_text(SSH_CONFIG.format(port=self.port, image=self.image, folder=folder))
        install.run("cp", "--sparse=always", self.image / "disk.img", folder)
        argv = [emulator.QEMU, "-no-reboot", *emulator.accelerator(self.image / "vmlinuz"), *self._hardware(folder)]
        argv += emulator.devices(folder / "disk.img", self.port, self.console)
        argv += self._qemu_options
        self.console.write_text("")
        self._ending = threading.Event()
        self._supervisor = threading.Thread(target=self._supervise, args=(argv,), daemon=True)
        self._supervisor.start()
        try:
            self._wait_for_boot(1)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self._ending.set()
        self._supervisor.join()
        self._temporary.cleanup()

    def run(self, *command, stdin=b"", check=True):
        """Run one shell line, or several arguments without a shell, as root. Return the CompletedProcess, with text."""
        line = f"set -e; {command[0]}" if len(command) == 1 else shlex.join(command)
        argv = ["ssh", "-F", self.ssh_config, f"root@{self.name}", line]
        done = subprocess.run(argv, input=stdin, capture_output=True, timeout=1800, check=False)
        done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
        if check and done.returncode:
            raise RuntimeError(f"{line} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done

    def read(self, path):
        return self.run("cat", path).stdout

    def write(self, path, content):
        self.run(f"cat >{shlex.quote(path)}", stdin=content.encode() if isinstance(content, str) else content)

    def exists(self, path):
        return self.run(f"if test -e {shlex.quote(path)}; then echo yes; fi").stdout == "yes\n"

    def reboot(self, at_console=None, command="systemctl reboot"):
        """Reboot, call at_console() if the boot needs an answer, and wait for its end."""
        boots = self._boots()
        self.run(command, check=False)  # the connection may end first
        if at_console:
            at_console()
        self._wait_for_boot(boots + 1)

    def _hardware(self, _folder):
        """Return QEMU's arguments for the machine. Files in the folder last as long as the guest."""
        return emulator.shape()

    def _supervise(self, argv):
        """Start QEMU anew for each boot: one that keeps its translated code over a reset boots far more slowly."""
        status = 0
        while status == 0:
            with subprocess.Popen(["setpriv", "--pdeathsig=KILL", *argv], stdin=subprocess.DEVNULL) as qemu:
                while (status := qemu.poll()) is None:
                    if self._ending.wait(0.2):
                        qemu.kill()  # the shared ssh connections end with it
                        return

    def _wait_for_boot(self, number):
        """Watch the console, because the guest would start an sshd for every early attempt to connect."""
        wait_until(lambda: self._boots() >= number, f"the guest to boot (see {self.console})", BOOT_TIMEOUT)

    def _boots(self):
        if not self._supervisor.is_alive():
            raise RuntimeError("QEMU failed: see its error output.")
        return len(BOOTED.findall(self.console.read_bytes()))
