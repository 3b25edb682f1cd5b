# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validate a FleetConfig: its profiles, pools and hosts, and Ansible's host ranges such as gpu-[01:04]."""

from __future__ import annotations

import math
import re
import string
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.inventory import expand_hostname_range

from ...module_utils.formats.coercion import to_int
from ...module_utils.limits import MAX_VALUES
from ..layer_names import layer_names
from .document import with_templates
from .errors import (
    InputError,
    as_written,
    child_path,
    describe_value,
    join_names,
    respell_keys,
    to_builtin,
    unknown_key_errors,
    value_error,
)
from .label_expression import parse
from .labels import FIXED_LABELS, label_errors
from .overrides import POOL_OVERRIDES, override_errors, pool_override_errors
from .policy import LAYOUT, ProfileUnit, null_value_error, policy_units, pool_layout, profile_units
from .sources import group_word

VERSION = 1
TOP_KEYS = ("version", "profiles", "pools")
IGNORED_KEYS = ("$schema", "plugin")  # for editors, and for Ansible
PROFILE_KEYS = ("name", "hostConfig")
REQUIRED_POOL_KEYS = ("name", "site", "class")
POOL_KEYS = (*REQUIRED_POOL_KEYS, "profile", "labels", "hosts", "select", "policy", POOL_OVERRIDES)
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
GROUP_KINDS = {key: label for label, key in FIXED_LABELS.items()}  # the kind of group that each key of a pool creates
LABELS = "bcd_labels"  # a host variable
PLUGIN = "bettercompute.bcd.fleet"

Units = Mapping[str, ProfileUnit]

MAX_HOSTS = 100_000
MAX_NAME = 253  # characters, as in DNS
RANGE = re.compile(r"\[([0-9]{0,18}|[A-Za-z]):([0-9]{1,18}|[A-Za-z])(?::([1-9][0-9]{0,17}))?\]")
IPV6 = re.compile(r"\[(?:[0-9A-Fa-f]*:){2,7}[0-9A-Fa-f.]*\]")
INVALID_RANGE = (
    "Invalid host range. Write [first:last] or [first:last:step] in ascending order, such as gpu-[01:04], "
    "and give a port as ansible_port."
)


def validate_fleet(document: Any) -> list[InputError]:
    """Return every error of a FleetConfig, starting with values that JSON cannot represent."""
    if not isinstance(document, Mapping):
        return [value_error("$", f"a mapping with the keys {', '.join(TOP_KEYS)}", document)]
    errors: list[InputError] = []
    config = to_builtin(_without_host_variables(document), "$", errors)
    unreadable = {error.path for error in errors}
    json_error_count = len(errors)
    errors += unknown_key_errors({key: None for key in config if key not in IGNORED_KEYS}, TOP_KEYS, "$")
    if config.get("plugin", PLUGIN) != PLUGIN:
        errors.append(value_error("$.plugin", f"{PLUGIN} or no plugin key", config["plugin"]))
    if "version" not in config:
        errors.append(InputError("$", f"version is missing. Set it to {VERSION}."))
    elif isinstance(config["version"], bool) or to_int(config["version"]) != VERSION:
        errors.append(value_error("$.version", f"version {VERSION}", config["version"]))
    profiles = _read_profiles(config, errors)
    _check_pools(config, profiles, errors)
    # An unreadable value became null above. Do not report that null as a second error.
    schema_errors = with_templates(
        config, [error for error in errors[json_error_count:] if error.path not in unreadable]
    )
    return [*errors[:json_error_count], *schema_errors]


def _without_host_variables(document: Mapping[Any, Any]) -> dict[Any, Any]:
    """Return the document with only those host variables that are validated here."""
    pools = document.get("pools")
    if not isinstance(pools, list):
        return dict(document)
    return {**document, "pools": [_pool_without_host_variables(pool) for pool in pools]}


