# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Names that the action plugin and the program on a host must agree on."""

from __future__ import annotations

STARTED = "bcd-request-started"  # printed before the program reads or changes the host
ANSWER = "bcd_answer"  # the key of the result in the program's last line
CACHE = "/var/cache/bcd-hostconfig"
# A program that is sent with its request runs from a temporary file here. Unlike /tmp, only root can write /run.
TEMPORARY_FOLDER = "/run"
TEMPORARY_PREFIX = "bcd-hostconfig-"
