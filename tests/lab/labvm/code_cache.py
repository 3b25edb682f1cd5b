# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Copy the cache of compiled Python code to the guest, which adds whatever else it compiles."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path

from tests.real.code_cache import HOOK, INSIDE, SITE, fill
from tests.sim.hook import sim_compiled


def install(guest):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for file in fill():
            archive.add(file, file.name)
    guest.write("/run/compiled.tar", packed.getvalue())
    guest.run(f"mkdir {INSIDE}; tar -xf /run/compiled.tar -C {INSIDE}; rm /run/compiled.tar")
    guest.write(f"{SITE}/sim_compiled.py", Path(sim_compiled.__file__).read_text())
    guest.write(f"{SITE}/lab.pth", HOOK)