def host_entries(hosts: Any) -> Any:
    """Return a pool's `hosts` as a mapping. A list has names, and mappings from names to their variables."""
    if not isinstance(hosts, list) or not all(isinstance(item, (str, Mapping)) for item in hosts):
        return hosts
    entries: dict[Any, Any] = {}
    for name, own in _listed_hosts(hosts):
        earlier = entries.get(name)
        if isinstance(earlier, Mapping) and isinstance(own, Mapping):
            entries[name] = {**earlier, **own}
        elif earlier is None or own is not None:
            entries[name] = own
    return entries


def _listed_hosts(hosts: Iterable[Any]) -> Iterator[tuple[Any, Any]]:
    """Yield the name and variables of each host in a list of names and mappings."""
    for item in hosts:
        if isinstance(item, str):
            yield item, None
        else:
            yield from item.items()


def _checked_variables(given: Any) -> Any:
    """Return those of a host's variables that the validation reads. An invalid entry stays, so that it is reported."""
    if given is None:
        return {}
    if not isinstance(given, Mapping):
        return given
    checked = {key: given[key] for key in (LABELS, *layer_names(given)) if key in given}
    if "ansible_host" in given:  # only its presence is checked, and it may be vaulted
        checked["ansible_host"] = None
    return checked


def _pool_without_host_variables(pool: Any) -> Any:
    hosts = host_entries(pool.get("hosts")) if isinstance(pool, Mapping) else None
    if not isinstance(hosts, Mapping):
        return pool
    kept = {name: _checked_variables(given) for name, given in hosts.items()}
    return {**pool, "hosts": kept}


def _list_items(config: Mapping[str, Any], key: str, errors: list[InputError]) -> list[tuple[str, dict[str, Any]]]:
    """Return the mappings in a top-level list, each with its path."""
    given = config.get(key, [])
    if not isinstance(given, list):
        errors.append(value_error(f"$.{key}", "a list", given))
        return []
    items = []
    for index, item in enumerate(given):
        key_path = child_path(f"$.{key}", index)
        if isinstance(item, dict):
            items.append((key_path, item))
        else:
            errors.append(value_error(key_path, "a mapping", item))
    return items


def _read_profiles(config: Mapping[str, Any], errors: list[InputError]) -> dict[str, Units]:
    """Return the valid units of each profile, by profile name."""
    units_by_profile: dict[str, Units] = {}
    for path, profile in _list_items(config, "profiles", errors):
        name = _read_name(profile, "name", path, errors)
        units = read_profile(profile, path, errors)
        if name in units_by_profile:
            errors.append(InputError(f"{path}.name", f"Duplicate profile name {name}. Rename one of the profiles."))
        elif name:
            units_by_profile[name] = units
    return units_by_profile


def read_profile(profile: Mapping[str, Any], path: str, errors: list[InputError]) -> dict[str, ProfileUnit]:
    """Return the valid units of the profile at `path`, and append the errors of the others to `errors`."""
    given = respell_keys(profile, ("hostConfig",), path, errors)
    config = given.get("hostConfig", {})
    key_path = child_path(path, "hostConfig")
    unit_errors: list[InputError]
    units: dict[str, ProfileUnit] = {}
    if config is None:
        unit_errors = [null_value_error(key_path, "remove the profile's units from its hosts")]
    elif not isinstance(config, dict):
        unit_errors = [value_error(key_path, "a mapping of units ({} for none)", config)]
    else:
        unit_errors, units = profile_units(config, key_path)
    errors += [*unknown_key_errors(given, PROFILE_KEYS, path), *as_written(unit_errors, profile, path)]
    return units


def _check_pools(config: Mapping[str, Any], profiles: Mapping[str, Units], errors: list[InputError]) -> None:
    names: set[str] = set()
    hosts: dict[str, str] = {}
    for path, pool in _list_items(config, "pools", errors):
        errors += unknown_key_errors(pool, POOL_KEYS, path)
        name, _site, _class = (_read_name(pool, key, path, errors) for key in REQUIRED_POOL_KEYS)
        if name and name in names:
            errors.append(InputError(f"{path}.name", f"Duplicate pool name {name}. Rename one of the pools."))
        names.add(name)
        units = _pool_profile(pool, profiles, path, errors)
        errors += pool_errors(pool, path)
        _check_hosts(pool, path, hosts, errors)
        errors += _missing_layout_errors(pool, units, path)
    for key in REQUIRED_POOL_KEYS:
        errors += _group_collisions(config, key)


