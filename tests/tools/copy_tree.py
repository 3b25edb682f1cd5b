# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Copy the project's files into another directory and make that a separate repository.

usage: copy_tree.py DIR

ansible-test lists files with git and follows no links, so it needs a real copy below ansible_collections. Unchanged
files are left alone, and files deleted here are deleted there. DIR/tests/output belongs to ansible-test and is kept.
"""

from __future__ import annotations

import filecmp
import os
import shutil
import subprocess
import sys
from pathlib import Path

from pathspec import GitIgnoreSpec

KEPT = (".git", "tests/output")


def known_files(top: Path) -> list[str]:
    """Return the relative paths of the files that .gitignore does not exclude. This works in a source archive too."""
    ignored = GitIgnoreSpec.from_lines([".git", *(top / ".gitignore").read_text(encoding="utf-8").splitlines()])
    names = []
    folders = [top]
    while folders:
        for path in folders.pop().iterdir():
            name = path.relative_to(top).as_posix()
            if path.is_dir() and not path.is_symlink():
                if not ignored.match_file(f"{name}/"):
                    folders.append(path)
            elif not ignored.match_file(name):
                names.append(name)
    return sorted(names)


def is_same(source: Path, target: Path) -> bool:
    """True when both are equal links, or equal files of equal mode."""
    if source.is_symlink() or target.is_symlink():
        return source.is_symlink() and target.is_symlink() and os.readlink(source) == os.readlink(target)
    if not target.is_file():
        return False
    return source.stat().st_mode == target.stat().st_mode and filecmp.cmp(source, target, shallow=False)


def copy(top: Path, directory: Path) -> None:
    """Make the directory hold exactly the known files of the checkout."""
    names = known_files(top)
    for name in names:
        source, target = top / name, directory / name
        if is_same(source, target):
            continue
        if target.is_symlink() or target.is_file():
            target.unlink()
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(source, target, follow_symlinks=False)
    wanted = set(names)
    for path in sorted(directory.rglob("*"), reverse=True):
        name = path.relative_to(directory).as_posix()
        if any(name == kept or name.startswith(kept + "/") for kept in KEPT):
            continue
        if path.is_dir() and not path.is_symlink():
            if not any(path.iterdir()):
                path.rmdir()
        elif name not in wanted:
            path.unlink()


def commit(directory: Path) -> None:
    """Put the copied files into the copy's own git index, which is what ansible-test reads."""
    if not (directory / ".git").is_dir():
        subprocess.run(["git", "init", "--quiet", str(directory)], check=True)
    subprocess.run(["git", "-C", str(directory), "add", "--all", "."], check=True)


def main(argv: list[str]) -> int:
    if len(argv) != 1:
        print(__doc__, file=sys.stderr)
        return 64
    directory = Path(argv[0])
    directory.mkdir(parents=True, exist_ok=True)
    copy(Path(__file__).resolve().parents[2], directory)
    commit(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
