# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cut import time, which dominates a Python process that lives for one task or playbook."""

from __future__ import annotations

import atexit
import gc
import os
import zipimport

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def collect_seldom() -> None:
    """What is imported stays: to search it for garbage is a sixth of a start, and a child would copy every page."""
    gc.set_threshold(500_000)
    os.register_at_fork(after_in_child=gc.freeze)
    atexit.register(gc.freeze)


def unpack_once() -> None:
    """An archive's importer makes a module's code to learn the name of its file, and at once again to run it."""
    make = zipimport._get_module_code  # type: ignore[attr-defined]
    last: dict[tuple[Any, str], Any] = {}

    def code(importer: Any, name: str, **_options: Any) -> Any:
        if (importer, name) not in last:
            made = make(importer, name)
            last.clear()
            last[importer, name] = made
        return last[importer, name]

    zipimport._get_module_code = code  # type: ignore[attr-defined]
