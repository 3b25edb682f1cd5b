# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The two promises made to users of every release in `versions.RELEASES`.

1. Programs written against a release keep working (test_interface.py, test_layouts.py, test_old_helper.py).
2. What a release wrote on a host stays readable, and an upgrade changes nothing there (test_upgrade.py).

Each release comes from the git history and runs with its own simulator. Ansible is real; the hosts are simulated.
"""
