# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The two promises of docs/upgrading.md, for the releases in `versions.RELEASES`.

1. A program that follows the newest release's manual runs, unchanged or after the porting guide's step
   (test_programs.py, test_interface.py, test_layouts.py).
2. What any release wrote on a host or in a report opens, and an upgrade changes no host (test_upgrade.py and the rest).

Each release comes from the git history and runs with its own simulator. Ansible is real; the hosts are simulated.
"""
