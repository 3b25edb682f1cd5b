# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`bcd helper`: a privileged, socket-activated service for non-root accounts.

A request holds only the desired state. The helper probes, validates and plans with the same code that the modules
run as root, and reads config.toml for each request. It exits after a minute without requests, so that the next
request starts the program that is installed by then.
"""

from __future__ import annotations

import json
import os
import socket
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, cast

from ...converge import join_token
from ...converge.finished import DEVICES, HOST, UNIT, Pass
from ...converge.options import Origin, SectionOptions
from ...converge.order import Catalog
from ...converge.result import as_valid_utf8, error_result, failed_unit
from ...engine import host as machine
from ...engine.outcome import describe_bug
from ...engine.plan import Unit
from ...engine.results import UnitResult
from ...engine.root_config import read_host_config
from ...engine.unit_names import K8S_JOIN
from ...errors import BcdError, Refused, RefusedByConfig, StepFailed
from ...formats.text import printable
from ...installation import CONFIG, GROUP, PROTOCOL, VERSION
from ...nvidia.claims import read_holds
from ...operations.diagnostics.doctor.run import doctor_result
from ...operations.diagnostics.info import info_result
from ...operations.health.check import health_result
from ...operations.helper_client.fields import PROTOCOL_FIELD
from ...operations.helper_client.transport import Peer, is_member
from ...operations.metrics.export import export_metrics
from ...operations.passes.holds import run_holds
from ...operations.passes.section import run_section
from ...operations.passes.single_unit import unit_context, unit_result
from ...operations.passes.status import status_result
from ...system.packages.repository import FIELD as REPOSITORY
from ...trust.allowed_clusters import parse_allowed_clusters
from ...trust.allowed_sources import require_allowed_source
from ...trust.pins import parse_pins
from ...units.registry import refuse_unknown, unit
from . import request
from .files import file_result, slice_result
from .server import BOUNDS, Bounds, Server, Service

LISTEN_FD = 3  # the descriptor that systemd passes first, SD_LISTEN_FDS_START of sd_listen_fds(3)
NOT_STARTED = "bcd helper cannot start. "


def serve() -> int:
    """Serve the socket that systemd passed until it is idle, and return the exit status."""
    try:
        if machine.open_machine().uid() != 0:
            raise Refused("It must run as root. Start it with systemctl start bcd-helper.socket.")
        listener = _activated_socket()
    except BcdError as error:
        log(NOT_STARTED + error.message)
        return 1
    os.umask(0o022)
    os.chdir("/")
    return run(listener)


def run(listener: socket.socket, bounds: Bounds = BOUNDS) -> int:
    """Serve a listening socket, and return the exit status.

    If config.toml is unusable, waiting clients get the error, so that systemd does not restart the service for them.
    """
    server = Server(listener, Service(admits, answer, refusal), bounds)
    try:
        check_config(machine.open_machine())
    except BcdError as error:
        log(NOT_STARTED + error.message)
        server.reject_all(NOT_STARTED + error.message)
        return 1
    server.run()
    return 0


def check_config(host: machine.Host) -> None:
    """Raise Refused if config.toml is missing, invalid or writable by an account other than root."""

    tables = read_host_config(host)
    if host.file(CONFIG) is None:
        raise RefusedByConfig(
            f"{CONFIG} must be a regular file root owns that no one else can write, but it does not exist. Run the "
            "enroll playbook."
        )
    parse_pins(tables)
    parse_allowed_clusters(tables.get("kubernetes", {}).get("allowed_clusters", ""))


def _activated_socket() -> socket.socket:
    """Return the one listening socket that systemd passed to this process; see sd_listen_fds(3)."""
    if os.environ.pop("LISTEN_PID", "") != str(os.getpid()) or os.environ.pop("LISTEN_FDS", "") != "1":
        raise Refused("systemd passed no socket. Start the helper with systemctl start bcd-helper.socket.")
    try:
        listener = socket.socket(fileno=LISTEN_FD)
        listens = listener.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)
    except OSError as error:
        raise Refused(
            f"The file descriptor from systemd is not a socket ({error.strerror}). Check bcd-helper.socket."
        ) from None
    if not listens or listener.family != socket.AF_UNIX or listener.type != socket.SOCK_STREAM:
        raise Refused(
            "The socket from systemd is not a listening Unix stream socket. Check ListenStream in bcd-helper.socket."
        )
    listener.set_inheritable(False)
    return listener


# -- one request


def admits(peer: Peer) -> str:
    """Return the reason to reject a peer, or "" for root and members of the helper's group."""
    if peer.uid == 0 or is_member(peer, GROUP):
        return ""
    return f"uid {peer.uid} is neither root nor a member of group {GROUP}. Add the account to the group."


