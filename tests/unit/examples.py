# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Scale the number of a property test's examples by the Hypothesis profile."""

from __future__ import annotations

from hypothesis import settings


def examples(count):
    """Return `count`, or the share of it that `make test` draws with the profile "quick"."""
    return count * settings().max_examples // settings.get_profile("bcd").max_examples
