# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A workstation with a GeForce card, Ubuntu's full driver and a display manager. driver_archives names the sources."""

from __future__ import annotations

from tests.unit.fakes.driver_archives import UBUNTU_FULL

from .host import LivedInHost

X_DRIVER = "xserver-xorg-video-nvidia"
COMPONENTS = ("libnvidia-compute", "libnvidia-encode", "libnvidia-decode", "libnvidia-gl", X_DRIVER)


class Workstation(LivedInHost):
    """It works if the display runs, and the CUDA, video and graphics libraries match the loaded module."""

    next_branch = "595"

    def __init__(self):
        super().__init__({}, ["RTX-4090"])
        self.move_in(UBUNTU_FULL)
        self.add_daemon("gdm.service", self._run_display)
        self.boot()

    def _run_display(self, runs):
        self.machine.drm = self.machine.loaded is not None
        self.open_gpus("Xorg", runs and self.version_of(X_DRIVER) == self.machine.loaded)

    def workload_faults(self):
        if "Xorg" not in self.pids:
            yield "the display does not run"
        for name in COMPONENTS:
            if self.version_of(name) != self.machine.loaded:
                yield f"{name} is {self.version_of(name) or 'missing'}"
