# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Links in /dev/char to NVIDIA's device nodes, which runc uses to name devices to systemd.

NVIDIA's modules create their nodes without udev, so nothing links them. If systemd manages a container's cgroup, a
device without a link is missing from the unit's allow list, and a daemon-reload revokes access to it.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.plan import History, PlanBuilder
from ...engine.step import run

DEV_CHAR = "/dev/char"
CREATE = ("nvidia-ctk", "system", "create-dev-char-symlinks", "--create-all")
# This sorts after the packages' 71-nvidia.rules, which may load modules. /usr/lib/udev belongs to packages and is
# read-only on some hosts. udev notices a new rule by itself.
UDEV_RULE = "/etc/udev/rules.d/72-bcd-nvidia-dev-char.rules"
# nvidia-ctk needs the major numbers of both nvidia and nvidia_uvm, and either can load last. It links every possible
# node, including those of future MIG devices.
UDEV_RULE_TEXT = (
    HEADER
    + f"""# Links in /dev/char to the device nodes of NVIDIA's modules: without them containers lose their GPUs.
ACTION=="add", DEVPATH=="/bus/pci/drivers/nvidia", RUN+="/usr/bin/{" ".join(CREATE)}"
ACTION=="add", SUBSYSTEM=="module", KERNEL=="nvidia_uvm", RUN+="/usr/bin/{" ".join(CREATE)}"
"""
)

# For a unit file. The rule leaves out the nodes of NVSwitches and IMEX, and fails if nvidia_uvm is not loaded yet.
LINK_SCRIPT = (
    'find /dev/nvidia* -type c -exec stat -c "%%n %%t %%T" {} + | '
    f"while read -r node major minor; do link={DEV_CHAR}/$$((0x$$major)):$$((0x$$minor)); "
    "[ -e $$link ] || ln -sfn $$node $$link; done"
)

CREATE_ATTEMPT = "link device nodes"
ACCEPTED_EXIT_CODES = tuple(range(4))  # it can also exit 0 without linking, so the links are read back
UNSUPPORTED_PREFIXES = (
    "/dev/nvidia-caps-",
    "/dev/nvidia-nvswitch",
    "/dev/nvidia-nvlink",
)  # nvidia-ctk does not link these


class MissingLink(NamedTuple):
    """A device node without its link. If `taken`, the link points elsewhere; nvidia-ctk does not replace it."""

    path: str
    link: str
    taken: bool = False


def plan_links(builder: PlanBuilder, unlinked: tuple[MissingLink, ...], history: History) -> None:
    """Create the missing links with nvidia-ctk, and with ln those that it does not support or failed to create."""
    by_ctk = [
        node
        for node in unlinked
        if not (node.taken or node.path.startswith(UNSUPPORTED_PREFIXES) or CREATE_ATTEMPT in history.tried)
    ]
    if by_ctk:
        action = f"Link NVIDIA's device nodes in {DEV_CHAR} so that containers keep their GPUs after a daemon-reload"
        builder.add(run(CREATE, action, ok=ACCEPTED_EXIT_CODES, tries=CREATE_ATTEMPT))
    for node in unlinked:
        if node not in by_ctk:
            with builder.group(node.path):
                builder.add(run(("ln", "-sfn", node.path, node.link), f"Link {node.link} to {node.path}"))
