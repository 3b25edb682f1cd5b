# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lists that a new kind of tenant has to join. test_table.py checks its source and its verdicts."""

from __future__ import annotations

import ast
import inspect
import re
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants import account
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind


def test_host_info_documents_every_kind():
    text = (Path(__file__).parents[3] / "plugins" / "modules" / "host_info.py").read_text()
    sentence = text.partition("The kinds are V(hold)")[2].partition(".")[0]
    assert {"hold", *re.findall(r"V\((\w+)\)", sentence)} == {kind.value for kind in Kind}


def test_every_source_has_an_import_that_makes_ansible_ship_it():
    imports = (node for node in ast.walk(ast.parse(inspect.getsource(account))) if isinstance(node, ast.ImportFrom))
    shipped = {alias.name for node in imports if node.module is None for alias in node.names}
    assert shipped == {source.partition(".")[0] for source, _subject, _kinds in account.SOURCES}