def answer(data: bytes, peer: Peer) -> bytes:
    """Handle one request and return the JSON response. Never raises: a bug becomes an error response."""
    parsed: request.Request | None = None
    try:
        parsed = request.parse_request(data)
        result = _dispatch(parsed)
    except BcdError as error:
        result = {**error_result(error), **({"refused_by_config": True} if isinstance(error, RefusedByConfig) else {})}
        _export_refusal(parsed, error)
    except Exception as error:  # noqa: BLE001 - the client needs a response even after a bug
        log(f"internal error for uid {peer.uid}: {type(error).__name__}")
        result = error_result(StepFailed(f"bcd helper: {describe_bug(error)}", retryable=False))
    log(f"{_describe_request(parsed)} for uid {peer.uid}: {_describe_result(result)}")
    return _encode(result)


def _export_refusal(parsed: request.Request | None, error: BcdError) -> None:
    """Show in the metrics that the helper itself stopped a pass."""
    if isinstance(parsed, request.SectionRequest) and not (parsed.check or parsed.plans):
        export_metrics(Pass(HOST, error=error))
    elif isinstance(parsed, (request.UnitRequest, request.DevicesRequest)) and not parsed.check:
        export_metrics(Pass(UNIT if isinstance(parsed, request.UnitRequest) else DEVICES, error=error))


def refusal(reason: str, retryable: bool, peer: Peer) -> bytes:
    """Log and return the error response for a request that was not read or whose process died."""
    log(f"request for uid {peer.uid}: {reason}")
    return _encode(error_result(StepFailed(reason) if retryable else Refused(reason)))


def _dispatch(parsed: request.Request) -> dict[str, Any]:
    if isinstance(parsed, request.UnitRequest):
        return _unit(parsed)
    if isinstance(parsed, request.SectionRequest):
        return _section(parsed)
    if isinstance(parsed, request.DevicesRequest):
        return _devices(parsed)
    if isinstance(parsed, request.FileRequest):
        return file_result(parsed)
    if isinstance(parsed, request.SliceRequest):
        return slice_result(parsed)
    if parsed.op == "host.health":
        return health_result(parsed.check, expected_gpus=parsed.expected_gpus, may_lower=False)
    return _query(parsed)


def _catalog(signed_spec: Any) -> Catalog:
    """Return the units for a request. With a signed spec, the gate lets nothing but the spec's settings through."""
    return _with_root_lists if signed_spec is None else unit


def _with_root_lists(name: str) -> Unit:
    """Return a unit whose check also refuses a repository or another setting that root has not allowed.

    Settings that fail their check are never remembered, so the agent cannot apply them later.
    """
    plain = unit(name)

    def check(given: dict[str, Any]) -> Any:
        settings = plain.check(given)
        if REPOSITORY in plain.fields and settings.repository is not None:
            allowed = read_host_config(machine.open_machine()).get("packages", {}).get("allowed_sources", "")
            require_allowed_source(name, settings.repository, allowed)
        refusals = plain.root_list(settings, read_host_config(machine.open_machine())) if plain.root_list else {}
        if any(refusals.values()):
            raise RefusedByConfig(next(filter(None, refusals.values())))
        return settings

    return plain._replace(check=check, plain_check=plain.check)


