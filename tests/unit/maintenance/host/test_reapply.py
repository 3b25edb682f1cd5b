# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""After a reboot, only the units that waited for it are applied."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply
from tests.unit.fakes.asked import edit_asked
from tests.unit.fakes.fake_host import FakeHost


@pytest.mark.parametrize(
    ("cause", "dependents"),
    [
        ("cpu", ""),
        ("kernel-modules", "sysctl"),
        ("mig-layout", "gpu-sharing container-toolkit"),
        ("nvidia-driver", "kernel-modules fabric-manager gpu-settings mig-layout gpu-sharing container-toolkit"),
    ],
)
def test_a_unit_is_applied_with_those_that_need_it(cause, dependents):
    real = FakeHost()
    edit_asked(real, units={unit: {} for unit in ORDER})
    host = PredictedHost(real)
    assert {result["unit"] for result in reapply([cause], "gpu", host, StateFiles(host))} == {
        cause,
        *dependents.split(),
    }
