# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Assign hosts to the pools of a FleetConfig, and compute the inventory groups and their variables.

A host is in a pool if the pool lists it in `hosts`, or if its ``bcd_pool`` names the pool. A host of an earlier
inventory source also joins through the pool's group, or if its ``bcd_labels`` match the pool's `select`. A host in
two pools is an error, and so is a ``bcd_pool`` that names no pool.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ...module_utils.engine.unit_names import MIG_LAYOUT
from .config import LABELS, PLUGIN, expand_hosts, host_entries
from .discovery import DISCOVERABLE, needed_labels
from .errors import InputError, child_path, describe_value, fold_key, join_names, to_builtin
from .gate_names import GROUP
from .label_expression import Expression, matches, parse
from .labels import label_errors, labels_of
from .policy import FROM, WHEN, device_plugin_variables
from .sources import group_word

SOURCE_ORDER_HINT = (
    "Hosts of another inventory source join a pool through bcd_pool or select only if that source is read first. "
    "List it first (-i hosts.yml -i fleet.yml) or, in a directory, give it a name that sorts before this file."
)


class InventoryHost(NamedTuple):
    """An inventory host: whether an earlier source defines it, its ``bcd_pool``, ``bcd_labels`` and groups."""

    is_earlier: bool
    pool: Any
    labels: Any
    groups: frozenset[str]


class Fleet(NamedTuple):
    """The hosts and variables of each group, in document order, and the paths of pools without hosts."""

    members: dict[str, list[str]]
    variables: dict[str, dict[str, Any]]
    empty: list[str]


class Pool(NamedTuple):
    """A pool that has a name, but is not validated otherwise."""

    path: str
    name: str
    config: Mapping[str, Any]


class Entry(NamedTuple):
    """A host that a pool names: the first key of `hosts` that stands for it, and its variables."""

    key: str
    variables: dict[str, Any]


class Claim(NamedTuple):
    """A pool that claims a host. `why` is a path in the document, or a description."""

    pool: Pool
    why: str


def group_name(kind: str, name: str) -> str:
    """Return the group name of a pool, site or class."""
    return f"bcd_{kind}_{group_word(name)}"


def is_fleet(document: Any) -> bool:
    """Return whether a document is meant as a FleetConfig, valid or not, and is not another kind of inventory."""
    if not isinstance(document, Mapping):
        return True
    if "plugin" in document:
        return bool(document["plugin"] == PLUGIN) or ("version" in document and "pools" in document)  # mistyped
    return any(key in document for key in ("version", "pools", "profiles", "$schema"))


def pools_of(document: Any) -> list[Pool]:
    """Return the pools that have a name, so that errors in other pools do not hide theirs."""
    pools = document.get("pools") if isinstance(document, Mapping) else None
    return [
        Pool(f"$.pools[{index}]", pool["name"], pool)
        for index, pool in enumerate(pools if isinstance(pools, list) else ())
        if isinstance(pool, Mapping) and isinstance(pool.get("name"), str)
    ]


def hosts_of(pool: Pool) -> dict[str, Entry]:
    """Return the hosts that a pool names, with ranges expanded. As in Ansible, a later entry's variables win."""
    hosts = host_entries(pool.config.get("hosts"))
    entries: dict[str, Entry] = {}
    for key, own in hosts.items() if isinstance(hosts, Mapping) else ():
        with suppress(ValueError):  # validate_fleet reports it
            for name in expand_hosts(key, own) if isinstance(key, str) and key else ():
                entries.setdefault(name, Entry(key, {})).variables.update(own if isinstance(own, Mapping) else {})
    return entries


