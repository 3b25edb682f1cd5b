# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Startup hook for Python on simulated hosts. Only the simulator puts it on PYTHONPATH.

When the collection's `engine.host` is imported, the hook backs its Host with the simulated kernel. Without a namespace
(SIM_ROOT is set), it also maps Host into the tree and refuses Ansible's own modules, which would act on the machine
that runs the tests. Code compiled from archives is cached (sim_compiled.py).
"""

from __future__ import annotations

import importlib.machinery
import json
import os
import sys
import types
from typing import Any

import sim_compiled  # type: ignore[import-not-found]  # it lies beside this file, which no package leads to

LIBRARY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__)))))
ROOT = os.environ.get("SIM_ROOT", "/")
# In a module and in the program bcd. The first release, which the upgrade tests run, calls the package core.
ENGINES = (".module_utils.engine", "bcd.engine", ".module_utils.core", "bcd.core")
PLAYED = tuple(f"{package}.host" for package in ENGINES)
MAPPED = () if ROOT == "/" else tuple(f"{package}.rootfs" for package in ENGINES)  # used before there is a Host
COMPILED = "/.sim/compiled" if ROOT == "/" else os.path.join(LIBRARY, ".build", "compiled")
REFUSED = ("ansible.modules.", "ansible_collections.ansible.")


class Loader:
    """Loads a module as its own loader would, then lets the simulator in."""

    def __init__(self, real: Any) -> None:
        self.real = real

    def create_module(self, spec: importlib.machinery.ModuleSpec) -> types.ModuleType | None:
        """Mitogen's loader fetches the module here."""
        return self.real.create_module(spec) if hasattr(self.real, "create_module") else None

    def exec_module(self, module: types.ModuleType) -> None:
        """Run its code; the zip importer of Python 3.9 can only hand it over."""
        if hasattr(self.real, "exec_module"):
            self.real.exec_module(module)
        else:
            exec(self.real.get_code(module.__name__), module.__dict__)  # noqa: S102  (what an importer is for)
        sys.path.append(LIBRARY)
        try:
            from tests.sim import played
        finally:
            sys.path.remove(LIBRARY)
        played.stand_behind(module, ROOT)

    def get_code(self, name: str) -> Any:
        """For runpy."""
        return self.real.get_code(name)

    def get_source(self, name: str) -> Any:
        """For the program of the holds' boot service."""
        return self.real.get_source(name)


class Finder:
    """Finds `engine.host` first, and what is refused."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> importlib.machinery.ModuleSpec | None:
        """The spec of the module with our loader around its own; None for any other module."""
        if ROOT != "/" and name.startswith(REFUSED):
            refuse(f"{name} would act on this machine, not on the simulated one: no namespace can be made here")
        if not name.endswith((*PLAYED, *MAPPED)):
            return None
        for finder in sys.meta_path:
            if finder is self or not hasattr(finder, "find_spec"):
                continue
            spec = finder.find_spec(name, path, target)
            if spec is not None and spec.loader is not None:
                spec.loader = Loader(spec.loader)  # type: ignore[assignment]
                return spec
        return None


class Finders(list[Any]):
    """sys.meta_path, with the simulator's finder before any that is put first."""

    def insert(self, index: Any, finder: Any) -> None:
        """Put one in, behind the first."""
        super().insert(max(int(index), 1), finder)


def refuse(why: str) -> None:
    """End the module with a failure that Ansible understands."""
    sys.stdout.write(json.dumps({"failed": True, "msg": why}) + "\n")
    sys.stdout.flush()
    os._exit(1)


def uname() -> os.uname_result:
    """What os.uname says of the simulated machine: its kernel's release."""
    real = list(REAL_UNAME())
    try:
        with open(os.path.join(ROOT, "proc/sys/kernel/osrelease"), encoding="ascii") as source:
            real[2] = source.read().strip()
    except OSError:
        pass
    return os.uname_result(real)


def confine() -> None:
    """Keep a module of a mapped host away from this machine's files and from its system log."""
    import syslog

    sys.path.append(LIBRARY)
    from tests.sim.mapped import guard

    sys.path.remove(LIBRARY)
    syslog.syslog = lambda *_arguments: None
    sys.modules["systemd"] = None  # type: ignore[assignment]  # Ansible prefers its journal to syslog
    guard.confine(ROOT)
    os.makedirs(COMPILED, exist_ok=True)


REAL_UNAME = os.uname
os.uname = uname
sim_compiled.keep_in(COMPILED)
if ROOT != "/" or os.path.exists("/.sim/brief"):  # not for the benchmarks, which enter by a way of their own
    import sim_brief  # type: ignore[import-not-found]

    sim_brief.collect_seldom()
    sim_brief.unpack_once()
sys.meta_path = Finders([Finder(), *sys.meta_path])
if ROOT != "/":
    confine()
