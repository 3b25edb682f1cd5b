# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor and the verification warn of the toolkit's setting for rootless containers."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify.run import Options, verify
from tests.unit.fakes.container_host import RUNTIME
from tests.unit.units.container_toolkit.docker_hosts import docker_host


@pytest.mark.parametrize(
    ("line", "warns"), [("no-cgroups = true", True), ("no-cgroups = false", False), ("#no-cgroups = true", False)]
)
def test_no_cgroups_is_a_warning(line, warns):
    host = docker_host()
    host.put(RUNTIME, f"[nvidia-container-cli]\n{line}\n")
    assert ("no-cgroups" in str(diagnose(PredictedHost(host)))) == warns
    statuses = [check["status"] for check in verify(host, Options())["checks"] if "no-cgroups" in check["message"]]
    assert statuses == (["warning"] if warns else [])
