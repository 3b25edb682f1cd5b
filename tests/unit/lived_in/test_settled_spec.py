# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout of a NodeSpec that has failed for a cause that only the site can remove."""

from __future__ import annotations

import base64
import json

from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.sections import on

SHARING = {"gpu-sharing": {"mode": "timeslice", "replicas": 2}}


@on("docker")
def test_a_rollout_skips_the_host_instead_of_failing_it(host, admin, site):
    host.machine.cards[0].compute_mode = "EXCLUSIVE_PROCESS"
    assert admin.converge(SHARING, node_spec="given", generation=1)["section"]["state"] == "FAILED"
    specs = {NAME: json.dumps({"generation": 2, "host": {**SHARING, "sysctl": {"vm.swappiness": 7}}})}

    run = site.run("rollout", section=None, bcd_node_specs_base64=base64.b64encode(json.dumps(specs).encode()).decode())

    assert f"Skipped (1): {NAME}: gpu-sharing: GPU(s) 0 are in EXCLUSIVE_PROCESS mode" in run.printed
    assert "Failed" not in run.printed
