# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The running server, its keyboard, and what its own tools say about it."""

from __future__ import annotations

import shutil
import socket
import time

from tests.lab.labvm.guest import BOOT_TIMEOUT, Guest
from tests.lab.server import archive, disk, workshop
from tests.real.container import wait_until

BUILDS = "/var/log/builds"


class Server(Guest):
    """A new host with the older kernel, one H100 under nouveau, and the account `admin` with sudo."""

    def __init__(self, console, secure_boot):
        super().__init__(disk.build(), console)
        self._variables = workshop.parts() / ("secure.fd" if secure_boot else "plain.fd")

    def _hardware(self, folder):
        shutil.copy(self._variables, folder / "variables.fd")
        self._monitor = folder / "monitor"
        return (
            *("-nodefaults", "-no-user-config", "-display", "none", "-m", "2048", "-device", "virtio-rng-pci"),
            *("-M", "q35,smm=on,sata=off,smbus=off,usb=off,vmport=off"),
            *("-global", "driver=cfi.pflash01,property=secure,value=on"),
            *("-drive", f"if=pflash,format=raw,readonly=on,file={workshop.parts() / 'code.fd'}"),
            *("-drive", f"if=pflash,format=raw,file={folder / 'variables.fd'}"),
            *("-monitor", f"unix:{self._monitor},server=on,wait=off"),
        )

    def kernel(self):
        return self.run("uname -r").stdout.strip()

    def boot_id(self):
        return self.read("/proc/sys/kernel/random/boot_id")

    def modules(self):
        return {line.split()[0] for line in self.read("/proc/modules").splitlines()}

    def offer_newer_kernel(self):
        self.run("echo 'deb [trusted=yes] file:/srv/lab/updates ./' >>/etc/apt/sources.list")

    def offer_next_driver(self):
        """Its build gives the lab's modules its version, and adds a line to BUILDS."""
        copy = "cp /srv/lab/modules/$kernelver/nvidia*.ko ."
        renumber = f"sed -i s/{archive.driver_version()}/$PACKAGE_VERSION/g nvidia*.ko"
        make = f'MAKE[0]="{copy} && {renumber} && echo $kernelver $dkms_tree >>{BUILDS}"\n'
        self.run("cat >/etc/dkms/nvidia-current.conf", stdin=make.encode())
        self.run("echo 'deb [trusted=yes] file:/srv/lab/next-driver ./' >>/etc/apt/sources.list")

    def confirm_key(self, password):
        """Answer shim's MokManager, which the boot after `mokutil --import` starts."""
        dialogue = {
            b"Press any key to perform MOK management": ("spc",),
            b"Enroll MOK": ("down", "ret"),
            b"View key 0": ("down", "ret"),
            b"Enroll the key(s)?": ("down", "ret"),
            b"Password": (*password, "ret"),
            b"Reboot": ("ret",),
        }
        position = 0
        for prompt, keys in dialogue.items():
            position = self._wait_for(prompt, position)
            self._press(keys)

    def _wait_for(self, prompt, start):
        """Wait for a prompt after a position in the console's log, and return its position."""
        wait_until(lambda: prompt in self.console.read_bytes()[start:], f"{prompt} in {self.console}", BOOT_TIMEOUT)
        return self.console.read_bytes().index(prompt, start)

    def _press(self, keys):
        time.sleep(1)  # a dialog drops the keys that arrive while it is drawn
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.connect(str(self._monitor))
            for key in keys:
                monitor.sendall(f"sendkey {key}\n".encode())
                time.sleep(0.5)
