# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
trivial:
  - CI runs its long suites side by side, and the whole version matrix is the target ``make test-matrix``.
