# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Bind remembered input to the lists in root's config.toml that only the helper checks.

Root's own input needs no entry. So asked.json keeps, as `listed`, each package source, signing key and name in a
unit's `root_list` that config.toml allowed while it was in use. Once root takes one off, no replay uses it, until a new
run that needs no entry names it.
Release 1.0.0 did not record who named a source. On a host with a helper, the agent therefore uses a source without an
entry only if it is in `own`: a run that needs no entry has named it since.
`from_helper` has the units whose last input came through the helper unsigned, so that a replay has the same defaults.
The units check allowed_clusters and allowed_keys themselves, in every pass.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from operator import not_
from typing import Any

from ..engine.host import Host
from ..engine.plan import Hook, Plan, Unit
from ..engine.root_config import read_host_config
from ..engine.state_files import StateFiles
from ..engine.step import fail
from ..engine.unit_names import CONTAINER_TOOLKIT
from ..errors import NotKnownYet, RefusedByConfig
from ..installation import CONFIG, HELPER_SOCKET
from ..system.packages.repository import Repository
from ..system.systemd.model import ADMIN_UNIT_DIR
from ..trust.allowed_sources import KEY, is_allowed_source, source_entry
from .accepted_input import remember_origins
from .options import Origin
from .order import Catalog


def with_allowed_sources(
    catalog: Catalog, host: Host, records: StateFiles, origin: Origin, inherited: Mapping[str, dict[str, Any]]
) -> Catalog:
    """Return the catalog, whose units check their settings against root's lists.

    `inherited` has, by unit, the settings that the run keeps without naming them. They count as those of a replay.
    """

    def load(name: str) -> Unit:
        unit = catalog(name)
        if name == CONTAINER_TOOLKIT:
            unit = unit.with_hook(_HelperDefaults(unit, host, records, origin))
        inherits_listed = unit.root_list is not None and name in inherited
        inherits_source = "repository" in inherited.get(name, ())
        if inherits_listed:
            unit = unit.with_hook(_RefuseRevokedInherited(unit, inherited[name], host, records))
        if inherits_listed or inherits_source:  # `Merge` has put the run's own settings through the helper's check
            unit = unit._replace(check=unit.plain_check or unit.check)
        return unit.with_hook(RefuseRevoked(unit, host, records, Origin.AGENT if inherits_source else origin))

    return load


class _HelperDefaults(Hook):
    """Gives the toolkit the helper's default for cdiOnly, in an unsigned request and in its replays."""

    def __init__(self, unit: Unit, host: Host, records: StateFiles, origin: Origin) -> None:
        self._name = unit.name
        self._is_request = unit.plain_check is not None
        self._host = host
        self._records = records
        self._origin = origin

    def before_probe(self, settings: Any) -> Any:
        from ..units.container_toolkit.cdi_only import for_helper  # only a run with this unit loads it

        with suppress(NotKnownYet):  # check mode without root
            is_from_helper = self._is_recorded() if self._origin.is_replay else self._is_request
            if settings is not None and is_from_helper:
                return for_helper(settings, read_host_config(self._host))
        return settings

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        if self._origin.is_replay or self._host.predicted:
            return
        is_from_helper = self._is_request and settings is not None
        if is_from_helper != self._is_recorded():
            remember_origins(self._records, from_helper=[self._name] if is_from_helper else [])

    def _is_recorded(self) -> bool:
        return self._name in self._records.asked().from_helper


class _RefuseRevokedInherited(Hook):
    """Judges the settings that a run only merges in as those of a replay."""

    def __init__(self, unit: Unit, inherited: dict[str, Any], host: Host, records: StateFiles) -> None:
        self._unit = unit
        self._inherited = inherited
        self._host = host
        self._records = records

    def before_probe(self, settings: Any) -> Any:
        check = self._unit.plain_check or self._unit.check
        inherited = check(self._inherited)
        if refusal := _unlisted_setting(self._unit, inherited, self._host, self._records, Origin.AGENT):
            raise RefusedByConfig(f"{refusal} An earlier run set it. Remove it with state: absent.")
        return settings


