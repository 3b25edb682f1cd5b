# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every unit is registered, a module imports only its own unit, and the controller imports only settings."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from tests.tools.paths import TOP

PLUGINS = "ansible_collections.bettercompute.bcd.plugins"
UNITS = TOP / "plugins" / "module_utils" / "units"
FOLDERS = {unit.replace("-", "_") for unit in ORDER}


def imported_unit_files(*modules):
    """Import the modules in a fresh interpreter, and return what that imported from units/, such as cpu.plan."""
    imports = "; ".join(f"import {PLUGINS}.{module}" for module in modules)
    code = f"import sys; sys.path.insert(0, {str(TOP / '.build')!r}); {imports}; print(*sys.modules)"
    output = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    return set(re.findall(r"module_utils\.units\.(\S+)", output))


def test_every_unit_folder_is_ordered_and_shipped():
    assert {path.parent.name for path in UNITS.glob("*/unit.py")} == FOLDERS
    assert set(re.findall(r"from \.(\w+) import unit\b", (UNITS / "registry.py").read_text("utf-8"))) == FOLDERS


@pytest.mark.slow
def test_the_options_of_the_unit_modules_need_no_probe_or_plan():
    imported = imported_unit_files(*(f"modules.{folder}" for folder in FOLDERS))
    assert {f"{folder}.settings" for folder in FOLDERS} <= imported
    assert not [name for name in imported if name.endswith((".unit", ".probe", ".plan"))]


@pytest.mark.slow
@pytest.mark.needs_ansible
def test_running_one_unit_does_not_import_the_registry():
    imported = imported_unit_files("module_utils.entry.ansible_module", "module_utils.units.cpu.unit")
    assert "registry" not in imported
    assert {name for name in imported if name.endswith(".unit")} == {"cpu.unit"}


@pytest.mark.slow
@pytest.mark.needs_ansible
def test_the_controller_loads_no_unit_state_for_a_converge():
    assert {name for name in imported_unit_files("action._converge") if name.endswith((".state", ".probe"))} == set()
