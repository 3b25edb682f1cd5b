# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A simulated host that shows the controller's boot ID and PID namespace is patched after the hosts of other pools."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sim.few_hosts import BOOT_ID, build
from tests.sim.marks import in_namespace
from tests.sim.test_patch import OUTDATED, reboots

pytestmark = [pytest.mark.matrix, in_namespace]


def test_the_controller_begins_when_the_other_pool_has_ended(tmp_path):
    machines = dict.fromkeys("ab", OUTDATED._replace(gpus=(), packages=(), packaged=True))
    hosts = build(tmp_path, dict.fromkeys(machines), machines, {name: {"bcd_pool": name} for name in machines})
    for name in machines:
        hosts.host(name).write("/run/reboot-required", "")
    controller = hosts.host("a")
    controller.write(BOOT_ID, Path(BOOT_ID).read_text())
    namespace = Path(controller.tree, "proc/self/ns/pid")
    namespace.parent.mkdir(parents=True, exist_ok=True)
    namespace.symlink_to(Path("/proc/self/ns/pid").readlink())

    played = hosts.play("patch")

    assert played.rc == 0, played.out
    assert played.out.index("b-01: Back in service") < played.out.index("a-01: Updating")
    assert "Next: reboot a-01 yourself, then run" in played.out
    assert reboots(controller) == 0
