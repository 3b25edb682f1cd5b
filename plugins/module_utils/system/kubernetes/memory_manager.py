# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of the kubelet's Static memory manager.

The kubelet does not start unless each NUMA node has exactly the recorded memory, and any boot may shift some of it
(kubernetes#131253). A boot ends every container, so the file then holds nothing of use.
"""

from __future__ import annotations

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.step import Step, remove, write

STATE_FILE = "memory_manager_state"
BOOT_RULE = "/etc/tmpfiles.d/bcd-memory-manager.conf"


def find_static_state(host: Host) -> str:
    """Return the path of the file if it has the Static policy, or "". Raises BcdError."""
    from .kubelet import find_kubelet  # not for a converged pass

    kubelet = find_kubelet(host)
    if kubelet is None:
        return ""
    path = f"{kubelet.root_dir}/{STATE_FILE}"
    return path if "Static" in (host.read(path) or "") else ""


def plan_deletion_at_boot(host: Host, path: str) -> list[Step]:
    """Return the steps after which the next boot deletes the file before the kubelet starts, and then its own rule."""
    text = f'{HEADER}r! "{path.replace("%", "%%")}"\nr! {BOOT_RULE}\n'
    if host.read(BOOT_RULE) == text:
        return []
    return [write(BOOT_RULE, text, f"Have the next boot delete {path}")]


def delete_for_reboot(host: Host, path: str) -> None:
    """Delete the file, and again at the boot, because a running kubelet may write it anew. Raises StepFailed."""
    for step in (*plan_deletion_at_boot(host, path), remove(path, f"Delete {path}")):
        host.apply(step)
