# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# For ansible-test, which otherwise checks the modules against every Python that its ansible-core supports, such as 2.7.
---
modules:
  python_requires: ">=3.9"
