# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - >-
    ``docs/examples/gpu_node`` is a role to copy, with molecule scenarios for an unprivileged container and for a
    simulated GPU host. ``docs/testing-roles.md`` explains them.
bugfixes:
  - >-
    AWX - a sliced job with a limit no longer fails in the slices that the limit does not match. In an existing project,
    add ``bettercompute.bcd.awx_slice`` before ``script`` to ``enable_plugins`` in ``ansible.cfg``.
