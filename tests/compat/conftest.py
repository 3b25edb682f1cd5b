# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The versions under comparison."""

from __future__ import annotations

import pytest

from tests.compat.versions import CHECKOUT, RELEASES, Version, extract_release


@pytest.fixture(scope="session", params=RELEASES)
def release(request, tmp_path_factory):
    scratch = tmp_path_factory.mktemp("release")
    return Version(extract_release(request.param, scratch / "source"), scratch)


@pytest.fixture(scope="session")
def current(tmp_path_factory):
    return Version(CHECKOUT, tmp_path_factory.mktemp("current"))
