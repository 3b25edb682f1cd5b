# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The collection on each Python that a managed host can have.

The interpreters (from conda-forge), Ansible and TLS are real. The hosts are simulated, but without the simulator's
hook, so each interpreter starts as fresh as on a real host. The cluster is the stand-in of tests/cluster.
"""
