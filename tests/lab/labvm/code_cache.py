# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Cache compiled Python code in the guest, where compiling what Ansible sends would take half of each pass.

The cache is that of the simulated hosts. This machine fills it in advance, which helps if its Python has the guest's
version. Otherwise the guest compiles each source once.
"""

from __future__ import annotations

import io
import marshal
import tarfile
import warnings
from pathlib import Path

import ansible

from tests.real.container import CHECKOUT
from tests.sim.hook import sim_compiled

SITE = "/usr/lib/python3/dist-packages"
CACHE = "/var/cache/lab-compiled"
BUILTIN_MODULES = ("setup", "command", "copy", "file", "stat", "slurp", "ping", "systemd", "user")


def install(guest):
    guest.write("/run/compiled.tar", _archive())
    guest.run(f"mkdir {CACHE}; tar -xf /run/compiled.tar -C {CACHE}; rm /run/compiled.tar")
    guest.write(f"{SITE}/sim_compiled.py", Path(sim_compiled.__file__).read_text())
    guest.write(f"{SITE}/lab.pth", f"import sim_compiled; sim_compiled.keep_in({CACHE!r})\n")


def _archive():
    builtin = Path(ansible.__file__).parent
    sources = (
        *(CHECKOUT / "plugins" / "modules").glob("*.py"),
        *(CHECKOUT / "plugins" / "module_utils").rglob("*.py"),
        *(builtin / "module_utils").rglob("*.py"),
        *(builtin / "modules" / f"{name}.py" for name in BUILTIN_MODULES),
    )
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive, warnings.catch_warnings():
        warnings.simplefilter("ignore")  # about Ansible's own files
        for source in sources:
            text = source.read_bytes()
            code = marshal.dumps(compile(text, source.name, "exec", dont_inherit=True))
            entry = tarfile.TarInfo(sim_compiled.name(text))
            entry.size, entry.mode = len(code), 0o644
            archive.addfile(entry, io.BytesIO(code))
    return out.getvalue()
