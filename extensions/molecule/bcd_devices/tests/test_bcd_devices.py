# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hold reaches services and container runtimes."""

from __future__ import annotations

from extensions.molecule.hold_checks import assert_cdi_spec_names_gpu, assert_service_gets_environment

GPU = "GPU-5f1c2a90-0000-4000-8000-000000000001"


def test_a_service_starts_with_the_environment_file(host):
    assert_service_gets_environment(host, "trainer", GPU)


def test_the_cdi_spec_names_the_gpu(host):
    assert_cdi_spec_names_gpu(host, "trainer", GPU)
