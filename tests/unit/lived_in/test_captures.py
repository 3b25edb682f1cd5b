# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A capture of each lived-in host replays to the host's own plan and findings, before and after a job."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import capture
from tests.unit.lived_in.sections import driver, mig, toolkit


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("job", [mig, toolkit, driver])
def test_a_capture_has_all_that_the_plan_needs(host, admin, job):
    units = job(admin)
    _text, warnings = capture(host, {"host": units})
    assert warnings == []
    admin.converge(units)
    _text, warnings = capture(host)
    assert warnings == []
