# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No kernel ships before it has run on a real GPU."""

from __future__ import annotations

import json

from tests.hardware.kernels import digest
from tests.tools.paths import TOP


def test_the_kernels_are_those_that_ran_on_a_gpu():
    record = json.loads((TOP / "tests/captures/real_cuda_test.json").read_text(encoding="utf-8"))
    assert digest() == record["kernels"], "Run make check-kernels on a GPU, and commit its record."
