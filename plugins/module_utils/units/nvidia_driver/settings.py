# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the nvidia-driver unit."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused
from ...formats.coercion import to_text
from ...nvidia.packages.names import COMPONENTS
from ...nvidia.packages.packagers import VALUES as PACKAGERS
from ...system.packages.repository import FIELD as REPOSITORY
from ...system.packages.repository import Repository, check_repository
from .target import FULL_VERSION, branch_of

AUTO = "auto"  # a value of `branch`


def _coerce_branch(value: Any) -> Any:
    """NVIDIA's release notes call a branch R580."""
    match = re.fullmatch(r"[Rr]([0-9]+)", to_text(value)) if isinstance(value, str) else None
    return match[1] if match else to_text(value)


FIELDS = (
    Field("branch", "branch", (str,), coerce=_coerce_branch),
    Field("open", "open", (bool,)),
    Field("version", "version", (str,)),
    Field("hold", "hold", (bool,)),
    Field("holdKernel", "hold_kernel", (bool,)),
    Field("persistenceMode", "persistence_mode", (bool,)),
    REPOSITORY,
    Field("allowNewKernel", "allow_new_kernel", (bool,)),
    Field("components", "components", (list,), choices=tuple(COMPONENTS)),
    Field("packager", "packager", (str,), choices=PACKAGERS),
)


class Settings(NamedTuple):
    """If `open` is None, an installed flavour stays, or else the GPUs decide. An empty `version` is any of the branch.

    `branch` may be AUTO, so take a host's branch from `target_of`.

    If `hold` is None, existing package locks stay as they are. If `allow_new_kernel` is None, only the headers
    of `hold` or of a first installation may bring a kernel. If `components` is None, a desktop gets `display`.
    If `hold_kernel` is None, only the kernel of a locked driver with a prebuilt module is locked.
    An empty `packager` keeps the host's.
    """

    branch: str
    open: bool | None = None
    version: str = ""
    hold: bool | None = None
    repository: Repository | None = None
    allow_new_kernel: bool | None = None
    persistence_mode: bool | None = None
    components: tuple[str, ...] | None = None
    hold_kernel: bool | None = None
    packager: str = ""


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. A version alone implies its branch. Raises Refused."""
    wire = strict(UNIT, FIELDS, given)
    version = wire.get("version", "")
    branch = wire.get("branch", "")
    if "version" in wire and not FULL_VERSION.fullmatch(version):
        raise Refused(f"{UNIT}: Invalid version {version!r}. Use a full driver version such as 580.95.05.")
    if "branch" not in wire and not version:
        raise Refused(
            f"{UNIT}: Either branch or version is required. Set branch to a number such as 580, or to auto, which "
            "keeps a host's driver and gives a bare host the newest."
        )
    if "branch" in wire and branch != AUTO and not re.fullmatch(r"[1-9][0-9]{0,3}", branch):
        raise Refused(f"{UNIT}: Invalid branch {branch!r}. Use auto, or a branch number such as 580.")
    if version and branch == AUTO:
        raise Refused(f"{UNIT}: branch is auto, but version {version} names the driver. To get it, remove branch.")
    if version and branch and branch_of(version) != branch:
        raise Refused(f"{UNIT}: Version {version} is not in branch {branch}. Change one of them.")
    if version and wire.get("hold") is False:
        raise Refused(f"{UNIT}: hold is false, but version locks the packages. Use branch instead, or omit hold.")
    return Settings(
        branch or branch_of(version),
        wire.get("open"),
        version,
        wire.get("hold"),
        check_repository(UNIT, wire),
        wire.get("allowNewKernel"),
        persistence_mode=wire.get("persistenceMode"),
        components=_check_components(wire["components"]) if "components" in wire else None,
        hold_kernel=wire.get("holdKernel"),
        packager=_check_packager(wire["packager"]) if "packager" in wire else "",
    )


def _check_packager(name: str) -> str:
    if name not in PACKAGERS:
        raise Refused(f"{UNIT}: Unknown packager {name!r}. Use one of {', '.join(PACKAGERS)}.")
    return name


def _check_components(names: list[Any]) -> tuple[str, ...]:
    for name in names:
        if not isinstance(name, str) or name not in COMPONENTS:
            raise Refused(f"{UNIT}: Unknown component {name!r}. Use any of {', '.join(COMPONENTS)}.")
    if "display" in names:  # the X driver's GLX module is among the graphics libraries
        return (*names, "graphics")
    return tuple(names)
