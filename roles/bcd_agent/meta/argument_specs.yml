# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
argument_specs:
  main:
    short_description: Install the agent that repairs drift without a controller
    version_added: 0.1.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Installs the C(bcd) program and a systemd timer that runs C(bcd agent) a minute after each boot and ten minutes
        after each pass. After a temporary failure or wait, the agent retries in 30 seconds.
      - The agent reapplies the last applied configuration, within the disruption level that was allowed for it. If the
        host requires signatures, it applies only the last accepted signed spec. It never reboots the host.
      - It joins a cluster only if a token is staged on the host. If another pass holds the lock for ten minutes, it
        skips its own.
      - C(bcd agent) exits with 0 if the host is converged or waits for a reboot, a busy GPU or a higher disruption
        level, with 2 to be retried in 30 seconds, and with 1 if it needs an operator.
      - The next run of M(bettercompute.bcd.host_section) reports the repairs in
        RV(bettercompute.bcd.host_section#module:agent).
      - The agent runs with the Python in C(bcd_program_python). See P(bettercompute.bcd.bcd_program#role).
    options:
      bcd_agent_state:
        description:
          - V(present) installs and starts the agent. V(absent) stops and removes its timer and service, and keeps the
            program and the state files.
        type: str
        choices: [present, absent]
        default: present
