# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Load a unit by name. A unit's code is imported only when a run needs it."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING

from ..engine.plan import Unit
from ..engine.unit_names import ORDER
from ..errors import Refused

# Ansible finds the files to ship with a module by reading import statements, even ones that never run.
# These lines make it ship every unit with any module that imports this file.
# ruff: noqa: F401
# pylint: disable=unused-import
if TYPE_CHECKING:
    from .container_toolkit import unit as container_toolkit
    from .cpu import unit as cpu
    from .fabric_manager import unit as fabric_manager
    from .gpu_settings import unit as gpu_settings
    from .gpu_sharing import unit as gpu_sharing
    from .hugepages import unit as hugepages
    from .iommu import unit as iommu
    from .k8s_join import unit as k8s_join
    from .kernel_arguments import unit as kernel_arguments
    from .kernel_modules import unit as kernel_modules
    from .mig_layout import unit as mig_layout
    from .nvidia_driver import unit as nvidia_driver
    from .sysctl import unit as sysctl
    from .vfio import unit as vfio


def _load(name: str) -> Unit:
    loaded: Unit = import_module(f".{name.replace('-', '_')}.unit", __package__).UNIT
    return loaded


SHIPPED: dict[str, Callable[[], Unit]] = {name: partial(_load, name) for name in ORDER}


def unit(name: str) -> Unit:
    """Return the unit with this name. Raises Refused if this version has none."""
    refuse_unknown(name)
    return SHIPPED[name]()


def refuse_unknown(name: str) -> None:
    """Raise Refused if this version has no unit with this name. Imports no unit."""
    if name in SHIPPED:
        return
    if name in ORDER:
        raise Refused(f"This version has no unit {name}. Remove it from the section, or install a version that has it.")
    raise Refused(f"Unknown unit {name!r}: use one of {', '.join(SHIPPED)}.")
