# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let ansible.builtin.reboot restart a container."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

REQUEST = "/run/reboot-requested"


def intercept_shutdown(container):
    container.write("/usr/local/sbin/shutdown", f"#!/bin/sh\ntouch {REQUEST}\n", 0o755)
    container.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")


def run_with_reboots(function, *containers):
    """Return function(), and meanwhile reboot each container that runs `shutdown`.

    The function runs in another thread, because a container dies with the thread that started it.
    """
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(function)
        while not wait([running], timeout=0.2).done:
            for container in containers:
                if Path(f"/proc/{container.pid}/root{REQUEST}").exists():
                    container.reboot()
        return running.result()
