# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find and read a host's NodeSpec. Its text never becomes a variable, so Ansible evaluates none of it."""

from __future__ import annotations

import os
import shutil
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import quote

from ...module_utils.errors import Refused
from ...module_utils.formats.coercion import to_bool
from ...module_utils.formats.redaction import redact
from ...module_utils.formats.spec_file import MAX_SPEC_BYTES
from ..variables import UNSET, InvalidVariable, Variables, is_empty
from .document import NodeSpec, parse_node_spec
from .launch import SPECS, launched_spec

SPEC_DIR = "bcd_node_spec_dir"
SPEC_FILE = "bcd_node_spec_file"
COMPLETE = "bcd_node_spec_complete"
NODE_IDS = ("bcd_converge_node_id", "bcd_devices_node_id")
MAX_MESSAGE = 1000  # characters


class InvalidSpec(InvalidVariable):
    """A NodeSpec is missing or malformed, or is meant for another node."""


def read_node_spec(host: Variables) -> NodeSpec | None:
    """Return the host's NodeSpec, or None if it takes its input from variables. Raises InvalidVariable."""
    path = spec_path(host)
    if path is None and SPECS not in host.values:
        return None
    try:
        is_complete = _is_complete(host)
        spec = (
            _load(path, os.getpid(), is_complete) if path else parse_node_spec(launched_spec(host.values), is_complete)
        )
        _check_node(spec, host)
    except OSError as error:
        raise InvalidSpec(f"Cannot read the NodeSpec {path}: {error.strerror}.") from None
    except Refused as error:
        raise InvalidSpec(f"Invalid NodeSpec {path or 'in ' + SPECS}: {redact(error.message)[:MAX_MESSAGE]}") from None
    return spec


def spec_options(host: Variables) -> dict[str, Any]:
    """Return the options that tell a host of the run's NodeSpec, or of its absence. Raises InvalidVariable."""
    if spec := read_node_spec(host):
        return spec.identity()
    return {"node_spec": "expected"} if _is_complete(host) else {}


def spec_path(host: Variables) -> Path | None:
    """Return the path of the host's NodeSpec, if that is a file. Raises InvalidVariable."""
    if SPECS in host.values:
        return None
    if path := read_path(host, SPEC_FILE):
        return path
    if folder := read_path(host, SPEC_DIR):
        return folder / file_name(host)
    return None


def file_name(host: Variables) -> str:
    """Return the name of a host's spec and status. A control plane can compute it, and it has no slash."""
    return quote(str(host.values["inventory_hostname"]), safe=":@") + ".json"


def read_path(host: Variables, name: str) -> Path | None:
    """Return the absolute path in a variable, or None if it is not set. Raises InvalidVariable."""
    value = host.get(name)
    if value is UNSET:
        return None
    if not isinstance(value, str) or is_empty(value) or value.lstrip().startswith("{") or "\0" in value:
        raise InvalidVariable(f"Invalid {name}: use a path on the controller, or unset it.")
    return Path(os.path.abspath(os.path.expanduser(str.__str__(value))))


def option_names(host: Variables, variables: dict[str, str]) -> dict[str, str]:
    """Return the names of a role's options for its messages. A NodeSpec replaces some of the role's variables."""
    if not any(source in host.values for source in (SPECS, SPEC_DIR, SPEC_FILE)):
        return variables
    return {
        **variables,
        "signed_spec": SPECS if SPECS in host.values else SPEC_FILE,
        "assignments": "devices",
        # Both sections then have the same message, which the status shows once.
        "allow_older_generation": "bcd_converge_allow_older_generation and bcd_devices_allow_older_generation",
    }


def pin_node_spec(host: Variables, copy: Path) -> dict[str, Any]:
    """Return the variables that make the host read `copy`, which the first call creates. Raises InvalidVariable.

    A rollout must apply the spec that it assessed, even if the control plane writes the next one meanwhile.
    """
    path = spec_path(host)
    if path is None:
        return {}
    if not copy.exists():
        read_node_spec(host)  # so that an error names the user's file
        copy.parent.mkdir(mode=0o700, exist_ok=True)
        shutil.copyfile(path, copy)
    return {SPEC_FILE: str(copy)}


@cache
def _load(path: Path, _process: int, is_complete: bool) -> NodeSpec:
    """Each task has a process of its own, so it sees one version of the file."""
    if path.exists() and not path.is_file():
        raise Refused(f"It is not a regular file. For a directory of specs, use {SPEC_DIR}.")
    with path.open("rb") as file:
        return parse_node_spec(file.read(MAX_SPEC_BYTES + 1), is_complete)


def _is_complete(host: Variables) -> bool:
    value = host.get(COMPLETE)
    is_complete = value is not UNSET and to_bool(value)
    if not isinstance(is_complete, bool):
        raise InvalidSpec(f"Invalid {COMPLETE} {value!r}: use true or false.")
    return is_complete


def _check_node(spec: NodeSpec, host: Variables) -> None:
    if spec.node_id is None:
        return
    known = [str(value) for value in map(host.get, NODE_IDS) if value is not UNSET and not is_empty(value)]
    if not known and not spec.is_signed:  # the host itself compares a signed id with the one that root recorded
        known = [host.values["inventory_hostname"]]
    for node_id in known:
        if node_id != spec.node_id:
            raise Refused(
                f"It is for node {spec.node_id}, but this host is {node_id}. Send this host's spec, or set the "
                f"host's {NODE_IDS[0]} to its node id."
            )
