# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A playbook can pass every documented option of a filter by keyword."""

from __future__ import annotations

import inspect
from importlib import import_module

import pytest
import yaml

from tests.tools.paths import TOP

FOLDER = TOP / "plugins/filter"


@pytest.mark.parametrize("file", sorted(path.stem for path in FOLDER.glob("*.py")))
def test_the_parameters_are_the_documented_options(file: str) -> None:
    plugin = import_module(f"ansible_collections.bettercompute.bcd.plugins.filter.{file}")
    parameters = list(inspect.signature(plugin.FilterModule().filters()[file]).parameters)
    assert {"_input", *parameters[1:]} == set(yaml.safe_load(plugin.DOCUMENTATION)["options"])
