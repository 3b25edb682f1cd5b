# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run each test with every driver branch."""

from __future__ import annotations

import pytest


@pytest.fixture(params=[pytest.param(535, marks=pytest.mark.matrix), 550])
def branch(request):
    return request.param
