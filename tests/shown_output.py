# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the output that the manual shows current.

A page puts `<!-- output: NAME -->` on the line above a code block. A test runs the page's input, and passes what the
product printed to `assert_shown("NAME", printed)`. This command runs those tests and rewrites their blocks:

    .venv/bin/python -m tests.shown_output [NAME...]
"""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from difflib import unified_diff
from pathlib import Path

from tests.manual import PAGES
from tests.tools.paths import TOP

REWRITE = "BCD_REWRITE_OUTPUT"
OUTPUT = re.compile(r"^<!-- output: (?P<name>[\w-]+) -->\n```\w+\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL)


def output_blocks() -> Iterator[tuple[Path, re.Match[str]]]:
    for page in PAGES:
        for block in OUTPUT.finditer(page.read_text(encoding="utf-8")):
            yield page, block


def assert_shown(name: str, printed: str) -> None:
    """Compare a block with `printed`, apart from trailing spaces and the empty lines around it."""
    found = [(page, block) for page, block in output_blocks() if block["name"] == name]
    assert len(found) == 1, f"The manual has {len(found)} blocks below <!-- output: {name} -->."
    assert printed.strip(), f"Nothing was printed for {name}."
    [(page, block)] = found
    lines = [line.rstrip() for line in printed.rstrip().lstrip("\n").splitlines()]

    if os.environ.get(REWRITE):
        start, end = block.span("text")
        page.write_text(block.string[:start] + "\n".join(lines) + "\n" + block.string[end:], encoding="utf-8")
        return
    diff = "\n".join(unified_diff(block["text"].splitlines(), lines, page.name, "printed", lineterm=""))
    assert not diff, f"{diff}\nIf the new output is right, run: .venv/bin/python -m tests.shown_output {name}"


def excerpt(printed: str, first: str, until: str = r"^\s*$") -> str:
    """Return the lines from the first that matches `first` up to, but without, the next that matches `until`."""
    lines: list[str] = []
    for line in printed.splitlines():
        if lines and re.search(until, line):
            break
        if lines or re.search(first, line):
            lines.append(line)
    assert lines, f"No line matches {first!r} in:\n{printed}"
    return "\n".join(lines)


def checked_names(function: ast.FunctionDef) -> Iterator[str]:
    for node in ast.walk(function):
        is_check = isinstance(node, ast.Call) and ast.unparse(node.func) == "assert_shown"
        if is_check and isinstance(node.args[0], ast.Constant):
            yield node.args[0].value


def checking_tests() -> dict[str, str]:
    """Return the pytest id of the test that checks each block."""
    tests = {}
    for path in sorted((TOP / "tests").rglob("test_*.py")):
        source = path.read_text(encoding="utf-8")
        if "assert_shown(" not in source:
            continue
        for node in ast.parse(source).body:
            if isinstance(node, ast.FunctionDef) and node.name.startswith("test_"):
                tests.update(dict.fromkeys(checked_names(node), f"{path.relative_to(TOP)}::{node.name}"))
    return tests


def main(names: list[str]) -> int:
    tests = checking_tests()
    for name in names:
        if name not in tests:
            sys.exit(f"No test checks the block '{name}': use one of {', '.join(sorted(tests))}.")
    chosen = sorted({tests[name] for name in names or tests})
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", *chosen]
    return subprocess.run(command, cwd=TOP, env={**os.environ, REWRITE: "1"}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
