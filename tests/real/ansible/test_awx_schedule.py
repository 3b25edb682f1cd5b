# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's AWX schedule, expanded by dateutil, which AWX uses for that."""

from __future__ import annotations

import json
import sys
from itertools import pairwise

import pytest

from tests.manual import texts
from tests.real import install

pytestmark = pytest.mark.matrix

EXPAND = """
import sys
sys.path.insert(0, sys.argv[1])
from dateutil.rrule import rrulestr
print(*(int(start.timestamp()) for start in rrulestr(sys.argv[2], forceset=True)[:9000]))
"""


def test_a_job_starts_every_hour_for_a_year():
    [schedule] = map(json.loads, texts("awx: Patch every month", "json"))
    library = install.debian_files("dateutil", "trixie", "python3-dateutil") / "usr/lib/python3/dist-packages"
    starts = map(int, install.run(sys.executable, "-c", EXPAND, library, schedule["rrule"]).split())

    assert {later - earlier for earlier, later in pairwise(starts)} == {3600}
