# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage root's configuration and the join record, for the host_config module and the enroll playbook.

This runs through the reconcile loop like a unit, but is never part of a section. Only root decides who may sign for
a host, which clusters it may join and whether bcd manages it, so requests never go through the helper. A join record
is verified before the pass starts.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from importlib.util import find_spec
from pathlib import PurePosixPath
from typing import Any, NamedTuple

from ...converge.result import failed_outcome, render, with_warnings
from ...converge.session import open_host
from ...engine import host as machine
from ...engine import proxy
from ...engine.file_steps import HEADER, ensure_absent, ensure_file, file_matches
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.reconcile import Goal, converge
from ...engine.root_config import read_host_config
from ...engine.settings import Field, strict, wire_settings
from ...engine.state_format import JOIN_RECORD
from ...engine.step import Effect, command_line, run
from ...errors import BcdError, NotKnownYet, Refused, StepFailed
from ...formats.canonical_json import canonical
from ...formats.coercion import to_bool
from ...formats.config_file import Tables, list_entries, render_config
from ...formats.redaction import redact
from ...health.policy import parse_policy
from ...installation import CONFIG, GROUP, PROXY_CONFIG
from ...system.kubernetes.kubelet import OVERRIDES_TABLE, parse_overrides
from ...trust.acceptance import verify_join_record
from ...trust.allowed_clusters import parse_allowed_clusters
from ...trust.allowed_sources import parse_allowed_sources
from ...trust.config import (
    CONDITIONS_KEY,
    ENV_GROUP_KEY,
    EVENTS_TABLE,
    HEALTH_TABLE,
    VERDICTS_TABLE,
    config_warnings,
    read_pins,
)
from ...trust.envelope import parse_envelope, render_envelope
from ...trust.metrics_directory import KEY as METRICS_KEY
from ...trust.metrics_directory import TABLE as METRICS_TABLE
from ...trust.metrics_directory import metrics_file
from ...trust.pins import JOIN_KEY, ROOTS, Pins, parse_pins
from ...trust.sysctl_policy import allowed_keys_errors
from ...units.kernel_arguments.settings import argument_error
from ..metrics.history import RECORD as METRICS_RECORD

NAME = "host-config"

NEEDS_ROOT = f"{NAME}: Only root can change who may sign for a host; the helper cannot. Set become: true for this task."
FOLDER = CONFIG.rpartition("/")[0]
RECORD = JOIN_RECORD
SIGNING_KEY = "signing_key"
LISTS = (ROOTS, "allowed_clusters", "allowed_keys", "allowed_sources", "allowed_arguments")
FOLDER_MODE = 0o750
MODE = 0o640

FIELDS = (
    Field("allowedClusters", "allowed_clusters", (list,)),
    Field("hostUnits", "host_units", (bool,)),
    Field("commandRoots", "command_roots", (list,)),
    Field("joinPin", "join_pin", (str,)),
    Field("signingKey", "signing_key", (str,)),
    Field("joinRecord", "join_record", (str,)),
    Field("group", "group", (str,)),
    Field("allowedSysctls", "allowed_sysctls", (list,)),
    Field("allowedSources", "allowed_sources", (list,)),
    Field("allowedKernelArguments", "allowed_kernel_arguments", (list,)),
    Field("proxy", "proxy", (str,)),
    Field("noProxy", "no_proxy", (list,)),
    Field("metricsDirectory", "metrics_directory", (str,)),
    Field("health", "health", (dict,)),
    Field("kubelet", "kubelet", (dict,)),
    Field("conditionEvents", "condition_events", (bool,)),
    Field("allowNonCdi", "allow_non_cdi", (bool,)),
    Field("envFileGroup", "env_file_group", (str,)),
)
GROUP_NAME = re.compile(r"[a-z_][a-z0-9_-]{0,31}")


class Settings(NamedTuple):
    """The requested configuration. None keeps the current value, and an empty string or list removes it.

    `join_record` is the text of a record that has already been verified.
    """

    allowed_clusters: str | None = None
    host_units: bool | None = None
    command_roots: str | None = None
    join_pin: str | None = None
    signing_key: str | None = None
    join_record: str | None = None
    group: str = GROUP
    allowed_sysctls: str | None = None
    allowed_sources: str | None = None
    proxy: str | None = None
    no_proxy: str | None = None
    metrics_directory: str | None = None
    health: Mapping[str, Any] | None = None
    kubelet: Mapping[str, str | None] | None = None
    condition_events: bool | None = None
    allowed_kernel_arguments: str | None = None
    allow_non_cdi: bool | None = None
    env_file_group: str | None = None


