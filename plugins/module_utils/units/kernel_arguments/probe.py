# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the boot loader, and the arguments that were removed in this boot."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import KERNEL_ARGUMENTS
from ...nvidia.gsp_firmware import find_ignored_option
from ...system.boot.probe import probe_boot
from ...system.kernel.modprobe import parse_options
from .plan import REMOVED, State
from .settings import Settings


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the boot loader, and the NVIDIA driver if it may ignore an argument."""
    arguments = settings.arguments if settings else ()
    options = [word.removeprefix("nvidia.") for word in arguments if word.startswith("nvidia.")]
    ignored = find_ignored_option(host, parse_options(" ".join(options)), history)
    return State(probe_boot(host, KERNEL_ARGUMENTS), host.file(REMOVED), ignored)
