# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A code directory is published atomically, is writable only by root, and is removed without following links."""

from __future__ import annotations

import compileall
import importlib.util
import os
import py_compile
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program import tree as program_tree
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.unit.fakes.jail import in_jail

FOLDER = "/usr/lib/bcd"
PARTS = {
    "bcd/__init__.py": b"",
    "bcd/engine/__init__.py": b"",
    "bcd/engine/host.py": b"PLACE = __file__\n",
    "digest": b"1\n",
}
LOADED = (compileall, importlib.util, py_compile)  # a jail has no library


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    root = tmp_path / "root"
    (root / "usr/lib").mkdir(parents=True)
    for directory in (root, root / "usr", root / "usr/lib"):
        directory.chmod(0o755)
    return root


def is_intact(tree: Path, name: str = "1.0") -> bool:
    found: bool = in_jail(tree, program_tree.is_intact, FOLDER, name, PARTS)
    return found


def publish(tree: Path, name: str = "1.0") -> None:
    in_jail(tree, program_tree.publish, FOLDER, name, PARTS)


@pytest.mark.parametrize("umask", [0, 0o077])
def test_the_directory_is_published_compiled_and_readable_under_any_umask(tree: Path, umask: int) -> None:
    before = os.umask(umask)
    try:
        publish(tree)
    finally:
        os.umask(before)
    place = tree / "usr/lib/bcd/1.0"
    assert is_intact(tree)
    assert [path.name for path in (tree / "usr/lib/bcd").iterdir()] == ["1.0"]
    assert {path.stat().st_mode & 0o7777 for path in place.rglob("*") if path.is_file()} == {0o644}
    assert {path.stat().st_mode & 0o7777 for path in (place, *place.rglob("*")) if path.is_dir()} == {0o755}
    compiled = list((place / "bcd/engine/__pycache__").glob("host.*.pyc"))
    assert len(compiled) == 1
    assert compiled[0].read_bytes()[4:8] == (1).to_bytes(4, "little")  # PEP 552: by hash, and unchecked
    assert b"/usr/lib/bcd/1.0/bcd/engine/host.py" in compiled[0].read_bytes()  # as a traceback names it


def test_an_existing_directory_is_not_replaced(tree: Path) -> None:
    publish(tree)
    with pytest.raises(OSError, match="not empty"):
        in_jail(tree, program_tree.publish, FOLDER, "1.0", {"other": b""})
    assert is_intact(tree)


def test_leftovers_of_a_killed_run_do_not_block_publishing(tree: Path) -> None:
    draft = tree / "usr/lib/bcd/.1.0.bcd-new"
    (draft / "bcd/engine").mkdir(parents=True)
    (draft / "bcd/engine/host.py").write_text("half")
    for directory in (tree / "usr/lib/bcd", draft, draft / "bcd", draft / "bcd/engine"):
        directory.chmod(0o755)
    publish(tree)
    assert is_intact(tree)
    assert not draft.exists()


def edited(place: Path) -> None:
    (place / "bcd/engine/host.py").write_bytes(b"PLACE = 1\n")


def missing(place: Path) -> None:
    (place / "bcd/engine/host.py").unlink()


def added(place: Path) -> None:
    (place / "bcd/engine/more.py").write_bytes(b"")


def open_to_others(place: Path) -> None:
    (place / "bcd/engine/host.py").chmod(0o664)


def folder_open_to_others(place: Path) -> None:
    (place / "bcd/engine").chmod(0o777)


def linked(place: Path) -> None:
    (place / "bcd/engine/host.py").rename(place / "elsewhere")
    (place / "bcd/engine/host.py").symlink_to("/usr/lib/bcd/1.0/elsewhere")


def not_compiled(place: Path) -> None:
    for compiled in (place / "bcd/engine/__pycache__").iterdir():
        compiled.unlink()


def cut_short(place: Path) -> None:
    (bytecode,) = (place / "bcd/engine/__pycache__").glob("host.*")
    bytecode.write_bytes(bytecode.read_bytes()[:-1])


def damaged(place: Path) -> None:
    (own,) = (place / "bcd/engine/__pycache__").glob("host.*")
    own.write_bytes(own.read_bytes()[:-8] + bytes(8))


@pytest.mark.parametrize(
    "spoil",
    [
        edited,
        missing,
        added,
        open_to_others,
        folder_open_to_others,
        linked,
        not_compiled,
        cut_short,
        damaged,
    ],
)
def test_a_modified_directory_is_not_intact(tree: Path, spoil: object) -> None:
    publish(tree)
    assert callable(spoil)
    spoil(tree / "usr/lib/bcd/1.0")
    assert not is_intact(tree)


def test_a_missing_directory_is_not_intact(tree: Path) -> None:
    assert not is_intact(tree)


@pytest.mark.parametrize("folder", ["usr/lib", "usr/lib/bcd"])
def test_nothing_is_created_or_removed_where_others_can_write(tree: Path, folder: str) -> None:
    publish(tree)
    (tree / folder).chmod(0o775)
    for call in (
        lambda: program_tree.publish(FOLDER, "2.0", PARTS),
        lambda: program_tree.discard(FOLDER, "1.0"),
    ):
        with pytest.raises(StepFailed, match=f"^/{folder} is not a directory only root can write"):
            in_jail(tree, call)
    assert sorted(path.name for path in (tree / "usr/lib/bcd").iterdir()) == ["1.0"]


def test_a_folder_that_is_a_link_is_not_followed(tree: Path) -> None:
    (tree / "elsewhere").mkdir(mode=0o755)
    (tree / "usr/lib/bcd").symlink_to("/elsewhere")
    with pytest.raises(StepFailed, match="is not a directory only root can write"):
        publish(tree)
    assert list((tree / "elsewhere").iterdir()) == []


def test_removal_deletes_links_and_keeps_their_targets(tree: Path) -> None:
    publish(tree)
    (tree / "precious").mkdir()
    (tree / "precious/file").write_text("kept")
    (tree / "usr/lib/bcd/1.0/bcd/folder").symlink_to("/precious")
    (tree / "usr/lib/bcd/1.0/bcd/file").symlink_to("/precious/file")
    (tree / "usr/lib/bcd/2.0").symlink_to("/precious")
    for name in ("1.0", "2.0", "3.0"):
        in_jail(tree, program_tree.discard, FOLDER, name)
    assert list((tree / "usr/lib/bcd").iterdir()) == []
    assert (tree / "precious/file").read_text() == "kept"
