# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Configure Docker for the nvidia runtime and CDI."""

from __future__ import annotations

import json
import re
from typing import Any, NamedTuple

from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.step import fail
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import Refused
from ...formats.strict_json import unique_keys
from ...formats.version import Release, release_in
from ...system.container_runtime import (
    NVIDIA,
    NVIDIA_RUNTIME_BINARY,
    edit,
    report_no_cdi,
    restart_follow_up,
    with_cdi_spec_dir,
)
from ...system.docker import CONFIG as DOCKER_CONFIG
from ...system.docker import SERVICE as DOCKER_SERVICE
from .docker_daemon import Daemon, plan_daemon

DOCKER_CDI_SINCE = (25,)  # with features.cdi
DOCKER_CDI_BY_DEFAULT = (28, 2)
DOCKER_VALIDATES_SINCE = (23,)  # dockerd --validate
DOCKER_CONFIG_ERROR = "unable to configure"  # the prefix of dockerd's errors about its configuration


class DockerConfig(NamedTuple):
    """Docker's daemon.json (None if it is missing) and its text."""

    file: File | None
    text: str
    has_runtime_option: bool = False  # dockerd does not start with runtimes both on its command line and in the file
    daemon: Daemon = Daemon()


def plan_docker(builder: PlanBuilder, observed: DockerConfig, cdi: bool, named: bool, history: History) -> None:
    """Plan daemon.json and the restart. Other keys are preserved. Raise Refused if the file is not a JSON object."""
    config = _parse_daemon_json(observed.text)
    wanted = config if observed.has_runtime_option else with_runtime(config)
    if cdi:
        is_default = "cdi" not in _mapping(config, "features") and _release(history) >= DOCKER_CDI_BY_DEFAULT
        wanted = with_cdi(wanted, is_default)
    has_runtime = not observed.has_runtime_option
    if wanted == config:
        if observed.daemon.is_in_doubt(history):
            has_cdi = cdi and not _is_too_old_for_cdi(history)
            plan_daemon(builder, observed.daemon, history, cdi=has_cdi, runtime=has_runtime)
        return
    if cdi and _is_too_old_for_cdi(history):
        report_no_cdi(builder, "docker", str(DOCKER_CDI_SINCE[0]), named)
        if observed.daemon.is_in_doubt(history):
            plan_daemon(builder, observed.daemon, history, cdi=False, runtime=False)
        return
    text = json.dumps(wanted, indent=4, ensure_ascii=False) + "\n"
    error = _validation_error(text, _release(history), history)
    if error:
        message = f"dockerd rejects the updated {DOCKER_CONFIG} ({error}). Fix the file and run again."
        builder.add(fail(f"Update {DOCKER_CONFIG}", message))
        return
    and_cdi = " and CDI" if cdi else ""
    edit(
        builder,
        DOCKER_CONFIG,
        text,
        observed.file,
        f"Enable the {NVIDIA} runtime{and_cdi} in {DOCKER_CONFIG}",
        (restart_follow_up(DOCKER_SERVICE),),
    )
    plan_daemon(builder, observed.daemon, history, cdi=cdi, runtime=has_runtime, is_edited=True)


def _is_too_old_for_cdi(history: History) -> bool:
    release = _release(history)
    return bool(release) and release < DOCKER_CDI_SINCE


def _validation_error(text: str, release: Release, history: History) -> str:
    """Return why dockerd rejects this daemon.json, or "" if it accepts it or is too old to validate it."""
    if release and release < DOCKER_VALIDATES_SINCE:
        return ""
    error = _dockerd_error(text, history)
    # An error that an empty configuration also causes comes from dockerd's command line, not from the file.
    if DOCKER_CONFIG_ERROR in error and error == _dockerd_error("{}\n", history):
        return ""
    return error


def _release(history: History) -> Release:
    return release_in(history.ask(("dockerd", "--version")).out) or ()


def _parse_daemon_json(text: str) -> dict[str, Any]:
    """Parse daemon.json. An empty file counts as no configuration."""
    if not text.strip():
        return {}
    try:
        config = json.loads(text, object_pairs_hook=unique_keys)
    except json.JSONDecodeError as error:
        raise Refused(f"{UNIT}: {DOCKER_CONFIG} line {error.lineno}: invalid JSON ({error.msg}).") from None
    except (ValueError, RecursionError) as error:
        raise Refused(f"{UNIT}: {DOCKER_CONFIG}: {error}.") from None
    if not isinstance(config, dict):
        raise Refused(f"{UNIT}: {DOCKER_CONFIG} line 1: expected a JSON object.")
    return config


def with_runtime(config: dict[str, Any]) -> dict[str, Any]:
    """Return Docker's configuration with the nvidia runtime. The site's own stays, whichever program it names."""
    runtimes = _mapping(config, "runtimes")
    runtime = runtimes.get(NVIDIA)
    if isinstance(runtime, dict) and (runtime.get("path") or runtime.get("runtimeType")):
        return config
    return {**config, "runtimes": {**runtimes, NVIDIA: {"args": [], "path": NVIDIA_RUNTIME_BINARY.rpartition("/")[2]}}}


def with_cdi(config: dict[str, Any], is_on_by_default: bool) -> dict[str, Any]:
    """Return Docker's configuration with CDI and bcd's spec directory."""
    wanted = dict(config)
    if not is_on_by_default:
        wanted["features"] = {**_mapping(config, "features"), "cdi": True}
    if "cdi-spec-dirs" in config and (folders := with_cdi_spec_dir(config["cdi-spec-dirs"])):
        wanted["cdi-spec-dirs"] = folders
    return wanted


def _mapping(config: dict[str, Any], key: str) -> dict[str, Any]:
    table = config.get(key, {})
    if not isinstance(table, dict):
        raise Refused(f"{UNIT}: {DOCKER_CONFIG}: {key} must be a JSON object.")
    return table


def _dockerd_error(text: str, history: History) -> str:
    """Return dockerd's error for a configuration, or "" if it is valid."""
    answer = history.ask(("dockerd", "--validate", "--config-file={daemon.json}"), (("daemon.json", text),))
    message = re.sub(r"/\S*/daemon\.json", "daemon.json", " ".join((answer.err or answer.out).split()))
    return "" if answer.rc == 0 else message[-400:] or f"exit status {answer.rc}"
