# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper's file and slice ops: stage a join token, and serve a workload manager that tracks its own holds.

A request names a kind of file and an allocation, never a path. On a host that requires signatures, holds come only
from a signed spec.
"""

from __future__ import annotations

from typing import Any

from ...converge import join_token
from ...converge.node_spec.gate import verify_spec
from ...converge.result import render
from ...converge.session import open_for_holds
from ...engine import host as machine
from ...engine.host import Host, fix_hint
from ...engine.reconcile import Goal, converge
from ...errors import Refused, StepFailed
from ...holds.cdi_edits import drop_devices_without_edits
from ...holds.cdi_spec import spec_path
from ...holds.env_access import write_env_file
from ...holds.env_privacy import env_path
from ...holds.record import record_path
from ...holds.slices import NAME, cgroup_path
from ...holds.submitted_spec import collect_vendor_edits, submitted_env_error, submitted_spec_error
from ...holds.unit import slice_unit
from ...nvidia.cdi.probe import vendor_specs
from ...trust.config import read_pins, require_managed_host
from .request import FileRequest, SliceRequest

USE_SIGNED_SPEC = "Use op devices with signed_spec."


MAX_FILES = 4096  # files of one kind, or slices; 16 GPUs of 48 slots need 768


def file_result(request: FileRequest) -> dict[str, Any]:
    """Handle file.write and return its result. Raises BcdError."""
    if request.id is None:
        return _stage_token(request.content)

    with open_for_holds(False, "file.write") as (host, _records):
        _refuse_if_signing_required(host, "Writing a hold's files directly")
        _refuse_if_managed_hold(host, request.id)
        path, error = _path_and_problem(host, request.kind, request.id, request.content)
        if error:
            raise Refused(f"file.write: Invalid content for {path}: {error}.")
        if request.content is not None:
            _refuse_if_directory_full(host, path)
            if request.kind == "allocation-env":
                return {"changed": write_env_file(host, request.id, request.content)}
        return {"changed": _write_or_delete(host, path, request.content, 0o644)}


def slice_result(request: SliceRequest) -> dict[str, Any]:
    """Handle slice.apply or slice.remove and return a unit result. Raises BcdError."""

    match = NAME.fullmatch(request.slice)
    allocation = match.group(1) if match else ""
    with open_for_holds(False, "slice.apply" if request.limits is not None else "slice.remove") as (host, records):
        _refuse_if_signing_required(host, "Changing a slice directly")
        _refuse_if_managed_hold(host, allocation)
        if request.limits is not None:
            _refuse_if_directory_full(host, cgroup_path(allocation))
        return dict(render(converge(Goal(slice_unit(allocation), request.limits), host, records)))


def _stage_token(content: str | None) -> dict[str, Any]:
    """Stage or delete the join token. This needs neither a signature nor the host's lock."""
    token = None if content is None else content.strip()
    if token is not None:
        join_token.check_token(token)
    host = machine.open_machine()
    require_managed_host(host)
    return {"changed": _write_or_delete(host, join_token.FILE, None if token is None else f"{token}\n", 0o600)}


def _refuse_if_signing_required(host: Host, what: str) -> None:
    """Raise Refused if the host requires signed specs."""

    read_pins(host)  # raises its own error for malformed pins
    try:
        verify_spec(host, None)
    except Refused as error:
        cause = error.message.partition(". ")[0].rstrip(".")  # the gate's advice is for playbooks
        raise Refused(f"{cause}. {what} is not allowed. {USE_SIGNED_SPEC}") from None


def _refuse_if_managed_hold(host: Host, allocation: str) -> None:
    """Raise Refused if bcd manages the allocation as a hold, and therefore owns its files."""

    path = record_path(allocation)
    if host.file(path) is not None:
        raise Refused(f"{allocation} is a hold managed by bcd ({path}). Use op devices to change or release it.")


def _refuse_if_directory_full(host: Host, path: str) -> None:
    """Raise Refused for a new entry in a full directory, so that an account cannot fill the disk."""
    directory, _slash, name = path.rpartition("/")
    names = host.names(directory)
    if name not in names and len(names) >= MAX_FILES:
        raise Refused(
            f"{directory} has {len(names)} entries, so bcd helper cannot add more. Remove the entries of finished "
            "allocations."
        )


def _path_and_problem(host: Host, kind: str, allocation: str, content: str | None) -> tuple[str, str]:
    """Return the file's path and the problem with its content, or "" if the content is valid."""

    if kind == "allocation-env":
        return env_path(allocation), "" if content is None else submitted_env_error(allocation, content)
    if content is None:
        return spec_path(allocation), ""

    specs = [
        (vendor.path, vendor.spec)
        for vendor in vendor_specs(host, drop_devices_without_edits)
        if vendor.spec is not None
    ]
    return spec_path(allocation), submitted_spec_error(allocation, content, collect_vendor_edits(specs))


def _write_or_delete(host: Host, path: str, content: str | None, mode: int) -> bool:
    """Write the file, or delete it if `content` is None. Return whether it changed."""
    file = host.file(path)
    if content is None and file is None:
        return False
    if file is not None and file.regular and (file.text, file.mode, file.uid) == (content, mode, 0):
        return False
    try:
        if content is None:
            host.remove(path)
        else:
            host.write(path, content, mode)
    except OSError as error:
        verb = "remove" if content is None else "write"
        raise StepFailed(f"Cannot {verb} {path}: {error.strerror or error}{fix_hint(error)}.") from None
    return True
