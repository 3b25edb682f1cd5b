# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The limits that a site has put on a host's driver: pins, version locks and the state of dnf's module.

bcd installs exact versions, which neither apt's preferences nor a pinning package would stop. So it applies them to
the offers itself.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ...system.packages.apt import depends_query, parse_depends
from ...system.packages.model import Offer, Wanted, is_driver_version, upstream
from ...system.packages.transitional import Asker

SOLE_DEPENDENCY = re.compile(r"(?:^|,) *([^\s,|:(]+)[^,|]*(?=,|$)")


class Limit(NamedTuple):
    """One choice of the site. `versions` are the branches or full versions that it allows.

    `is_movable` marks what bcd itself sets up for a branch: NVIDIA's pinning package, or a stream.
    """

    origin: str
    fix: str
    versions: tuple[str, ...]
    is_open: bool | None = None
    is_movable: bool = False

    def allows(self, version: str) -> bool:
        return any(f"{version}.".startswith(f"{allowed}.") for allowed in self.versions)


class SiteChoice(NamedTuple):
    """All limits, the builds that the site has forbidden, and the limits that a named driver replaces."""

    limits: tuple[Limit, ...] = ()
    forbidden: frozenset[Offer] = frozenset()
    replaced: tuple[Limit, ...] = ()

    @property
    def is_open(self) -> bool | None:
        """The flavour of the enabled stream, if there is one."""
        return next((limit.is_open for limit in self.limits if limit.is_open is not None), None)

    @property
    def origins(self) -> str:
        origins = [limit.origin for limit in self.limits]
        if self.forbidden:
            origins.append("a negative pin or an exclusion")
        return " and ".join(origins)

    def allowed(self, offers: Iterable[Offer], manager: str, ask: Asker) -> tuple[Offer, ...]:
        """Return the offers without the drivers that the site rules out, also through one of their dependencies."""
        within = [offer for offer in offers if offer not in self.forbidden and self._allows(offer.version)]
        forbidden = set(self.forbidden)
        needs = _read_dependencies(within, ask) if within and forbidden and manager == "apt" else {}
        while dependents := {build for build in needs if needs[build] & forbidden} - forbidden:
            forbidden |= dependents
        return tuple(offer for offer in within if offer not in forbidden)

    def _allows(self, version: str) -> bool:
        return not is_driver_version(version) or all(limit.allows(upstream(version)) for limit in self.limits)

    def describe_obstacle(self) -> str:
        """Return the cause and the fix for a driver that only the site's choice rules out."""
        fixes = [limit.fix for limit in self.limits]
        if self.forbidden:
            fixes.append("remove the negative pin or the exclusion")
        return f"This host limits its driver by {self.origins}. To lift that, {' and '.join(fixes)}."


def _read_dependencies(debs: Iterable[Offer], ask: Asker) -> dict[Offer, set[Offer]]:
    """Return each deb's dependencies that have no alternative, at its own version, as a driver's packages have."""
    depends = parse_depends(ask(depends_query(tuple(Wanted(*deb) for deb in debs))).out)
    return {deb: {Offer(name, deb.version) for name in SOLE_DEPENDENCY.findall(depends[deb])} for deb in depends}