class RefuseRevoked(Hook):
    """Refuses a replay whose source or setting root has taken off its list. Nothing is removed.

    An installed toolkit is kept up without its source, because containers need a current CDI spec. It then reports
    the source as a failed step, if `fails`.
    """

    def __init__(self, unit: Unit, host: Host, records: StateFiles, origin: Origin, fails: bool = True) -> None:
        self._unit = unit
        self._host = host
        self._records = records
        self._origin = origin
        self._fails = fails
        self._source_refusal = ""

    def before_probe(self, settings: Any) -> Any:
        if refusal := _unlisted_setting(self._unit, settings, self._host, self._records, self._origin):
            raise RefusedByConfig(refusal)
        repository = getattr(settings, "repository", None)
        self._source_refusal = source_refusal(self._unit.name, repository, self._host, self._records, self._origin)
        if not self._source_refusal:
            return settings
        if self._unit.name != CONTAINER_TOOLKIT:
            raise RefusedByConfig(self._source_refusal)
        return settings._replace(repository=None)

    def after_probe(self, settings: Any, observed: Any) -> Any:
        if not self._source_refusal:
            return observed
        if observed.packages is not None:  # the toolkit has something to install
            raise RefusedByConfig(self._source_refusal)
        return observed._replace(source=observed.source._replace(files={}))

    def revise_plan(self, plan: Plan) -> Plan:
        if not (self._source_refusal and self._fails):
            return plan
        failure = fail("Use the package source", self._source_refusal, group=KEY, retryable=False)
        return plan._replace(steps=(failure, *plan.steps))


def _unlisted_setting(unit: Unit, settings: Any, host: Host, records: StateFiles, origin: Origin) -> str:
    """Return why a replay must not use a setting in the unit's `root_list`, or ""."""
    if unit.root_list is None or settings is None:
        return ""
    try:
        refusals = unit.root_list(settings, read_host_config(host))
    except NotKnownYet:  # check mode without root
        return ""
    for name, refusal in refusals.items():
        if _is_revoked(f"{unit.name} {name}", partial(not_, refusal), records, origin.is_replay):
            return refusal
    return ""


def source_refusal(unit: str, repository: Repository | None, host: Host, records: StateFiles, origin: Origin) -> str:
    """Return why a replay must not use the unit's repository, or ""."""
    if repository is None:
        return ""
    entry = source_entry(repository)

    def is_listed() -> bool:
        return is_allowed_source(entry, read_host_config(host))

    if not _is_revoked(entry, is_listed, records, origin.is_replay):
        return _unknown_origin(unit, entry, is_listed, host, records, origin)
    return (
        f"{unit}: The last accepted configuration has the package source {entry}, which is no longer in {KEY} in "
        f"{CONFIG}. Add it there again, or converge the host with another repository."
    )


def _unknown_origin(
    unit: str, entry: str, is_listed: Callable[[], bool], host: Host, records: StateFiles, origin: Origin
) -> str:
    """Return why the agent must not use a source that may have come through the helper, and keep `own` up to date."""
    own = records.asked().own
    try:
        if entry in own or is_listed():
            return ""
    except NotKnownYet:  # check mode without root
        return ""
    if not origin.is_replay:
        remember_origins(records, own=[*own, entry])
    if origin is not Origin.AGENT or not host.exists(f"{ADMIN_UNIT_DIR}/{HELPER_SOCKET}"):
        return ""
    return (
        f"{unit}: The package source {entry} is not in {KEY} in {CONFIG}, and an earlier release did not record who "
        "named it. Add it there, or converge the host once as root."
    )


def allowed_signing_key(path: str | None, host: Host, records: StateFiles) -> str | None:
    """Return the key that signs a replay's events. It follows config.toml if root has replaced or removed it there."""
    is_revoked = path is not None and _is_revoked(path, lambda: _signing_key(host) == path, records, is_replay=True)
    return _signing_key(host) if is_revoked else path


def accept_signing_key(path: str | None, host: Host, records: StateFiles) -> None:
    """Remember whether the key of an accepted run is the one in config.toml."""
    if path is not None:
        _is_revoked(path, lambda: _signing_key(host) == path, records, is_replay=False)


def _signing_key(host: Host) -> str | None:
    key = read_host_config(host).get("", {}).get("signing_key")
    return key if key and isinstance(key, str) else None


def _is_revoked(entry: str, is_listed: Callable[[], bool], records: StateFiles, is_replay: bool) -> bool:
    """Return whether a replay must not use the entry, and keep `listed` up to date."""
    before = set(records.asked().listed)
    try:
        after = set(before)
        if is_listed():
            after.add(entry)
        elif not is_replay:
            after.discard(entry)
        if after != before:
            remember_origins(records, listed=after)
        return entry in after and not is_listed()
    except NotKnownYet:  # check mode without root
        return False