class State(NamedTuple):
    """The current configuration and join record. The owners are the output of `stat_command`."""

    tables: Tables
    file: File | None = None
    record: File | None = None
    folder_owner: str = ""
    file_owner: str = ""
    has_group: bool = False
    proxy_file: File | None = None  # read only if the settings change it
    stale_metrics: tuple[str, ...] = ()  # the files of metrics that the settings move or turn off


def config_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result. An invalid join record refuses the whole request before anything is written."""

    node_id = None
    warnings: list[str] = []
    try:
        if not check_mode and machine.open_machine().uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with open_host(check_mode, NAME, outside=True) as (host, records):
            settings, node_id = _settings_from_options(params, host)
            outcome = converge(Goal(UNIT, settings), host, records)
            warnings = config_warnings(host)
    except BcdError as error:
        outcome = failed_outcome(NAME, error)
    return with_warnings({**render(outcome), **({} if node_id is None else {"node_id": node_id})}, warnings)


def _settings_from_options(params: Mapping[str, Any], host: Host) -> tuple[dict[str, Any], str | None]:
    """Return the options as settings, with the text of the verified join record, and the record's node id."""

    record = params["join_record"]
    settings = wire_settings(UNIT.fields, {**params, "join_record": None})
    if record is None:
        _refuse_stale_record(settings, host)
        return settings, None
    if not record:
        return {**settings, "joinRecord": ""}, None
    text, node_id = _verify_join_record(settings, record, host)
    return {**settings, "joinRecord": text}, node_id


def _verify_join_record(settings: Mapping[str, Any], record: Mapping[str, Any], host: Host) -> tuple[str, str | None]:
    """Return the record's text and node id. Raises Refused unless it is signed by the key that will be pinned."""

    text = canonical(render_envelope(parse_envelope(record, "the join record"))) + "\n"
    try:
        if not host.predicted or _has_cryptography():
            return text, verify_join_record(record, _future_pins(settings, host)).node_id
    except NotKnownYet:  # check mode without root; root's run will verify it
        pass
    return text, None


def _has_cryptography() -> bool:
    """Return whether signatures can be verified. Check mode may run before the package is installed."""
    return find_spec("cryptography") is not None


def _future_pins(settings: Mapping[str, Any], host: Host) -> Pins:
    """Return the pins that the configuration will have once the settings are applied."""
    return parse_pins(_updated_tables(read_host_config(host), check(settings)))


def _refuse_stale_record(settings: Mapping[str, Any], host: Host) -> None:
    """Refuse to pin a key other than the one that signed the existing join record: every pass would then fail."""

    if "joinPin" not in settings:
        return
    try:
        text = host.read(RECORD)
        new_key = _future_pins(settings, host).join_key
        key_changes = bool(new_key) and text is not None and new_key != read_pins(host).join_key
    except NotKnownYet:
        return
    if key_changes:
        raise Refused(
            f"{NAME}: The new {JOIN_KEY} is not the key that signed {RECORD}. Set join_record to a record signed by "
            "the new key, or to {} to remove the old record."
        )


def check(given: Mapping[str, Any]) -> Settings:
    """Validate the settings. Raises Refused."""
    values = strict(NAME, FIELDS, given)
    group = values.get("group", GROUP)
    if not GROUP_NAME.fullmatch(group):
        raise Refused(
            f"{NAME}: Invalid group {group!r}: use up to 32 lower-case letters, digits, underscores or hyphens, "
            "starting with a letter or underscore."
        )
    key = values.get("signingKey")
    if key and (not key.startswith("/") or "/../" in f"{key}/" or not key.isprintable()):
        raise Refused(f"{NAME}: Invalid signing_key {redact(key)!r}: use the absolute path of the key on the host.")
    sysctls = _join_entries("allowed_sysctls", values.get("allowedSysctls"))
    errors = allowed_keys_errors(sysctls or "")
    if errors:
        raise Refused(f"{NAME}: Invalid allowed_sysctls: {' '.join(errors)}")
    arguments = _join_entries("allowed_kernel_arguments", values.get("allowedKernelArguments"))
    errors = [error for entry in list_entries(arguments) or () if (error := argument_error(entry))]
    if errors:
        raise Refused(f"{NAME}: Invalid allowed_kernel_arguments: {' '.join(errors)}")
    url = _check_proxy(values.get("proxy"))
    no_proxy = _join_entries("no_proxy", values.get("noProxy"))
    if no_proxy and not re.fullmatch(r"[!-~]+", no_proxy):
        raise Refused(f"{NAME}: Invalid no_proxy {no_proxy!r}: use host names, domains or addresses.")
    return Settings(
        _join_entries("allowed_clusters", values.get("allowedClusters")),
        values.get("hostUnits"),
        _join_entries("command_roots", values.get("commandRoots")),
        values.get("joinPin"),
        key,
        values.get("joinRecord"),
        group,
        sysctls,
        _join_entries("allowed_sources", values.get("allowedSources")),
        url,
        no_proxy,
        "" if to_bool(values.get("metricsDirectory")) is False else values.get("metricsDirectory"),
        values.get("health"),
        values.get("kubelet"),
        values.get("conditionEvents"),
        arguments,
        values.get("allowNonCdi"),
        values.get("envFileGroup"),
    )


