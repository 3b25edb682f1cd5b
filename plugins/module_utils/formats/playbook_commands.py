# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The parts of the maintenance commands that a host advises, and that the controller completes."""

from __future__ import annotations

COMMAND = "ansible-playbook bettercompute.bcd."  # the controller adds its inventory
IF_NEEDED = "bcd_reboot_if_needed=true"
AGAIN = "bcd_reboot_again=true"
RETRY = "bcd_rollout_retry=true"
ROLL_BACK = "bcd_rollout_rollback=true"
