# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The simulated calendar, in Unix times. Its first month is 1."""

from __future__ import annotations

import calendar
import time

HOUR = 3600
DAY = 24 * HOUR


def start_of(month):
    years, index = divmod(month - 1, 12)
    return calendar.timegm((2029 + years, index + 1, 1, 0, 0, 0))


def stamp(now):
    return time.strftime("%a %Y-%m-%d %H:%M", time.gmtime(now))
