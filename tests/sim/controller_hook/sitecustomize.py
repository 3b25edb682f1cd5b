# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Startup hook for the Ansible processes that the tests start. Only the tests put it on PYTHONPATH.

It skips work that no test is about (sim_spared.py), and caches the compiled code of the modules that run on the
controller (hook/sim_compiled.py).
"""

from __future__ import annotations

import os
import sys
import types
import warnings
from typing import Any

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(__file__))), "hook"))
try:
    import sim_brief  # type: ignore[import-not-found]  # it lies in that directory, which no package leads to
    import sim_compiled  # type: ignore[import-not-found]
    import sim_spared  # type: ignore[import-not-found]
finally:
    sys.path.pop()


class Loader:
    """Loads a module of Ansible's as its own loader would, then does to it what is to be done."""

    def __init__(self, real: Any) -> None:
        self.real = real

    def create_module(self, spec: Any) -> types.ModuleType | None:
        """Leave it to the import system."""
        return None

    def exec_module(self, module: Any) -> None:
        """Run its code."""
        module.__loader__ = module.__spec__.loader = self.real
        self.real.exec_module(module)
        sim_spared.AFTER_IMPORT[module.__name__](module)


class Finder:
    """Finds the modules of Ansible's that something is done to."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> Any:
        """Its spec with our loader around its own; None for any other module."""
        if name not in sim_spared.AFTER_IMPORT:
            return None
        from importlib.machinery import PathFinder

        spec = PathFinder.find_spec(name, path, target)
        if spec is not None and spec.loader is not None:
            spec.loader = Loader(spec.loader)  # type: ignore[assignment]
        return spec


sys.meta_path.insert(0, Finder())
sim_compiled.keep_in(os.path.join(sim_spared.TOP, ".build", "compiled"))
sim_brief.collect_seldom()
sim_brief.unpack_once()
warnings.filterwarnings("ignore", "DSA is deprecated")  # ansible-core 2.22 imports it from cryptography 51
