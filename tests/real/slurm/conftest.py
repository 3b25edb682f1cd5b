# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest

from tests.real.slurm.cluster import VERSIONS, Cluster


@pytest.fixture(scope="module", params=VERSIONS)
def cluster(request):
    """A cluster of one node for each release of Slurm. A test leaves the node idle."""
    with Cluster("node1", version=request.param) as running:
        yield running