def pool_errors(pool: Mapping[str, Any], path: str) -> list[InputError]:
    """Return the errors in the labels, select, overrides and policy of the pool at `path`."""
    errors = []
    if pool.get("labels") is not None:
        errors += label_errors(pool["labels"], child_path(path, "labels"), pool)
    if "select" in pool:
        errors += _select_errors(pool["select"], child_path(path, "select"))
    errors += pool_override_errors(pool.get(POOL_OVERRIDES), child_path(path, POOL_OVERRIDES))
    policy = pool.get("policy", {})
    key_path = child_path(path, "policy")
    if policy is None:
        return [*errors, null_value_error(key_path, "remove the pool's units from its hosts")]
    if not isinstance(policy, dict):
        return [*errors, value_error(key_path, "a mapping", policy)]
    return [*errors, *policy_units(policy, key_path)[0]]


def _missing_layout_errors(pool: Mapping[str, Any], units: Units, path: str) -> list[InputError]:
    """Return an error if the profile takes the pool's MIG layout on every host, and the pool has none."""
    policy = pool.get("policy") or {}
    dependent_units = [name for name, unit in units.items() if unit.takes_pools_layout and unit.when is None]
    if not dependent_units or not isinstance(policy, dict) or pool_layout(policy) is not None:
        return []
    return [missing_layout_error(path, dependent_units[0])]


def missing_layout_error(path: str, unit: str) -> InputError:
    """Return the error for a pool that lacks the layout which `unit` takes from it."""
    text = f"{LAYOUT} is missing, but the profile's {unit} has from: pool. Set it, or set a layout in the profile."
    return InputError(child_path(path, "policy"), text)


def _select_errors(given: Any, path: str) -> list[InputError]:
    if not isinstance(given, str):
        return [value_error(path, "a label expression as a string", given)]
    try:
        parse(given)
    except ValueError as error:
        return [InputError(path, str(error))]
    return []


def _read_name(given: Mapping[str, Any], key: str, path: str, errors: list[InputError]) -> str:
    """Return a required name, or "" if it is missing or invalid."""
    if key not in given:
        errors.append(InputError(path, f"The required key {key} is missing."))
        return ""
    name = given[key]
    if isinstance(name, str) and NAME.fullmatch(name):
        return name
    fix = "use up to 63 letters, digits, dots, - or _, starting with a letter or digit"
    if isinstance(name, (int, float)):
        fix = "YAML read it as a number or boolean, so put it in quotes"
    errors.append(InputError(child_path(path, key), f"Invalid name {describe_value(name)}: {fix}."))
    return ""


def _pool_profile(pool: Mapping[str, Any], profiles: Mapping[str, Units], path: str, errors: list[InputError]) -> Units:
    if "profile" not in pool:
        return {}
    name = pool["profile"]
    if name is None:
        text = "The profile is empty, which would remove its units from the hosts. Name a profile, or delete the key."
        errors.append(InputError(child_path(path, "profile"), text))
        return {}
    if isinstance(name, str) and name in profiles:
        return profiles[name]
    text = f"Unknown profile {describe_value(name)}. Defined profiles: {join_names(profiles)}."
    errors.append(InputError(child_path(path, "profile"), text))
    return {}


