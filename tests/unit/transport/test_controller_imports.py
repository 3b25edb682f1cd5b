# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible compiles a collection's code in every run, and what a worker imports, for every host."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.tools.paths import TOP

PLUGINS = "ansible_collections.bettercompute.bcd.plugins."
FLEET = {
    "plugin_utils.fleet.discovery",
    "plugin_utils.fleet.host_units",
    "plugin_utils.fleet.layout_waits",
    "module_utils.units.sysctl.settings",
}


def imported_by(action, **environment):
    code = f"import sys, {PLUGINS}action.{action}; print(*sys.modules)"
    environment = {**os.environ, "PYTHONPATH": str(TOP / ".build"), **environment}
    names = subprocess.check_output([sys.executable, "-c", code], env=environment, text=True).split()
    return {name.removeprefix(PLUGINS) for name in names}


@pytest.mark.slow
def test_a_plain_run_imports_neither_a_fleets_code_nor_the_probes():
    assert imported_by("_converge") & {*FLEET, "module_utils.engine.host", "module_utils.engine.step"} == set()


@pytest.mark.slow
def test_an_awx_job_imports_a_fleets_code_before_it_forks():
    assert imported_by("_converge", AWX_PRIVATE_DATA_DIR="/runner") >= FLEET


@pytest.mark.slow
@pytest.mark.parametrize("action", ["_report", "host_status"])
def test_a_report_imports_no_probes(action):
    assert "module_utils.engine.host" not in imported_by(action)
