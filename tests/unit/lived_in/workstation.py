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
        self.end("Xorg")
        self.end("gdm3")
        if not runs:
            return
        parent = self.spawn("gdm3", cgroup="/system.slice/gdm.service")
        if self.has_driver() and self.version_of(X_DRIVER) == self.machine.loaded:
            pid = self.render("Xorg", cgroup="/user.slice/user-120.slice/session-c1.scope")
            self.put(f"/proc/{pid}/stat", f"{pid} (Xorg) S {parent}" + " 1" * 49)

    def render(self, program, **more):
        """Start a graphics program, which nvidia-smi does not list as a compute process. Return its PID."""
        self.open_gpus(program, **more)
        pid, library = self.pids[program], f"/usr/lib/x86_64-linux-gnu/libnvidia-glcore.so.{self.machine.library}"
        self.links[f"/proc/{pid}/fd/9"] = "/dev/nvidia-modeset"
        self.put(f"/proc/{pid}/maps", f"7f3c5a000000-7f3c5c000000 r-xp 00000000 08:01 1053 {library}\n")
        return pid

    def workload_faults(self):
        if "Xorg" not in self.pids:
            yield "the display does not run"
        for name in COMPONENTS:
            if self.version_of(name) != self.machine.loaded:
                yield f"{name} is {self.version_of(name) or 'missing'}"
