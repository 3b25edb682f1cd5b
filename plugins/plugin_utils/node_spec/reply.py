# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a host's NodeStatus file up to date from within the tasks of `converge` and `plan`.

A task of its own would cost a fork, and would not run for an unreachable host. So the first task replaces the file
before it connects, and each task adds its result or its error.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Optional

from ansible import constants
from ansible.errors import AnsibleConnectionFailure, AnsibleError

from ..files import PRIVATE, as_json, write_atomically
from ..variables import InvalidVariable, Variables
from .document import NodeSpec
from .source import InvalidSpec, file_name, read_node_spec, read_path, spec_path
from .status import Status, add_error, add_observations, add_result, is_whole, new_status, summarize

STATUS_DIR = "bcd_node_status_dir"
DEFAULT_DIR = "bcd-status"
RUN_ID = hashlib.sha256(constants.DEFAULT_LOCAL_TMP.encode()).hexdigest()[:16]  # each run has a new directory
REPLACED = "The NodeSpec was replaced during the run. Run again to apply the new one."

Describe = Optional[Callable[[bool], Mapping[str, Any]]]  # it is told whether the status lacks the units' conditions


def with_reply(
    host: Variables,
    part: str,
    run: Callable[[], Any],
    *,
    is_plan: bool,
    is_first: bool = False,
    describe: Describe = None,
    read_facts: Callable[[], Mapping[str, Any]] | None = None,
) -> Any:
    """Return the result of `run`, and record it as `part` of the status if the host has a NodeSpec.

    The last task passes `describe`, which queries the host for whatever the status then lacks, and
    `read_facts` for an inventory that a plan lacks, or that its own change has outdated.
    """
    name = str(host.values["inventory_hostname"])
    source = "plan" if is_plan else "converge"
    try:
        spec = read_node_spec(host)
    except InvalidVariable as error:
        path = status_path(host)
        status = _read_unfinished(path, is_first) or new_status(name, source, RUN_ID, NodeSpec({}, {}))
        _save_error(path, status, "InvalidSpec", error.message)
        _fill_in(path, status, describe)
        raise
    if spec is None:
        return run()
    path = status_path(host)
    status = _read_unfinished(path, is_first)
    if not status:
        status = new_status(name, source, RUN_ID, spec)
        _save(path, status)
    if status["spec_sha256"] != spec.sha256:  # the new holds may need the new units
        _save_error(path, status, "InvalidSpec", REPLACED)
        raise InvalidSpec(REPLACED)
    result = _run_and_save(run, part, path, status)
    is_missing = is_plan and not status["inventory"]
    is_outdated = not is_plan and status["inventory"] and result.get("changed")
    if read_facts and (is_missing or is_outdated):
        _renew_inventory(path, status, read_facts)
    _fill_in(path, status, describe)
    return result


def _renew_inventory(path: Path, status: Status, read_facts: Callable[[], Mapping[str, Any]]) -> None:
    """Replace the status's inventory with the host's current facts."""
    status["inventory"] = None  # better than an old one, in which a GPU that has just been bound is free
    with suppress(AnsibleError):
        add_result(status, "inventory", read_facts())
    _save(path, status)


def _fill_in(path: Path, status: Status, describe: Describe) -> None:
    """A failure is only a warning, because the spec's outcome is settled."""
    if describe is None or is_whole(status):
        return
    try:
        result = describe(not status["sections"].get("host", {}).get("units"))
    except AnsibleError as error:
        result = {"msg": error.message}
    add_observations(status, result)
    if "msg" in result:
        status["warnings"].append(f"Cannot read the host's holds, conditions or events. {result['msg']}")
    _save(path, status)


def _run_and_save(run: Callable[[], Any], part: str, path: Path, status: Status) -> dict[str, Any]:
    try:
        result = dict(run())
    except AnsibleConnectionFailure as error:
        _save_error(path, status, "Unreachable", error.message)
        raise
    except AnsibleError as error:
        _save_error(path, status, "TaskFailed", error.message)
        raise
    if not result.get("skipped"):
        add_result(status, part, result)
        _save(path, status)
    result.pop("node", None)
    result.pop("invocation", None)  # a signed body has the tenants' `env`, merely encoded
    return result


def status_path(host: Variables) -> Path:
    """Return the path of the host's status. Raises InvalidVariable."""
    path = (read_path(host, STATUS_DIR) or Path.cwd() / DEFAULT_DIR) / file_name(host)
    try:
        spec = spec_path(host)
    except InvalidVariable:  # the status reports it
        return path
    if spec and (path.resolve() == spec.resolve()):
        raise InvalidVariable(f"The status would replace the NodeSpec {spec}. Set {STATUS_DIR} to another directory.")
    return path


def _read_unfinished(path: Path, is_first: bool) -> Status:
    """Return the status that an earlier task of this run began, or {}. The events are its last part."""
    if is_first:
        return {}
    try:
        status = json.loads(path.read_bytes())
    except (OSError, ValueError):
        return {}
    if isinstance(status, dict) and status.get("run_id") == RUN_ID and status["events"] is None:
        return status
    return {}


def _save_error(path: Path, status: Status, reason: str, message: str) -> None:
    add_error(status, reason, message)
    _save(path, status)


def as_document(status: Status) -> Status:
    """Return the status as a control plane reads it."""
    return {**summarize(status), "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}


def _save(path: Path, status: Status) -> None:
    document = as_document(status)
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomically(path, as_json(document), PRIVATE)
    except OSError as error:
        raise InvalidVariable(
            f"Cannot write the status {path}: {error.strerror}. Set {STATUS_DIR} to a writable directory."
        ) from None
