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
from ...formats.version import release_in
from ...system.container_runtime import (
    NVIDIA,
    NVIDIA_RUNTIME_BINARY,
    edit,
    is_nvidia_runtime,
    report_no_cdi,
    restart,
    restart_follow_up,
    with_cdi_spec_dir,
)

DOCKER_CONFIG = "/etc/docker/daemon.json"
DOCKER_SERVICE = "docker"
DOCKER_CDI_SINCE = (25,)  # with features.cdi, on by default from 28.2 on
DOCKER_VALIDATES_SINCE = (23,)  # dockerd --validate
DOCKER_CONFIG_ERROR = "unable to configure"  # the prefix of dockerd's errors about its configuration


class DockerConfig(NamedTuple):
    """Docker's daemon.json (None if it is missing) and its text."""

    file: File | None
    text: str


def plan_docker(builder: PlanBuilder, observed: DockerConfig, cdi: bool, named: bool, history: History) -> None:
    """Plan daemon.json and the restart. Other keys are preserved. Raise Refused if the file is not a JSON object."""
    config = _parse_daemon_json(observed.text)
    wanted = with_nvidia(config, cdi)
    if wanted == config:
        restart(builder, DOCKER_SERVICE, False, history)
        return
    release = release_in(history.ask(("dockerd", "--version")).out)
    if cdi and release and release < DOCKER_CDI_SINCE:
        report_no_cdi(builder, "docker", str(DOCKER_CDI_SINCE[0]), named)
        return
    text = json.dumps(wanted, indent=4, ensure_ascii=False) + "\n"
    error = _dockerd_error(text, history) if not release or release >= DOCKER_VALIDATES_SINCE else ""
    # An error that an empty configuration also causes comes from dockerd's command line, not from the file.
    if error and (DOCKER_CONFIG_ERROR not in error or error != _dockerd_error("{}\n", history)):
        message = f"dockerd rejects the updated {DOCKER_CONFIG} ({error}). Fix the file and run again."
        builder.add(fail(f"Update {DOCKER_CONFIG}", message))
        return
    with_cdi = " and CDI" if cdi else ""
    edit(
        builder,
        DOCKER_CONFIG,
        text,
        observed.file,
        f"Enable the {NVIDIA} runtime{with_cdi} in {DOCKER_CONFIG}",
        (restart_follow_up(DOCKER_SERVICE),),
    )
    restart(builder, DOCKER_SERVICE, True, history)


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


def with_nvidia(config: dict[str, Any], cdi: bool) -> dict[str, Any]:
    """Return Docker's configuration with the nvidia runtime and CDI. Existing values that work are kept."""
    runtimes = _mapping(config, "runtimes")
    runtime = runtimes.get(NVIDIA)
    wanted = dict(config)
    if not isinstance(runtime, dict) or not is_nvidia_runtime(runtime.get("path")):
        wanted["runtimes"] = {**runtimes, NVIDIA: {"args": [], "path": NVIDIA_RUNTIME_BINARY.rpartition("/")[2]}}
    if cdi:
        features = _mapping(config, "features")
        if features.get("cdi") is not True:
            wanted["features"] = {**features, "cdi": True}
        folders = with_cdi_spec_dir(config["cdi-spec-dirs"]) if "cdi-spec-dirs" in config else None
        if folders:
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
