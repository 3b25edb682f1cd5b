# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How nvidia-smi resolves its -i option, and how a lost GPU makes that fail."""

from __future__ import annotations

LOST = "GPU is lost.  Reboot the system to recover this GPU\n\n\n"


def choose(machine, selector):
    """Return the selected GPUs (all without a selector), and the (status, text) of a failure or None."""
    chosen = list(machine.cards) if selector is None else machine.find(selector)
    if selector and "GPU-" in selector:
        # It opens every GPU to compare UUIDs.
        for index, card in enumerate(machine.cards):
            if card.dead == "handle":
                return [], (255, f"Problem with GPU {index}: {LOST}")
    for card in chosen:
        if card.dead == "handle":
            return [], (15, f"Unable to determine the device handle for GPU{card.pci[4:]}: {LOST}")
    return chosen, None if chosen else (6, "No devices were found\n")
