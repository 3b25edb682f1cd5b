# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the container-toolkit unit."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.settings import Field, coerce_items, match_choice, strict
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import Refused
from ...system.container_runtime import RUNTIMES
from ...system.packages.repository import FIELD as REPOSITORY
from ...system.packages.repository import Repository, check_repository


def _coerce_runtimes(value: Any) -> Any:
    return coerce_items(lambda name: match_choice(name, RUNTIMES), value)


FIELDS = (
    Field("cdi", "cdi", (bool,)),
    Field("cdiOnly", "cdi_only", (bool,)),
    Field("forceCdiOnly", "force_cdi_only", (bool,)),
    Field("runtimes", "runtimes", (list,), coerce=_coerce_runtimes),
    Field("defaultRuntime", "default_runtime", (bool,)),
    Field("version", "version", (str,)),
    Field("hold", "hold", (bool,)),
    REPOSITORY,
)
NULL_MEANS_DEFAULTS = True
VERSION = r"[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.+~]+)?"  # NVIDIA's guide writes it with the packages' revision


class Settings(NamedTuple):
    """Whether to expose GPUs through CDI, and which runtimes to configure. None means all installed runtimes.

    If `hold` is None, existing package locks stay as they are. If `cdi_only` is None, so does the toolkit's policy,
    unless `may_require_cdi` lets the device plugin or the helper decide.
    """

    cdi: bool = True
    runtimes: tuple[str, ...] | None = None
    repository: Repository | None = None
    hold: bool | None = None
    cdi_only: bool | None = None
    force_cdi_only: bool = False
    default_runtime: bool = False  # nvidia takes the place of the site's default
    version: str = ""  # of all packages; if it is empty, any stays
    may_require_cdi: bool = False  # the input has CDI, and omits cdiOnly
    cdi_only_cause: str = ""  # what has made cdi_only true for such an input, and how to prevent that

    def requiring_cdi(self, cause: str) -> Settings:
        """Return the settings with `cdi_only` true, if the input has left it open."""
        return (
            self._replace(cdi_only=True, may_require_cdi=False, cdi_only_cause=cause) if self.may_require_cdi else self
        )

    def covers(self, runtime: str) -> bool:
        """Return whether the unit configures this runtime if it is installed."""
        return self.runtimes is None or runtime in self.runtimes

    def keeping_policy(self) -> Settings:
        """Return the settings with which the toolkit's policy stays as it is on any host."""
        return self._replace(cdi_only=None, may_require_cdi=False)


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused for an unsupported runtime."""
    wire = strict(UNIT, FIELDS, given)
    runtimes = wire.get("runtimes")
    unknown = [name for name in runtimes or () if name not in RUNTIMES]
    if unknown:
        names = ", ".join("null" if name is None else repr(name) for name in unknown)
        raise Refused(
            f"{UNIT}: Invalid runtimes: {names}. Use any of {', '.join(RUNTIMES)}, or omit the option to configure all "
            "installed runtimes."
        )
    named = None if runtimes is None else tuple(dict.fromkeys(runtimes))
    cdi = wire.get("cdi", True)
    force = wire.get("forceCdiOnly", False)
    cdi_only = wire.get("cdiOnly", True if force and cdi else None)
    if cdi_only and not cdi:
        raise Refused(f"{UNIT}: cdiOnly: true needs cdi: true, or no container would get a GPU.")
    if force and not cdi_only:
        raise Refused(f"{UNIT}: forceCdiOnly: true contradicts cdi: false or cdiOnly: false. Remove one of them.")
    version = _check_version(wire)
    return Settings(
        cdi=cdi,
        runtimes=named,
        repository=check_repository(UNIT, wire),
        version=version,
        hold=True if version else wire.get("hold"),
        cdi_only=cdi_only,
        force_cdi_only=force,
        default_runtime=wire.get("defaultRuntime", False),
        may_require_cdi=cdi and cdi_only is None,
    )


def _check_version(wire: Mapping[str, Any]) -> str:
    version: str = wire.get("version", "")
    if "version" in wire and not re.fullmatch(VERSION, version):
        raise Refused(f"{UNIT}: Invalid version {version!r}. Use a full toolkit version such as 1.18.1.")
    if version and wire.get("hold") is False:
        raise Refused(f"{UNIT}: hold is false, but version locks the packages. Omit one of them.")
    return version


def asks_for_cdi(units: Mapping[str, Any]) -> bool:
    """Return whether these wire settings, by unit, make bcd write NVIDIA's CDI spec."""
    return UNIT in units and (units[UNIT] or {}).get("cdi") is not False