def assign_hosts(
    document: Any,
    hosts: Mapping[str, InventoryHost],
    earlier_pools: Mapping[str, str],
    sibling_pools: Mapping[str, str],
) -> tuple[dict[str, list[str]], list[InputError]]:
    """Return the hosts of each pool in document order, and the errors in that assignment.

    `hosts` are all hosts so far, including the document's own. A host may instead name a pool in `earlier_pools`,
    from documents already read, or in `sibling_pools`, from files in the same directory that may be read later. Both
    map a pool's name to its source.
    """
    pools = pools_of(document)
    other_pools = {**sibling_pools, **earlier_pools}
    errors = [*_duplicate_pool_errors(pools, earlier_pools), *_unknown_pool_errors(pools, hosts, other_pools)]
    placed: dict[str, list[str]] = {pool.name: [] for pool in pools}
    named = {pool.path: hosts_of(pool) for pool in pools}
    for host, claimed in _claims(pools, named, hosts, errors).items():
        first = claimed[0].pool
        errors += _conflict_errors(host, claimed, hosts[host], other_pools)
        if host not in named[first.path] or LABELS not in named[first.path][host].variables:
            errors += _inherited_label_errors(host, first, hosts[host])
        placed[first.name].append(host)
    return placed, errors


def build_fleet(
    document: Mapping[str, Any], hosts: Mapping[str, InventoryHost], placed: Mapping[str, list[str]]
) -> Fleet:
    """Return the groups of a valid document. `placed` has the hosts of each pool."""
    fleet = Fleet({}, {}, [pool.path for pool in pools_of(document) if not placed[pool.name]])
    profiles = {profile["name"]: profile for profile in document.get("profiles", ())}
    for pool in pools_of(document):
        profile = profiles.get(pool.config.get("profile"))
        _add_pool_groups(fleet, pool, profile, placed[pool.name])
        gated = _gated_hosts(
            profile or {}, {host: labels_of(pool.config, hosts[host].labels) for host in placed[pool.name]}
        )
        if gated:
            fleet.members.setdefault(GROUP, []).extend(gated)
    return fleet


def _add_pool_groups(fleet: Fleet, pool: Pool, profile: Mapping[str, Any] | None, hosts: list[str]) -> None:
    for kind, key in (("pool", "name"), ("site", "site"), ("class", "class")):
        fleet.members.setdefault(group_name(kind, pool.config[key]), []).extend(hosts)
    fleet.variables[group_name("pool", pool.name)] = {
        "bcd_pool": pool.name,
        "bcd_site": pool.config["site"],
        "bcd_class": pool.config["class"],
        "bcd_pool_config": {key: value for key, value in pool.config.items() if key != "hosts"},
        "bcd_profile_config": profile,
        "bcd_converge_site": pool.config["site"],
        **device_plugin_variables(_child_mapping(_child_mapping(pool.config, "policy"), "kubernetes")),
    }


