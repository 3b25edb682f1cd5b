# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""mypy rejects a misspelt code or option."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.tools.paths import TOP

PREAMBLE = """\
from {package}.converge.options import SectionOptions
from {package}.converge.summary import waits_for
from {package}.engine.outcome import Failure, Outcome
from {package}.engine.plan import PlanBuilder
from {package}.engine.results import SectionResult, UnitResult
from {package}.engine.step import Effect, Step, run
from {package}.health.record import Finding
from {package}.holds import conflicts
builder: PlanBuilder
outcome: Outcome
step: Step
finding: Finding
unit: UnitResult
result: SectionResult
options: SectionOptions
""".format(package="ansible_collections.bettercompute.bcd.plugins.module_utils")
# A statement, its correct word and a mistake
CASES = [
    ('builder.wait("{}", "")', "RebootRequired", "RebootNeeded"),
    ('builder.wait("{}", "")', "Busy", "Refused"),
    ('builder.condition("{}", "NotRunning", "")', "MPSDown", "MpsDown"),
    ('builder.condition("MPSDown", "{}", "")', "NotRunning", "Stopped"),
    ('Failure("{}", "", False)', "StepFailed", "Failed"),
    ('conflicts.Failure("{}", "")', "device-missing", "device_missing"),
    ('run((), "", disruption="{}")', "gpu", "GPU"),
    ('Effect("{}", "")', "gone", "removed"),
    ('outcome.pending[0].reason == "{}"', "NotReady", "NotRedy"),
    ('outcome.state != "{}"', "converged", "CONVERGED"),
    ('step.kind == "{}"', "write", "wirte"),
    ('finding.verdict == "{}"', "reset", "restart"),
    ('unit["pending"][0]["reason"] == "{}"', "HeldBack", "Heldback"),
    ('waits_for(unit, "{}")', "Busy", "busy"),
    ('unit.get("reason") == "{}"', "Refused", "Rejected"),
    ('unit["steps"][0]["disruption"] == "{}"', "service", "services"),
    ('unit["{}"]', "reboot_required", "needs_reboot"),
    ('result["section"]["state"] == "{}"', "CONVERGED", "converged"),
    ("options.{}", "force_leave", "force_leaving"),
    ("SectionOptions({}=True)", "force_leave", "unattended"),
]


@pytest.mark.slow
def test_mypy_rejects_each_mistake_and_nothing_else(tmp_path):
    correct = [statement.format(word) for statement, word, _mistake in CASES]
    mistaken = [statement.format(mistake) for statement, _word, mistake in CASES]
    lines = [*PREAMBLE.splitlines(), *correct, *mistaken]
    snippet = tmp_path / "snippet.py"
    snippet.write_text("\n".join(lines) + "\n")
    command = [sys.executable, "-m", "mypy", "--cache-dir", tmp_path / "cache", "--follow-imports", "silent", snippet]
    checked = subprocess.run(command, cwd=TOP, capture_output=True, text=True, check=False)
    rejected = sorted({int(number) for number in re.findall(r"snippet\.py:(\d+): error", checked.stdout)})
    assert [lines[number - 1] for number in rejected] == mistaken, checked.stdout + checked.stderr
