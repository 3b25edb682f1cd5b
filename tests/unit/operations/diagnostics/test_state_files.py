# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor knows every state file that the code declares."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import StateFile
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import probe_records
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.state_files import (
    state_errors,
)
from tests.tools.paths import TOP
from tests.unit.fakes.fake_host import FakeHost


def declared_files() -> set[StateFile[Any]]:
    """Return the state files among the modules' constants, also those in a mapping."""
    constants = []
    for path in (TOP / "plugins/module_utils").rglob("*.py"):
        if "StateFile(" in path.read_text("utf-8"):
            name = ".".join(path.relative_to(TOP).with_suffix("").parts)
            constants += vars(import_module(f"ansible_collections.bettercompute.bcd.{name}")).values()
    constants += [value for constant in constants if isinstance(constant, dict) for value in constant.values()]
    return {constant for constant in constants if isinstance(constant, StateFile)}


def test_damage_to_any_declared_file_is_reported() -> None:
    files = [file for file in declared_files() if not file.disposable]
    assert files
    for file in files:
        path = f"{file.path}/a.json" if file.names else file.path
        host = FakeHost({path: "damaged"})
        errors = " ".join((*probe_records(host).errors, *state_errors(host)))
        assert path in errors, "List the file in its unit's state_files, or in doctor/state_files.py."
