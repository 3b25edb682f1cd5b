# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The subcommands that systemd and Ansible call. Each is loaded by name, without the others."""

from __future__ import annotations

from ...installation import REQUEST

AGENT = "agent"
SUBCOMMANDS = (AGENT, REQUEST)


def run_unattended(subcommand: str) -> int:
    """Run `agent` or `request` and return its exit status."""
    if subcommand == AGENT:
        from ..agent.service import run as run_agent

        return run_agent()
    from ..program.request import run as run_request

    return run_request()
