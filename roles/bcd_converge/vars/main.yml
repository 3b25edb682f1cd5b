# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The name of the host's join token, for use by the lookup in bcd_converge_join_token.
bcd_converge_join_token_ref: >-
  {{ lookup('bettercompute.bcd.converge_units', strict=false)['k8s-join'].joinTokenRef | default('token', true) }}