def _check_hosts(pool: Mapping[str, Any], path: str, pool_paths: dict[str, str], errors: list[InputError]) -> None:
    """Check a pool's hosts: each is in one pool only, and its labels and overrides are valid.

    `pool_paths` maps the hosts checked so far to their pools, and is updated.
    """
    hosts = pool.get("hosts")
    key_path = child_path(path, "hosts")
    if hosts is None:
        return
    if not isinstance(hosts, dict):
        errors.append(value_error(key_path, "a list of host names, or a mapping from hosts to their variables", hosts))
        return
    for name, variables in hosts.items():
        host_path = child_path(key_path, name)
        if not name or any(letter.isspace() or not letter.isprintable() for letter in name):
            errors.append(
                InputError(host_path, "A host name must not be empty or contain spaces or control characters.")
            )
        try:
            names = expand_hosts(name, variables)
        except ValueError as error:
            errors.append(InputError(host_path, str(error)))
            names = []
        duplicates = [host for host in names if pool_paths.setdefault(host, path) != path]
        if duplicates:
            which = "This host" if duplicates[0] == name else f"Host {duplicates[0]}"
            errors.append(
                InputError(host_path, f"{which} is already in {pool_paths[duplicates[0]]}. Keep it in one pool.")
            )
        if not isinstance(variables, dict):
            errors.append(value_error(host_path, "a mapping of variables or no value", variables))
            continue
        if LABELS in variables:
            errors += label_errors(variables[LABELS], child_path(host_path, LABELS), pool)
        for layer in layer_names(variables):
            errors += override_errors(variables[layer], child_path(host_path, layer))


def _group_collisions(config: Mapping[str, Any], key: str) -> Iterable[InputError]:
    """Yield an error for different pool, site or class names that map to the same group name."""
    first: dict[str, str] = {}
    pools = config.get("pools")
    for index, pool in enumerate(pools if isinstance(pools, list) else []):
        name = pool.get(key) if isinstance(pool, dict) else None
        if not isinstance(name, str) or not NAME.fullmatch(name):
            continue
        group = group_word(name)
        other = first.setdefault(group, name)
        if other != name:
            text = f"{name} and {other} both become the group bcd_{GROUP_KINDS[key]}_{group}. Rename one of them."
            yield InputError(f"$.pools[{index}].{key}", text)


def expand_hosts(pattern: str, variables: Any = None) -> list[str]:
    """Return the host names that a key of `hosts` stands for. Raises ValueError.

    Brackets that are no range are a typo, except in an IPv6 address or in the alias of an `ansible_host`.
    """
    is_name = IPV6.fullmatch(pattern) or (isinstance(variables, Mapping) and "ansible_host" in variables)
    if "[" not in pattern or (is_name and not RANGE.search(pattern)):
        return [pattern]
    if len(pattern) > MAX_NAME:
        raise ValueError(f"The host range is longer than {MAX_NAME} characters. Shorten it.")
    count = _range_size(pattern)
    if not count or re.search(r"[][:|]", RANGE.sub("", pattern)):
        raise ValueError(INVALID_RANGE)
    if count > MAX_HOSTS:
        raise ValueError(f"The host range has more than {MAX_HOSTS} hosts. Check its bounds.")
    try:
        return [str(name) for name in expand_hostname_range(pattern)]
    except (AnsibleError, ValueError) as error:
        raise ValueError(f"{INVALID_RANGE} Ansible reported: {error}") from None


def host_limit_errors(pools: Mapping[str, Any]) -> list[InputError]:
    """Check the number of hosts and of their variables without expanding a range. `pools` has each `hosts` by path."""
    hosts = variables = 0
    for path, given in pools.items():
        entries = host_entries(given)
        for pattern, own in entries.items() if isinstance(entries, Mapping) else ():
            count = _range_size(pattern[:MAX_NAME]) if isinstance(pattern, str) else 1
            hosts += count
            variables += count * len(own) if isinstance(own, Mapping) else 0
            if hosts > MAX_HOSTS or variables > MAX_VALUES:
                exceeded = f"{MAX_HOSTS} hosts" if hosts > MAX_HOSTS else f"{MAX_VALUES} host variables"
                text = f"With {pattern} the document has more than {exceeded}. Check its ranges, or split it."
                return [InputError(path, text)]
    return []


def _range_size(pattern: str) -> int:
    return math.prod(
        len(range(_position(first), _position(last) + 1, int(step or 1)))
        for first, last, step in RANGE.findall(pattern)
    )


def _position(bound: str) -> int:
    return string.ascii_letters.index(bound) if bound.isalpha() else int(bound or 0)
