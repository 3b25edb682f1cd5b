# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Takes out of the image's tree what no test asks for and the guest would spend its time on."""

from __future__ import annotations

import lzma
from pathlib import Path

from . import recipe
from .errors import LabError


def modules(folder: Path) -> None:
    """Leaves the recipe's modules in a kernel's directory, the large ones unpacked. depmod is the caller's to run."""
    lines = [line.replace(":", "").split() for line in (folder / "modules.dep").read_text().splitlines()]
    needs = {Path(files[0]).name.partition(".")[0]: files for files in lines}
    absent = sorted(set(recipe.MODULES) - set(needs))
    if absent:
        raise LabError(f"the lab's kernel has no module {', '.join(absent)}: check MODULES in labvm/recipe.py")
    kept = {folder / file for name in recipe.MODULES for file in needs[name]}
    for path in (folder / files[0] for files in lines):
        if path not in kept:
            path.unlink()
        elif path.suffix == ".xz" and path.stat().st_size > recipe.LARGE_MODULE:
            path.with_suffix("").write_bytes(lzma.decompress(path.read_bytes()))
            path.unlink()


def programs(root: Path) -> None:
    """Removes those that are run again and again and find nothing to do."""
    for name in recipe.IDLE_PROGRAMS:
        (root / name.lstrip("/")).unlink(missing_ok=True)
