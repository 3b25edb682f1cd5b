# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The parameters of a task that sets no option."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import declared
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions, SectionOptions

SECTION_OPTIONS = {name: option.default for name, option in declared(SectionOptions).items()}
HOLDS_OPTIONS = {name: option.default for name, option in declared(HoldsOptions).items()}
