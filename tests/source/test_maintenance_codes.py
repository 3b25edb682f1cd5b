# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reference lists exactly the reason codes that a rollout, reboot or reset can give a host."""

from __future__ import annotations

import ast
import re

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import patch_record
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model import blocker
from tests.tools.paths import TOP

CODE_POSITIONS = {"Rule": 0, "Blocker": 0, "stop_if": 1}


def codes_in_source():
    for path in (TOP / "plugins/plugin_utils/maintenance").rglob("*.py"):
        for call in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(call, ast.Call) and getattr(call.func, "id", "") in CODE_POSITIONS:
                code = call.args[CODE_POSITIONS[call.func.id]]
                if isinstance(code, ast.Constant):
                    yield code.value
                elif isinstance(code, ast.Name) and code.id.isupper():
                    yield getattr(blocker, code.id, None) or getattr(patch_record, code.id)
            elif isinstance(call, ast.keyword) and call.arg == "code" and isinstance(call.value, ast.Constant):
                yield call.value.value


def test_the_reference_has_every_code_and_no_other():
    page = (TOP / "docs/reference/maintenance.md").read_text(encoding="utf-8")
    table = page.partition("### Reason codes")[2].partition("\n## ")[0]
    assert set(re.findall(r"^\| `(\w+)` \|", table, re.MULTILINE)) == set(codes_in_source()) - {""}


def test_every_code_that_a_decision_reads_is_given_somewhere():
    read = {value for name, value in vars(blocker).items() if name.isupper()}
    assert read <= set(codes_in_source())
