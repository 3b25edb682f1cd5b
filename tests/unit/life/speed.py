# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Caches of pure functions and a shortcut in a fake, for the time of a walk. None changes an answer."""

from __future__ import annotations

from functools import cache

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages import model as versions
from tests.sim import slurm

PURE = ((versions, "version_key"), (versions, "upstream"))
CACHED = [(module, name, cache(getattr(module, name))) for module, name in PURE]


def speed_up(monkeypatch):
    for module, name, function in CACHED:
        monkeypatch.setattr(module, name, function)
    nodes = {}  # in place of a file for each
    monkeypatch.setattr(slurm, "keep", lambda root, _path, node: nodes.update({root: node}))
    monkeypatch.setattr(slurm, "node", nodes.__getitem__)