def _unit(parsed: request.UnitRequest) -> dict[str, Any]:
    options = parsed.options
    try:
        refuse_unknown(parsed.unit)
    except Refused as error:
        return failed_unit(parsed.unit, error, absent=options.settings is None)
    catalog = _catalog(options.signed_spec)
    names = {"node_id": parsed.node_id, "site": parsed.site, "force_leave": parsed.force_leave}
    if parsed.unit != K8S_JOIN:
        return unit_result(parsed.unit, catalog, options._replace(given=unit_context(names)), parsed.check)

    host = machine.open_machine()
    join = options.settings or join_token.join_settings(SectionOptions(signed_spec=options.signed_spec))
    reference, token = next(iter(join_token.staged_secrets(host, join).items()), ("", ""))
    context = unit_context({**names, "join_token_ref": reference, "token": token})
    result = unit_result(parsed.unit, catalog, options._replace(given=context), parsed.check)
    if not parsed.check:
        join_token.delete_if_unneeded(host, [cast(UnitResult, result)], leaves=options.settings is None)
    return result


def _section(parsed: request.SectionRequest) -> dict[str, Any]:

    host = machine.open_machine()
    options = parsed.options
    result = run_section(
        join_token.with_token(host, options), parsed.check, parsed.plans, _catalog(options.signed_spec)
    )
    if not (parsed.check or parsed.plans):
        join_token.delete_if_unneeded(host, result["units"])
    return result


def _devices(parsed: request.DevicesRequest) -> dict[str, Any]:

    key = parsed.options.signing_key
    configured_key = (
        read_host_config(machine.open_machine()).get("", {}).get("signing_key") if key is not None else None
    )
    if key != configured_key:
        raise RefusedByConfig(
            f"Cannot use signing_key {request.quote(key)}: bcd helper signs only with the signing_key set in "
            f"{CONFIG}. Set it there as root, or omit the option."
        )
    _refuse_too_many(parsed.options.assignments or [], machine.open_machine())
    return run_holds(parsed.options._replace(origin=Origin.HELPER), parsed.check)


def _refuse_too_many(assignments: Sequence[Any], host: machine.Host) -> None:
    """Limit the assignments of a request, unless all of them are held already: the limit must not block a release."""
    if len(assignments) <= request.MAX_ENTRIES:
        return
    if {assignment.get("allocation_id") for assignment in assignments} - {hold.allocation for hold in read_holds(host)}:
        raise Refused(
            f"devices: assignments has {len(assignments)} entries, and bcd helper binds new holds only in a list of at "
            f"most {request.MAX_ENTRIES}. Give fewer, or run as root."
        )


def _query(query: request.QueryRequest) -> dict[str, Any]:
    if query.op == "host.status":
        return status_result()
    if query.op == "host.doctor":
        return doctor_result(query.expected_rdma_ports, query.expected_rdma_rate)

    return info_result()


def _encode(result: dict[str, Any]) -> bytes:
    return json.dumps({**as_valid_utf8(result), PROTOCOL_FIELD: PROTOCOL}).encode()


# -- logging: a client's free text never reaches the journal


def log(line: str) -> None:
    """Write one line to the journal, with unprintable characters escaped."""
    with suppress(OSError):  # respond even if the journal is unavailable
        os.write(2, f"{printable(line)}\n".encode())


def _describe_request(parsed: request.Request | None) -> str:
    """Describe a request for the log, using only validated values."""
    if parsed is None:
        return f"invalid request to bcd helper {VERSION}"
    name = request.op_name(parsed)
    suffix = " (check)" if getattr(parsed, "check", False) else ""
    return f"{name} {parsed.unit}{suffix}" if isinstance(parsed, request.UnitRequest) else f"{name}{suffix}"


def _describe_result(result: dict[str, Any]) -> str:
    """Describe a result for the log: the reason if it failed, otherwise the state."""
    if result.get("declined"):
        return "declined"
    section = result.get("section")
    state = section.get("state", "").lower() if isinstance(section, dict) else result.get("state", "done")
    outcome = str(result.get("reason", "failed")) if "msg" in result else str(state)
    return f"{outcome}, changed" if result.get("changed") is True else outcome