def _gated_hosts(profile: Mapping[str, Any], labels: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Return the hosts, given with their labels, that take their pool's MIG layout, or may after discovery."""
    unit = _child_mapping(_child_mapping(profile, "hostConfig"), MIG_LAYOUT)
    if FROM not in unit:
        return []
    when = _try_parse(unit.get(WHEN))
    gated = []
    for host, own in labels.items():
        with suppress(ValueError):  # the host fails when its units are rendered
            may_match = when is None or needed_labels(when, own, DISCOVERABLE - own.keys()) or matches(when, own)
            gated += [host] if may_match else []
    return gated


def _child_mapping(given: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Return the mapping under any spelling of a key."""
    return next(
        (value for key, value in given.items() if fold_key(key) == fold_key(name) and isinstance(value, Mapping)), {}
    )


def _try_parse(expression: Any) -> Expression | None:
    """Return None for a missing or invalid label expression; validate_fleet reports an invalid one."""
    try:
        return parse(expression) if isinstance(expression, str) else None
    except ValueError:
        return None


def _claims(
    pools: list[Pool],
    named: Mapping[str, Mapping[str, Entry]],
    hosts: Mapping[str, InventoryHost],
    errors: list[InputError],
) -> dict[str, list[Claim]]:
    """Return each host's pools, with the reasons. validate_fleet reports two pools that both name a host."""
    claims_by_host: dict[str, list[Claim]] = {}
    for pool in pools:
        for host, entry in named[pool.path].items():
            claims_by_host.setdefault(host, [Claim(pool, child_path(child_path(pool.path, "hosts"), entry.key))])
    earlier = {host: _plain_labels(host_info) for host, host_info in hosts.items() if host_info.is_earlier}
    by_variable: dict[str, list[str]] = {}
    by_group: dict[str, list[str]] = {}
    for host, host_info in hosts.items():
        if isinstance(host_info.pool, str):
            by_variable.setdefault(host_info.pool, []).append(host)
        for name in host_info.groups if host_info.is_earlier else ():
            by_group.setdefault(name, []).append(host)
    position = {host: index for index, host in enumerate(hosts)}
    for pool in pools:
        own_group = group_name("pool", pool.name)
        reasons = {
            **dict.fromkeys(_selected_hosts(pool, earlier, errors), child_path(pool.path, "select")),
            **dict.fromkeys(by_group.get(own_group, ()), f"its group {own_group}"),
            **dict.fromkeys(by_variable.get(pool.name, ()), f"its bcd_pool, {pool.name!r}"),
        }
        for host in sorted(reasons, key=position.__getitem__):
            claims = claims_by_host.setdefault(host, [])
            # Two pools are enough to report the conflict.
            if len(claims) < 2 and all(claim.pool.name != pool.name for claim in claims):
                claims.append(Claim(pool, reasons[host]))
    return claims_by_host


def _selected_hosts(pool: Pool, labels: Mapping[str, Mapping[str, Any]], errors: list[InputError]) -> Iterator[str]:
    select = _try_parse(pool.config.get("select"))
    if select is None:
        return
    for host, own in labels.items():
        try:
            if matches(select, own):
                yield host
        except ValueError as error:
            errors.append(
                InputError(child_path(pool.path, "select"), f"Cannot evaluate select for host {host}: {error}")
            )


def _plain_labels(host_info: InventoryHost) -> dict[str, Any]:
    """Return a host's labels in built-in types. Their errors are reported once the host is in a pool."""
    return to_builtin(host_info.labels, LABELS, []) if isinstance(host_info.labels, Mapping) else {}


def _conflict_errors(
    host: str, claimed: list[Claim], host_info: InventoryHost, other_pools: Mapping[str, str]
) -> Iterator[InputError]:
    sources = [(f"pool {claim.pool.name!r}", claim.why) for claim in claimed]
    if host_info.pool in other_pools and all(claim.pool.name != host_info.pool for claim in claimed):
        sources.append((f"pool {host_info.pool!r} of {other_pools[host_info.pool]}", "its bcd_pool"))
    if len(sources) > 1:
        description = " and ".join(f"{pool} (through {why})" for pool, why in sources)
        path = next((why for _pool, why in reversed(sources) if why.startswith("$")), claimed[0].pool.path)
        yield InputError(path, f"Host {host} is in {description}. Keep it in one pool.")


def _inherited_label_errors(host: str, pool: Pool, host_info: InventoryHost) -> list[InputError]:
    """Return the errors in labels that a host has from another source."""
    if host_info.labels is None:
        return []
    errors: list[InputError] = []
    own = to_builtin(host_info.labels, LABELS, errors)
    errors += label_errors(own, LABELS, pool.config)
    return [InputError(pool.path, f"{error.path} of host {host}: {error.text}") for error in errors]


def _unknown_pool_errors(
    pools: list[Pool], hosts: Mapping[str, InventoryHost], other_pools: Mapping[str, str]
) -> Iterator[InputError]:
    known = {*(pool.name for pool in pools), *other_pools}
    names = join_names(sorted(known))
    for host, host_info in hosts.items():
        if host_info.pool in (None, "") or (isinstance(host_info.pool, str) and host_info.pool in known):
            continue
        yield InputError(
            "$.pools",
            f"Host {host} has bcd_pool {describe_value(host_info.pool)}, but no pool has that name. Use one of the "
            f"defined pools ({names}), or remove bcd_pool from the host.",
        )


def _duplicate_pool_errors(pools: list[Pool], earlier_pools: Mapping[str, str]) -> Iterator[InputError]:
    for pool in pools:
        if pool.name in earlier_pools:
            yield InputError(
                child_path(pool.path, "name"),
                f"Pool {pool.name!r} is also defined in {earlier_pools[pool.name]}. Rename one of them.",
            )
