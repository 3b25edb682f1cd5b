# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Strategy plugins against the collection's actions.

Real: Mitogen from PyPI and ansible-core. Simulated: the host and its GPUs; a script stands in for ssh.
"""
