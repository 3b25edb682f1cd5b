# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A converged pass imports no feature that the host does not use."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.program import request
from tests.unit.app.run.guarded import UNITS, GuardedHost

APP = request.__name__.removesuffix(".program.request")
CORE = {"exit_status", "passes", "program", "run"}
IMPORTS = """
import sys
sys.path.insert(0, sys.argv[1])
import bcd.app.program.request, bcd.app.passes.section, bcd.app.passes.holds, bcd.app.passes.unit_module
print(*sys.modules)
"""


@pytest.mark.slow
def test_the_handlers_of_a_pass_import_no_feature_and_no_unit(tmp_path):
    (tmp_path / "bcd").symlink_to(Path(request.__file__).parents[2])
    loaded = subprocess.check_output([sys.executable, "-ISB", "-c", IMPORTS, str(tmp_path)], text=True).split()
    assert {name.split(".")[2] for name in loaded if name.startswith("bcd.app.")} == CORE
    assert [name for name in loaded if name.startswith("bcd.units.") and name.endswith(".unit")] == []


def test_a_converged_pass_loads_no_feature(monkeypatch):
    host = GuardedHost(monkeypatch)
    params = {
        "host_section": {"units": {unit: {"text": "x"} for unit in UNITS}},
        "cdi_holds": {"assignments": host.assignments(["a0"])},
    }
    assert [request.result_of(*call, False)["changed"] for call in params.items()] == [True, True]

    folder = Path(request.__file__).parents[1]
    for path in folder.glob("*/*.py"):
        if path.parent.name not in CORE:
            monkeypatch.setitem(sys.modules, f"{APP}.{path.parent.name}.{path.stem}", None)  # an import raises
    assert [request.result_of(*call, False)["changed"] for call in params.items()] == [False, False]