def _check_proxy(given: str | None) -> str | None:
    """Return the proxy's URL. False removes it, as "" does."""
    if given is None:
        return None
    text = given.strip()
    if text.lower() in ("", "none") or to_bool(text) is False:
        return ""
    url = proxy.with_scheme(text)
    if to_bool(text) is True or text.isdecimal() or not proxy.URL.fullmatch(url):
        raise Refused(f"{NAME}: Invalid proxy: {proxy.URL_FORMAT}.")
    return url


def _join_entries(option: str, items: Iterable[Any] | None) -> str | None:
    """Join the entries with commas, as the configuration stores them."""
    if items is None:
        return None
    entries = list(items)
    wrong = [entry for entry in entries if not isinstance(entry, str) or not entry.strip() or "," in entry]
    if wrong:
        raise Refused(f"{NAME}: Invalid {option} entry {wrong[0]!r}: use a non-empty string without commas.")
    return ",".join(entry.strip() for entry in entries)


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Read the configuration, subject to the ownership checks of trust.config, and its permissions."""
    group = GROUP if settings is None else settings.group
    return State(
        tables=read_host_config(host),
        file=host.file(CONFIG),
        record=host.file(RECORD),
        folder_owner=host.ask(stat_command(FOLDER)).out.strip(),
        file_owner=host.ask(stat_command(CONFIG)).out.strip(),
        has_group=host.ask(group_command(group)).rc == 0,
        proxy_file=host.file(PROXY_CONFIG) if settings and _proxy_changes(settings) else None,
        stale_metrics=() if settings is None else _stale_metrics(host, settings.metrics_directory),
    )


def _stale_metrics(host: Host, directory: str | None) -> tuple[str, ...]:
    if directory is None:
        return ()
    old = ""
    new = metrics_file({METRICS_TABLE: {METRICS_KEY: directory}})
    with suppress(Refused):  # an invalid directory has no file
        old = metrics_file(read_host_config(host))
    paths = (old if old != new else "", "" if new else METRICS_RECORD)
    return tuple(path for path in paths if path and _is_written(host, path))


def _is_written(host: Host, path: str) -> bool:
    """Return whether the file exists. As when writing it, no symbolic link of another account is followed."""
    if any(host.link(str(parent)) for parent in reversed(PurePosixPath(path).parents)):
        return False
    return bool(host.link(path)) or host.exists(path)


def plan(settings: Settings, observed: State, _history: History) -> Plan:
    """Plan the configuration. The join record goes before its pin: a pin alone would accept any node's first spec."""
    builder = PlanBuilder()
    tables = _updated_tables(observed.tables, settings)
    text = render_config(tables)
    if settings.join_record:
        ensure_file(builder, RECORD, settings.join_record, observed.record, mode=0o600)
    if not observed.has_group:
        known = Effect("answers", command_line(group_command(settings.group)), f"{settings.group}:x:\n")
        builder.add(run(("groupadd", "--system", settings.group), f"Create group {settings.group}", effects=(known,)))
    _plan_folder(builder, settings.group, observed)
    for path in observed.stale_metrics:  # node_exporter's account may own the directory, which a remove step refuses
        with builder.group(path):  # so that a failure does not keep the other settings from being written
            builder.add(run(("rm", "-f", path), f"Remove {path}", effects=(Effect("gone", path),)))
    ensure_file(builder, CONFIG, text, observed.file, mode=MODE)
    if not file_matches(observed.file, text, MODE) or observed.file_owner.partition(" ")[2] != settings.group:
        effect = _ownership_effect(CONFIG, MODE, settings.group)
        action = f"Allow group {settings.group} to read {CONFIG}"
        builder.add(run(("chgrp", "--no-dereference", settings.group, CONFIG), action, effects=(effect,)))
    _plan_proxy(builder, _proxy_changes(settings), observed.proxy_file)
    new_pins = parse_pins(tables)
    if (
        settings.join_record == "" or not new_pins.join_key
    ):  # a record without its pin cannot be verified, and blocks every pass
        ensure_absent(builder, RECORD, observed.record)
    builder.add_result("pins", {"command_roots": sorted(new_pins.roots), "join_pin": new_pins.join_key})
    return builder.plan()


def _proxy_changes(settings: Settings) -> dict[str, str]:
    """Return the proxy variables that the settings set, or with "" remove."""
    given = {**dict.fromkeys(proxy.URL_VARIABLES, settings.proxy), "no_proxy": settings.no_proxy}
    return {name: value for name, value in given.items() if value is not None}


