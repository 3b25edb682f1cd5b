# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Code for managed hosts imports only the standard library, because a host has nothing else."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[3]
ROOM = "ansible_collections.bettercompute.bcd.plugins.module_utils"
# Ansible is there only inside a module's run: of what imports it, and what stands on that.


def module_names() -> list[str]:
    """The dotted name of each file of module_utils that runs without Ansible too."""
    room = TOP / "plugins" / "module_utils"
    paths = [path for path in sorted(room.rglob("*.py")) if not needs_ansible(path)]
    parts = (path.relative_to(room).with_suffix("").parts for path in paths)
    return [".".join((ROOM, *(part for part in own if part != "__init__"))) for own in parts]


def needs_ansible(path: Path) -> bool:
    """Only the adapter does."""
    return path.name == "ansible_module.py"


def python(code: str, given: str = "") -> subprocess.CompletedProcess[str]:
    """Run the code in a fresh interpreter that finds the collection and no installed package."""
    argv = [sys.executable, "-S", "-c", f"import sys; sys.path.insert(0, {str(TOP / '.build')!r}); {code}"]
    return subprocess.run(argv, input=given, capture_output=True, text=True, check=False)


# Prints the names on its standard input that cannot be imported. The upper layers import late, so each of their files
# is imported in a process that has no other yet.
IMPORT_EACH = """
import os, traceback

def attempt(name):
    try:
        __import__(name)
    except BaseException:
        print(name, traceback.format_exc(), flush=True)

names = sys.stdin.read().split()
layers = ("entry", "maintenance", "operations", "converge")
upper = [name for name in names if any(f".module_utils.{layer}." in name for layer in layers)]
for name in names:
    if name not in upper:
        attempt(name)
for name in upper:
    child = os.fork()
    if not child:
        attempt(name)
        os._exit(0)
    if os.waitpid(child, 0)[1]:
        print(name, "ended its process")
"""


@pytest.mark.slow
def test_each_file_imports_with_the_standard_library_alone() -> None:
    done = python(IMPORT_EACH, " ".join(module_names()))
    assert done.returncode == 0, done.stderr
    assert done.stdout == "", done.stderr


def test_a_failed_import_is_reported() -> None:
    done = python(IMPORT_EACH, f"{ROOM}.engine.host {ROOM}.engine.missing pytest {ROOM}.entry.missing")
    failed = [line.split(maxsplit=1)[0] for line in done.stdout.splitlines() if "Traceback" in line]
    assert failed == [f"{ROOM}.engine.missing", "pytest", f"{ROOM}.entry.missing"]


@pytest.mark.slow
def test_a_pass_starts_without_the_libraries_that_few_passes_need() -> None:
    done = python(f"import {ROOM}.entry.program.request, {ROOM}.operations.passes.section; print(*sys.modules)")
    assert done.returncode == 0, done.stderr
    assert set(done.stdout.split()) & {"difflib", "http.client", "pathlib", "ssl", "tempfile"} == set()


def test_tls_is_loaded_before_a_command_can_upgrade_its_library() -> None:
    done = python(
        f"from {ROOM}.engine import host, step; machine = host.Host(); "
        "machine.which = lambda _program: print(*sys.modules) or sys.exit(); "
        "machine.act(step.run(('true',), 'Upgrade'))"
    )
    assert "ssl" in done.stdout.split(), done.stderr
