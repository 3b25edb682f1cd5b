# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A user's task cannot set the options and states that are for the collection's own roles and playbooks."""

from __future__ import annotations

import json
import os
import subprocess
import sys

import pytest

from tests.tools.paths import TOP

pytestmark = pytest.mark.slow
COLLECTION = "ansible_collections.bettercompute.bcd"


@pytest.mark.parametrize(
    ("module", "options", "message"),
    [
        ("host_section", {"units": {}, "writer": "inventory"}, "module: writer. Supported parameters"),
        ("cdi_holds", {"assignments": [], "node_spec": "given"}, "module: node_spec. Supported parameters"),
        ("gpu_health", {"may_cordon": True}, "module: may_cordon. Supported parameters"),
        ("rollout_state", {"state": "draining"}, "must be one of: absent, unplanned, got: draining"),
    ],
)
def test_the_module_refuses_it(module, options, message, tmp_path):
    (tmp_path / "ansible_collections/bettercompute").mkdir(parents=True)
    (tmp_path / "ansible_collections/bettercompute/bcd").symlink_to(TOP)
    done = subprocess.run(
        [sys.executable, "-m", f"{COLLECTION}.plugins.modules.{module}"],
        input=json.dumps({"ANSIBLE_MODULE_ARGS": {**options, "_ansible_check_mode": True, "_ansible_no_log": True}}),
        env={**os.environ, "PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert message in json.loads(done.stdout)["msg"]
