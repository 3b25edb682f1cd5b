# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List and copy the project's files, without git."""

from __future__ import annotations

import shutil
from pathlib import Path

from pathspec import GitIgnoreSpec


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


def copy(top: Path, directory: Path) -> None:
    """Copy the known files of the checkout into a new directory."""
    for name in known_files(top):
        target = directory / name
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(top / name, target, follow_symlinks=False)
