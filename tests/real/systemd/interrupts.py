# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Kill or stop a pass on a container or guest after a chosen step."""

from __future__ import annotations

import json
from pathlib import Path

from tests.real.systemd import interrupt_hook

SITE = "/usr/lib/python3/dist-packages"


def schedule(host, *interrupts):
    """Queue (signal name, glob) pairs. Each fires once, after the next step whose path or command line matches."""
    host.write(f"{SITE}/interrupt_hook.py", Path(interrupt_hook.__file__).read_text())
    host.write(f"{SITE}/interrupt_hook.pth", "import interrupt_hook; interrupt_hook.install()\n")
    host.write(interrupt_hook.QUEUE, json.dumps(interrupts))


def remaining(host):
    return json.loads(host.read(interrupt_hook.QUEUE))
