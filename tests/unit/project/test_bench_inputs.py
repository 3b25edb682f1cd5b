# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every case of the benchmark of input sizes runs."""

from __future__ import annotations

import pytest

from tests.bench.inputs import CASES, measure


@pytest.mark.slow
@pytest.mark.real_machine  # it reads a spec file
@pytest.mark.parametrize("name", CASES)
def test_a_case_is_measured_at_its_usual_size(name):
    usual, prepare = CASES[name]
    _seconds, peak_bytes = measure(prepare(usual))
    assert peak_bytes > 0
