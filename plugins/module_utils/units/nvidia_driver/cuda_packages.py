# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say how to keep CUDA when its metapackages, such as `cuda`, depend on another driver than the chosen one."""

from __future__ import annotations

from fnmatch import fnmatchcase

from ...engine.plan import History
from ...nvidia.package_choice import Choice
from ...nvidia.package_lineage import METAPACKAGES, stem_of
from ...system.packages.backends import backend_for
from ...system.packages.inventory import read_inventory
from ...system.packages.model import Packages
from .target import branch_of, has_proprietary_module

CUDA = "cuda*"


def removal_advice(choice: Choice, packages: Packages, history: History, removed: list[str]) -> str:
    """Return advice on the packages that the choice would remove, or "" unless they are CUDA's metapackages."""
    if not all(fnmatchcase(name, CUDA) for name in removed):
        return ""
    inventory = read_inventory(packages, history, (CUDA, "nvidia-*"))
    required = {name for package in removed for name in inventory.depends.get(package, ())}
    kept = sorted(required.intersection(inventory.packages).difference(removed))
    if not kept:
        return ""
    advice = "They depend on the installed driver."
    incoming = {stem_of(want.name) for want in (*choice.wanted, *choice.unlocked)}
    for is_open, metapackage in METAPACKAGES.items():
        changes_flavour = metapackage in map(stem_of, kept) and METAPACKAGES[not is_open] in incoming
        if changes_flavour and has_proprietary_module(branch_of(choice.version)):
            advice += f" To keep its kind of kernel module, set open: {str(is_open).lower()}."
    backend = backend_for(packages.manager)
    command = " ".join(backend.remove(removed))
    if backend.mark_manual:  # or else the toolkit and the driver would go as unused dependencies
        command = f"{' '.join((*backend.mark_manual, *kept))} && {command}"
    return f"{advice} To remove only them and keep the CUDA toolkit, run: {command}"
