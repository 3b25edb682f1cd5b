# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook enroll upgrades the program of an earlier release."""

from __future__ import annotations

import pytest

from tests.compat.hosts import INSTALL_PROGRAM
from tests.compat.versions import simulated

HOST = "gpu-01"


def read_program_source(version):
    folder = version.source / "plugins/module_utils"
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*.py")}


@pytest.mark.matrix  # in CI, test_upgrade_steps.py enrolls a host of the newest release
def test_enroll_replaces_the_released_program(release, current, tmp_path):
    fleet = simulated(release.build_fleet(tmp_path, gpu="h100"), {HOST: INSTALL_PROGRAM["vars"]})
    release.play([INSTALL_PROGRAM], fleet)
    differs = read_program_source(current) != read_program_source(release)  # not in the commits that follow a release
    assert current.play([INSTALL_PROGRAM], fleet, "--check").stats[HOST]["changed"] or not differs

    current.play("enroll", fleet)

    assert not current.play([INSTALL_PROGRAM], fleet, "--check").stats[HOST]["changed"]
