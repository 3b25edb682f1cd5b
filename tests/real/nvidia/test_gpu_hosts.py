# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The cases of tests/unit/gpu/test_gpu_hosts.py, through the real nvidia-smi."""

from __future__ import annotations

import pytest

from tests.real.nvidia.hosts import RealSmiHost
from tests.unit.gpu import test_gpu_hosts as cases


class TestRealGpuHosts(cases.TestGpuHosts):
    @pytest.fixture
    def make_host(self, branch):
        return lambda *products: RealSmiHost(branch, products)
