# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout skips a host with a CDI spec that would still name the old driver."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.fleet import Fleet
from tests.unit.maintenance.support.machine import DRIVER, NEW, OLD

SPEC, TOOLKIT = "/etc/cdi/nvidia.json", "container-toolkit"
TEXT = '{"kind": "nvidia.com/gpu"}'
REFRESH = {"/etc/systemd/system/multi-user.target.wants/nvidia-cdi-refresh.service": ""}
REDIRECT = {"/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env": f"NVIDIA_CTK_CDI_OUTPUT_FILE_PATH={SPEC}\n"}


@pytest.mark.parametrize("dry_run", [True, False])
@pytest.mark.parametrize(
    ("files", "units", "skips"),
    [
        ({SPEC: TEXT}, {}, True),
        ({SPEC: TEXT}, {TOOLKIT: {"cdi": False}}, True),
        ({SPEC: TEXT}, {TOOLKIT: {}}, False),
        ({SPEC: TEXT}, {DRIVER: {"version": OLD}, TOOLKIT: {"cdi": False}}, False),
        ({SPEC: TEXT, **REFRESH}, {}, True),
        ({SPEC: TEXT, **REDIRECT}, {}, True),
        ({SPEC: TEXT, **REFRESH, **REDIRECT}, {}, False),
        ({"/var/run/cdi/nvidia.yaml": TEXT, **REFRESH}, {}, False),
        ({}, {}, False),
    ],
)
def test_the_plan_names_a_spec_that_nothing_regenerates(tmp_path, files, units, skips, dry_run):
    fleet = Fleet(tmp_path, 1)
    for path, text in files.items():
        fleet["a0"].disk.put(path, text)
    run = fleet.run(section={DRIVER: {"version": NEW}, **units}, dry_run=dry_run)
    assert (SPEC in run.stats["left_out"].get("a0", "")) == skips
    assert run.stats["changed"] == ([] if dry_run or skips else ["a0"])
    if skips:
        assert not fleet.most_unavailable
        assert "variable bcd_rollout_ignore_cdi_specs=true" in run.text
        assert fleet.run(ignore_cdi_specs=True).stats["changed"] == ["a0"]
