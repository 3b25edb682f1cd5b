# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Send a signal to the running pass right after a chosen step. interrupts.py installs this file on the host.

Every Python of the host imports it at start, so it reaches modules, the program, the helper and the agent.
"""

from __future__ import annotations

import fnmatch
import json
import os
import signal
import sys

QUEUE = "/run/bcd-test-interrupts.json"
LOCK_WAIT = 3.0  # seconds, instead of the ten minutes that a pass waits for another


def patch_host(module):
    apply = module.Host.apply

    def apply_and_interrupt(self, step):
        result = apply(self, step)
        with open(QUEUE) as file:
            queue = json.load(file)
        if queue and fnmatch.fnmatch(step.path or " ".join(step.argv), queue[0][1]):
            with open(QUEUE, "w") as file:
                json.dump(queue[1:], file)
            os.kill(os.getpid(), getattr(signal, queue[0][0]))
        return result

    module.Host.apply = apply_and_interrupt


def patch_lock(module):
    module.host_lock.__wrapped__.__defaults__ = (LOCK_WAIT, module.PATH)


class PatchingLoader:
    def __init__(self, loader, patch):
        self.loader, self.patch = loader, patch

    def __getattr__(self, name):
        return getattr(self.loader, name)

    def exec_module(self, module):
        self.loader.exec_module(module)
        self.patch(module)


class PatchingFinder:
    def find_spec(self, name, path=None, target=None):
        if not name.endswith((".engine.host", ".engine.lock")):
            return None
        specs = (finder.find_spec(name, path, target) for finder in sys.meta_path if finder is not self)
        spec = next(filter(None, specs))
        spec.loader = PatchingLoader(spec.loader, patch_host if name.endswith(".host") else patch_lock)
        return spec


class MetaPath(list):
    def insert(self, index, finder):
        """Keep our finder ahead of those that others insert."""
        super().insert(max(index, 1), finder)


def install():
    if os.path.exists(QUEUE):
        sys.meta_path = MetaPath([PatchingFinder(), *sys.meta_path])
