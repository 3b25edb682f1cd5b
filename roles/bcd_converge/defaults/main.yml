# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The other variables have no default here, so the modules' defaults apply (see meta/argument_specs.yml).
bcd_converge_label: "{{ inventory_hostname }}"
