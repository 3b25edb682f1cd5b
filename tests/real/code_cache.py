# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compile in advance the code that Ansible sends to containers and guests, where compiling takes half of a pass.

The cache is that of the simulated hosts, keyed by the source text. It helps if this Python has the version of theirs.
"""

from __future__ import annotations

import warnings
from functools import cache, partial
from pathlib import Path

import ansible

from tests.sim.hook import sim_compiled

CHECKOUT = Path(__file__).resolve().parents[2]
FOLDER = CHECKOUT / ".build" / "compiled"
SITE = "/usr/lib/python3/dist-packages"
INSIDE = "/var/cache/bcd-test-compiled"
# The text of a .pth file in SITE, beside a copy of sim_compiled.py.
HOOK = f"import sim_compiled; sim_compiled.keep_in({INSIDE!r})\n"
BUILTIN_MODULES = ("setup", "command", "copy", "file", "stat", "slurp", "ping", "systemd", "user", "group", "getent")


@cache
def fill():
    """Return the cache files of the collection's code and of Ansible's, compiling those that are missing."""
    builtin = Path(ansible.__file__).parent
    sources = (
        *(CHECKOUT / "plugins" / "modules").glob("*.py"),
        *(CHECKOUT / "plugins" / "module_utils").rglob("*.py"),
        *(builtin / "module_utils").rglob("*.py"),
        *(builtin / "modules" / f"{name}.py" for name in BUILTIN_MODULES),
    )
    FOLDER.mkdir(parents=True, exist_ok=True)
    files = set()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # about Ansible's own files
        for source in sources:
            text = source.read_bytes()
            make = partial(compile, text, source.name, "exec", dont_inherit=True)
            sim_compiled.kept(str(FOLDER), source.name, text, make)
            files.add(FOLDER / sim_compiled.name(text))
    return sorted(files)


def binds(folder):
    """Return the read-only mounts that give a container the cache. The hook is written to `folder`."""
    fill()
    hook = folder / "compiled.pth"
    hook.write_text(HOOK)
    return {INSIDE: str(FOLDER), f"{SITE}/sim_compiled.py": sim_compiled.__file__, f"{SITE}/{hook.name}": str(hook)}
