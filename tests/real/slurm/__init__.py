# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""slurm_node and the Slurm facts on Debian's slurmctld, slurmd and munge, in the containers of tests/real/container.py.

Real: the daemons, the clients, the jobs and the reboots of the node. Slurm uses cgroups only for ConstrainDevices.
"""
