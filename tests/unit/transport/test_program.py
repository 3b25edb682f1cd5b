# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program's zip is reproducible and needs only the standard library."""

from __future__ import annotations

import ast
import hashlib
import io
import os
import shutil
import subprocess
import sys
import zipfile
import zlib
from pathlib import Path

import pytest
from ansible import constants
from ansible.errors import AnsibleError

from ansible_collections.bettercompute.bcd.plugins.lookup._program import LookupModule
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.protocol import TEMPORARY_FOLDER
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.commands import RECEIVE
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.program import SOURCES, Program, program
from tests.tools import pythons
from tests.tools.paths import TOP

MAKE = """
import hashlib, sys
sys.path.insert(0, sys.argv[1])
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.program import program
print(hashlib.sha256(program(sys.argv[2]).data).hexdigest())
"""
PRINT_COMPILED = 'import sys; sys.addaudithook(lambda event, details: event == "compile" and print(details[1]))'
OLDEST = pythons.find("3.9")


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy of module_utils as it is now, whatever is edited meanwhile."""
    copied: Path = tmp_path_factory.mktemp("sources") / "module_utils"
    shutil.copytree(SOURCES, copied, ignore=shutil.ignore_patterns("__pycache__"))
    return copied


@pytest.fixture(scope="module")
def made(sources: Path) -> Program:
    return program(str(sources))


@pytest.fixture
def zipped(made: Program) -> zipfile.ZipFile:
    return zipfile.ZipFile(io.BytesIO(made.data))


def sources_of(zipped: zipfile.ZipFile) -> dict[str, str]:
    return {name: zipped.read(name).decode() for name in zipped.namelist()}


@pytest.mark.slow
def test_file_order_and_umask_do_not_change_the_bytes(made: Program, sources: Path, tmp_path: Path) -> None:
    names = sorted(str(path.relative_to(sources)) for path in sources.rglob("*.py"))
    before = os.umask(0o077)
    try:
        for name in reversed(names):  # a directory lists its files as they came
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(sources / name, tmp_path / name)
            os.utime(tmp_path / name, (1, 1))
            (tmp_path / name).chmod(0o700)
    finally:
        os.umask(before)
    (tmp_path / "engine" / "__pycache__").mkdir()
    (tmp_path / "engine" / "__pycache__" / "host.cpython-39.pyc").write_bytes(b"old")
    (tmp_path / "engine" / "notes.txt").write_text("not code")
    assert program(str(tmp_path)).data == made.data


@pytest.mark.slow
def test_changed_sources_make_other_bytes(made: Program, sources: Path, tmp_path: Path) -> None:
    shutil.copytree(sources, tmp_path / "sources")
    with (tmp_path / "sources" / "errors.py").open("a") as out:
        out.write("#")
    assert program(str(tmp_path / "sources")).sha256 != made.sha256


@pytest.mark.slow
@pytest.mark.parametrize("python", [sys.executable, *([OLDEST] if OLDEST else [])])
def test_every_python_and_locale_makes_the_same_bytes(made: Program, sources: Path, python: str) -> None:
    odd = {"LC_ALL": "tr_TR.ISO-8859-9", "TZ": "Asia/Tokyo", "PYTHONHASHSEED": "7", "PATH": os.environ["PATH"]}
    argv = [python, "-Ic", MAKE, str(TOP / ".build"), str(sources)]
    done = subprocess.run(argv, env=odd, capture_output=True, text=True, check=True, cwd="/")
    assert done.stdout.strip() == made.sha256


def test_entries_are_sorted_and_uncompressed_with_a_fixed_time_and_mode(zipped: zipfile.ZipFile) -> None:
    entries = zipped.infolist()
    assert [entry.filename for entry in entries] == sorted(entry.filename for entry in entries)
    kinds = {(entry.date_time, entry.compress_type, entry.external_attr, entry.create_system) for entry in entries}
    assert kinds == {((1980, 1, 1, 0, 0, 0), zipfile.ZIP_STORED, 0o100644 << 16, 3)}


def test_the_zip_has_all_of_module_utils_except_the_ansible_adapter(zipped: zipfile.ZipFile, sources: Path) -> None:
    code = {f"bcd/{path.relative_to(sources).as_posix()}" for path in sources.rglob("*.py")}
    assert set(zipped.namelist()) == code - {"bcd/entry/ansible_module.py"} | {"__main__.py"}


@pytest.mark.slow
def test_nothing_but_the_standard_library_is_imported(zipped: zipfile.ZipFile) -> None:
    """The exceptions are cryptography, for signatures, and the device plugin's grpcio; bcd's imports are relative."""
    wrong = []
    for name, text in sources_of(zipped).items():
        allowed = sys.stdlib_module_names | ({"cryptography"} if name.startswith("bcd/trust/") else set())
        allowed |= {"grpc"} if name == "bcd/entry/device_plugin/server.py" else set()
        allowed |= {"bcd"} if name == "__main__.py" else set()
        for node in ast.walk(ast.parse(text)):
            names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            names += [node.module or ""] if isinstance(node, ast.ImportFrom) and not node.level else []
            wrong += [f"{name} imports {found}" for found in names if found.partition(".")[0] not in allowed]
    assert wrong == []


@pytest.mark.slow
def test_python_runs_the_zip_without_other_files(made: Program, tmp_path: Path) -> None:
    (tmp_path / made.name).write_bytes(made.data)
    argv = [sys.executable, "-ISB", str(tmp_path / made.name)]
    done = subprocess.run([*argv, "--version"], capture_output=True, text=True, check=False, cwd="/")
    assert done.returncode == 0
    assert done.stdout == f"bcd {made.version}\n"
    assert done.stderr == ""
    wrong = subprocess.run([*argv, "fly"], capture_output=True, text=True, check=False, cwd="/")
    assert wrong.returncode == 64
    assert "'fly'" in wrong.stderr


@pytest.mark.slow
@pytest.mark.parametrize("python", [sys.executable, *([OLDEST] if OLDEST else [])])
def test_a_sent_program_compiles_a_module_once_for_its_request_and_its_cache(made, python, tmp_path):
    receive = RECEIVE.replace(f'"{TEMPORARY_FOLDER}"', repr(str(tmp_path)))
    compile_entry = "from bcd.entry.program.cache import _compile; _compile(archive)"  # which it would store as root
    receive = receive.replace("sys.exit(run_and_store", f"{compile_entry}; sys.exit(run_and_store")
    compressed = zlib.compress(made.data, 1)
    without_request = b"%d\n" % len(compressed) + compressed

    argv = [python, "-Ic", f"{PRINT_COMPILED}; {receive}", ""]
    done = subprocess.run(argv, input=without_request, capture_output=True, check=False)

    assert done.returncode == 64, done.stderr
    compiled = [path.partition("/bcd/")[2] for path in done.stdout.decode().splitlines()]
    for path in ("entry/program/request.py", "engine/__init__.py", "engine/host.py"):
        assert compiled.count(path) == 1


def test_the_lookup_writes_the_complete_file_to_the_directory_of_the_run(
    made: Program, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ansible_collections.bettercompute.bcd.plugins.lookup._program.program", lambda: made)
    monkeypatch.setattr(constants, "DEFAULT_LOCAL_TMP", str(tmp_path))
    lookup = LookupModule()
    first, again = lookup.run([]), lookup.run([])
    path = tmp_path / f"bcd-{made.version}.pyz"
    assert first == again == [{"path": str(path), "version": made.version, "sha256": made.sha256}]
    assert hashlib.sha256(path.read_bytes()).hexdigest() == made.sha256
    assert [found.name for found in tmp_path.iterdir()] == [path.name]
    with pytest.raises(AnsibleError, match="takes no terms"):
        lookup.run(["bcd"])
