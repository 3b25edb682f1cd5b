# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is done once for all workers rests on no promise of Ansible's: it helps where it can, and never harms."""

from __future__ import annotations

import os
import subprocess
import sys
import typing
from pathlib import Path

import pytest
from ansible.release import __version__

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.before_fork import OURS, LateImports, prepare_workers


@pytest.mark.skipif(tuple(map(int, __version__.split(".")[:2])) < (2, 21), reason="results are a class from 2.21 on")
def test_a_worker_reads_results_without_evaluating_type_hints(monkeypatch: pytest.MonkeyPatch) -> None:
    from ansible._internal._task import UnifiedTaskResult

    UnifiedTaskResult.get_result_key_to_resolved_field_mapping.cache_clear()
    prepare_workers()
    monkeypatch.delattr(typing, "get_type_hints")
    assert UnifiedTaskResult.from_module_result_dict({"changed": True}).changed
    assert UnifiedTaskResult.from_action_result_dict({"changed": True}).changed


@pytest.mark.parametrize("module", [None, sys], ids=["no such module", "no such class"])
def test_an_ansible_that_is_made_otherwise_is_left_alone(monkeypatch: pytest.MonkeyPatch, module: object) -> None:
    monkeypatch.setitem(sys.modules, "ansible._internal._task", module)
    prepare_workers()


FORKS = f"""
import gc, os, {prepare_workers.__module__} as before_fork
before_fork.prepare_workers()
result = []
if os.fork():
    os.wait()
print(any(one is result for one in gc.get_objects()))
"""


def printed(script: str, **more: str) -> list[str]:
    """The words that a Python of its own prints, with more in its environment."""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), **more}
    return subprocess.check_output([sys.executable, "-c", script], env=environment, text=True).split()


def test_a_worker_s_garbage_collection_leaves_alone_what_the_main_process_has() -> None:
    worker, main = printed(FORKS)
    assert (worker, main) == ("False", "True")


NAMES = f"""
import os, sys, {prepare_workers.__module__} as before_fork
before_fork.prepare_workers()
names = [f"_field_{{number}}" for number in range(500)]
free = sum(map(sys.getrefcount, names))
any(hasattr(before_fork.LateImports(""), name) for name in names)
print(sum(map(sys.getrefcount, names)) - free, flush=True)
if not os.fork():
    print(sum(map(sys.getrefcount, names)) - free, flush=True)
    os._exit(0)
os.wait()
"""


def test_a_worker_inherits_no_names_that_the_type_cache_holds_on_to() -> None:
    main, worker = map(int, printed(NAMES))
    assert main > 100, "this Python keeps no such names: then its cache need not be emptied"
    assert worker == 0


IMPORTS = f"""
import os, sys
from {OURS}plugin_utils.through_program import IMPORTS
for _worker in range(2):
    if not os.fork():
        print("{OURS}plugin_utils.fleet_units" in sys.modules, "colorsys" in sys.modules, flush=True)
        import {OURS}plugin_utils.fleet_units, colorsys
        IMPORTS.tell()
        os._exit(0)
    os.wait()
"""


def test_later_workers_are_forked_with_what_one_had_to_import_of_ours(tmp_path: Path) -> None:
    assert printed(IMPORTS, ANSIBLE_LOCAL_TEMP=str(tmp_path)) == ["False", "False", "True", "False"]


def test_only_whole_names_of_ours_are_imported_and_each_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []

    def fail(name: str) -> None:
        asked.append(name)
        raise SyntaxError(name)

    monkeypatch.setattr(f"{LateImports.__module__}.import_module", fail)
    path = tmp_path / "imports"
    imports = LateImports(str(path))
    imports.take()
    for part in (b"this\n\xff\n", f"{OURS}one\n{OURS}t".encode(), b"wo\n", b""):
        with path.open("ab") as out:
            out.write(part)
        imports.take()
    assert asked == [f"{OURS}one", f"{OURS}two"]
