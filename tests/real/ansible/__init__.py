# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Strategy and connection plugins against the collection's actions.

Real: ansible-core, Mitogen and paramiko from PyPI, and OpenSSH. Simulated: the hosts and their GPUs.
"""
