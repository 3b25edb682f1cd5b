# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest

from tests.real.docker.host import VERSIONS, DockerHost
from tests.real.nvidia import container_gpus


@pytest.fixture(scope="module", params=VERSIONS)
def host(request):
    """A Docker host with two GPUs and their driver, which the tests of a file share. apt offers NVIDIA's toolkit."""
    with DockerHost(request.param, **container_gpus.options()) as running:
        container_gpus.plug_in(running)
        yield running
