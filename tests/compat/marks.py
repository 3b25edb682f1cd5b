# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Marks of the compatibility tests."""

from __future__ import annotations

import pytest

from tests.compat.versions import RELEASES


def newest_in_ci(releases):
    """Return a parameter for each release. CI runs only the newest of RELEASES, and `make test-matrix` all."""
    return [pytest.param(commit, marks=() if commit == RELEASES[-1] else pytest.mark.matrix) for commit in releases]


# Tests of the first promise take the fixture `release` only as the newest one.
newest_release = pytest.mark.parametrize("release", RELEASES[-1:], indirect=True)
