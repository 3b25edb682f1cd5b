# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A converged pass imports no feature that the host does not use."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program import request
from tests.unit.converge.guarded import UNITS, GuardedHost

MODULE_UTILS = request.__name__.removesuffix(".entry.program.request")
FEATURE_LAYERS = ("entry", "maintenance", "operations")
CORE = {"entry.program", "operations.passes"}
HANDLERS = "import bcd.entry.program.request; from bcd.operations.passes import holds, section, unit_module"


def imported_by(code, folder):
    (folder / "bcd").symlink_to(Path(request.__file__).parents[2])
    script = f"import sys; sys.path.insert(0, sys.argv[1]); {code}; print(*sys.modules)"
    return subprocess.check_output([sys.executable, "-ISB", "-c", script, str(folder)], text=True).split()


@pytest.mark.slow
def test_the_handlers_of_a_pass_import_no_feature_and_no_unit(tmp_path):
    loaded = imported_by(HANDLERS, tmp_path)
    folders = {".".join(name.split(".")[1:3]) for name in loaded if name.startswith("bcd.")}
    assert {name for name in folders if name.partition(".")[0] in FEATURE_LAYERS} == {"entry", "operations", *CORE}
    assert [name for name in loaded if name.startswith("bcd.units.") and name.endswith(".unit")] == []


@pytest.mark.slow
def test_no_unit_imports_xml_before_it_has_some_to_parse(tmp_path):
    units = "from bcd.engine.unit_names import ORDER; from bcd.units.registry import unit; list(map(unit, ORDER))"
    loaded = imported_by(f"{HANDLERS}; {units}", tmp_path)
    assert {"bcd.nvidia.fabric", "bcd.units.fabric_manager.unit"} <= set(loaded)
    assert "xml" not in loaded


@pytest.mark.slow
def test_a_units_task_imports_neither_the_tenants_nor_the_specs_of_holds(tmp_path):
    loaded = imported_by("from bcd.operations.passes import exposed_env, unit_module", tmp_path)
    assert {"bcd.tenants", "bcd.holds.cdi_spec", "bcd.nvidia.smi"}.isdisjoint(loaded)


def test_a_converged_pass_loads_no_feature(monkeypatch):
    host = GuardedHost(monkeypatch)
    params = {
        "host_section": {"units": {unit: {"text": "x"} for unit in UNITS}},
        "cdi_holds": {"assignments": host.assignments(["a0"])},
    }
    assert [request.result_of(*call, False)["changed"] for call in params.items()] == [True, True]

    folder = Path(request.__file__).parents[2]
    for path in (path for layer in FEATURE_LAYERS for path in (folder / layer).rglob("*.py")):
        parts = path.relative_to(folder).with_suffix("").parts
        if ".".join(parts[:2]) not in CORE:
            monkeypatch.setitem(sys.modules, ".".join((MODULE_UTILS, *parts)), None)  # an import raises
    assert [request.result_of(*call, False)["changed"] for call in params.items()] == [False, False]