def _plan_proxy(builder: PlanBuilder, changes: Mapping[str, str], file: File | None) -> None:
    """Plan the proxy file. Its mode keeps the password from the helper's group and out of diffs."""
    variables = {**proxy.parse_proxy_file(file.text if file else ""), **changes}
    text = "".join(f"{name}={value}\n" for name, value in sorted(variables.items()) if value)
    if text:
        ensure_file(builder, PROXY_CONFIG, HEADER + text, file, mode=0o600)
    else:
        ensure_absent(builder, PROXY_CONFIG, file)


def absent(_observed: State, _history: History) -> Plan:
    """Refuse removal: individual values are removed by setting them empty."""
    raise Refused(f"{NAME} cannot be removed. To remove a setting, set it to an empty value.")


def _updated_tables(tables: Tables, settings: Settings) -> dict[str, dict[str, Any]]:
    """Return the updated tables. Raises Refused if root would then reject the configuration."""
    updated = {name: dict(table) for name, table in {"": {}, **tables}.items()}
    for key, value in ((ROOTS, settings.command_roots), (JOIN_KEY, settings.join_pin)):
        if value is not None:
            for table in updated.values():  # a pin is honoured in any table
                if key in table:
                    updated[""][key] = table.pop(key)
            _put(updated, "", key, value)
    _put(updated, "", SIGNING_KEY, settings.signing_key)
    _put(updated, "host", "units", settings.host_units)
    _put(updated, "kubernetes", "allowed_clusters", settings.allowed_clusters)
    _put(updated, METRICS_TABLE, METRICS_KEY, settings.metrics_directory)
    # False removes the key, about which the program of a release warns.
    _put(updated, EVENTS_TABLE, CONDITIONS_KEY, "" if settings.condition_events is False else settings.condition_events)
    _put(updated, "containers", "allow_non_cdi", "" if settings.allow_non_cdi is False else settings.allow_non_cdi)
    _put(updated, "containers", ENV_GROUP_KEY, settings.env_file_group)
    _put(updated, "sysctl", "allowed_keys", settings.allowed_sysctls)
    _put(updated, "packages", "allowed_sources", settings.allowed_sources)
    _put(updated, "kernel", "allowed_arguments", settings.allowed_kernel_arguments)
    for key, value in (settings.kubelet or {}).items():
        _put(updated, OVERRIDES_TABLE, key, value)
    if settings.health is not None:
        health = {key: value for key, value in settings.health.items() if value is not None}
        updated[VERDICTS_TABLE] = dict(health.pop("verdicts", {}))
        updated[HEALTH_TABLE] = health
    try:
        if settings.health is not None:
            updated[VERDICTS_TABLE] = dict(parse_policy(updated).verdicts)  # in the spelling that every release reads
        parse_allowed_sources(updated.get("packages", {}).get("allowed_sources", ""))
        parse_pins(updated)
        parse_overrides(updated)
        parse_allowed_clusters(updated.get("kubernetes", {}).get("allowed_clusters", ""))
    except Refused as error:
        raise Refused(f"{NAME}: Not updating {CONFIG}, because the result would be invalid. {error.message}") from None
    return updated


def _put(tables: dict[str, dict[str, Any]], table: str, key: str, value: str | bool | None) -> None:
    """Set a key, remove it for "", or leave it for None.

    A list is written as a comma-separated string. A hand-written array stays an array.
    """
    if value == "":
        tables.get(table, {}).pop(key, None)
    elif value is not None:
        values = tables.setdefault(table, {})
        is_array = key in LISTS and isinstance(values.get(key), list)
        values[key] = list_entries(value) if is_array else value


def stat_command(path: str) -> tuple[str, ...]:
    """Return the command that prints a path's mode and group, such as "750 bcd"."""
    return ("stat", "-c", "%a %G", path)


def group_command(name: str) -> tuple[str, ...]:
    """Return the command that exits 0 if the group exists."""
    return ("getent", "group", name)


def _plan_folder(builder: PlanBuilder, group: str, observed: State) -> None:
    if observed.folder_owner == f"{FOLDER_MODE:o} {group}":
        return
    argv = ("install", "--directory", f"--mode={FOLDER_MODE:04o}", "--owner=root", f"--group={group}", FOLDER)
    action = (
        f"{'Reset' if observed.folder_owner else 'Create'} directory {FOLDER} (owner root, group {group}, mode "
        f"{FOLDER_MODE:04o})"
    )
    builder.add(run(argv, action, effects=(_ownership_effect(FOLDER, FOLDER_MODE, group),)))


def _ownership_effect(path: str, mode: int, group: str) -> Effect:
    return Effect("answers", command_line(stat_command(path)), f"{mode:o} {group}\n")


UNIT = Unit(NAME, FIELDS, check, probe, plan, absent, recorded=False)
