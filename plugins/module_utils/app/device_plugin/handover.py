# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Replace the running service by a newly installed program.

While no plugin is registered, the kubelet fails each new pod that the scheduler has already placed. A restart by
systemd would take seconds, so the old process serves until the new one has read its offers.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys

from ...installation import SCRIPT
from .resources import DRA, Resources

PREDECESSOR = "BCD_DEVICE_PLUGIN_PREDECESSOR"  # a variable with its process id
NOTIFY = "NOTIFY_SOCKET"


def start_successor(resources: Resources, api: str) -> subprocess.Popen[bytes] | None:
    """Start the installed program, or return None if systemd would not follow it. Close its input to let it serve."""
    if NOTIFY not in os.environ:
        return None
    names = (f"--{kind}-resource={name}" for kind, name in resources._asdict().items())
    argv = (SCRIPT, "device-plugin", *names, *([f"--api={api}"] if api == DRA else ()))  # older programs lack --api
    try:
        # pylint: disable-next=ansible-bad-function
        return subprocess.Popen(argv, stdin=subprocess.PIPE, env={**os.environ, PREDECESSOR: str(os.getpid())})
    except OSError:
        return None


def take_over() -> bool:
    """If a predecessor started this process, become the service's main process and wait until it stops serving."""
    if os.environ.pop(PREDECESSOR, "") != str(os.getppid()):
        return False
    predecessor = os.getppid()
    address = os.environ[NOTIFY]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.sendto(f"MAINPID={os.getpid()}".encode(), f"\0{address[1:]}" if address[0] == "@" else address)
    os.kill(predecessor, signal.SIGTERM)
    sys.stdin.read()
    return True
