# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The client of `bcd helper`: send a module's options to the helper on behalf of a non-root account.

The helper probes and plans by itself. A request holds only the desired state, and its result equals that of a run as
root. A join token is never part of a request for a pass: it is staged in a request of its own.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from ...converge.join_token import join_settings
from ...converge.options import HoldsOptions, SectionOptions, SingleUnitRequest
from ...converge.policy import section_policy
from ...converge.secrets import section_context
from ...converge.session import NO_MEMBER
from ...engine import host as machine
from ...engine.host import Host
from ...engine.secret import DEFAULT_SECRET_REFERENCE, RunContext, Secret
from ...engine.unit_names import K8S_JOIN
from ...errors import BcdError, Refused, RefusedByConfig, StepFailed, Unreadable
from ...installation import PROTOCOL, SOCKET, VERSION_MISMATCH_FIX
from . import transport
from .fields import PROTOCOL_FIELD, request_fields
from .transport import MAX_REQUEST_BYTES

SOCKET_PARENTS = ("/", "/run", "/run/bcd")  # write access to any of them allows replacing the socket
EMPTY_CONTEXT = RunContext()
# The required keys of each op's result, and their types. A response without them is an error.
RESULT_KEYS: dict[str, dict[str, type]] = {
    "host.unit": {
        "unit": str,
        "changed": bool,
        "state": str,
        "pending": list,
        "reboot_required": bool,
        "conditions": list,
        "steps": list,
        "notes": list,
        "diff": list,
    },
    "host.section": {
        "changed": bool,
        "units": list,
        "unconverged": list,
        "todo": list,
        "secrets_needed": list,
        "reboot_required": bool,
        "section": dict,
        "diff": list,
        "ansible_stats": dict,
    },
    "devices": {"unit": str, "changed": bool, "state": str, "events": list, "steps": list, "diff": list},
    "host.health": {"changed": bool, "findings": list, "report": list},
    "host.info": {"changed": bool, "ansible_facts": dict},
}

ACKNOWLEDGE_BATCH = 4000  # ids have at most 130 characters, so a batch takes a quarter of a request
OTHER_RELEASE = (
    "bcd helper on this host is from another major release, which has other defaults, so nothing was changed. To fix "
    f"this, {VERSION_MISMATCH_FIX}."
)


def unit_by_helper(name: str, options: SingleUnitRequest, check_mode: bool) -> dict[str, Any]:
    """Reconcile one unit through the helper and return its result. Raises BcdError."""
    given = options.given
    request = {
        "op": "host.unit",
        "unit": name,
        **request_fields(options),
        "node_id": given.node_id or None,
        "site": given.site or None,
        "force_leave": given.force_leave,
        "check": check_mode,
    }
    joins = name == K8S_JOIN and options.settings is not None and not check_mode
    return _call(request, given, next(iter(given.secrets.values()), None) if joins else None)


def section_by_helper(options: SectionOptions, check_mode: bool, plans: bool) -> dict[str, Any]:
    """Converge or plan the host's section through the helper and return its result. Raises BcdError."""

    context = section_context(options, section_policy(options))
    request = {
        "op": "host.section",
        **request_fields(options),
        "plans": plans,
        "check": check_mode,
    }
    applies = not (check_mode or plans) and (options.only is None or K8S_JOIN in options.only)
    return _call(request, context, _token(options, context) if applies and context.secrets else None)


def holds_by_helper(options: HoldsOptions, check_mode: bool) -> dict[str, Any]:
    """Send one `devices` request and return its result. Raises BcdError."""
    return _call({"op": "devices", **request_fields(options), "check": check_mode})


def call_helper(op: str, **fields: Any) -> dict[str, Any]:
    """Send the op with these fields and return its result. Raises BcdError."""
    return _call({"op": op, **fields})


# -- the join token


def _token(options: SectionOptions, context: RunContext) -> Secret | None:
    """Return the secret that the section's k8s-join unit refers to."""

    join = join_settings(options)
    reference = join.get("joinTokenRef") if isinstance(join, Mapping) else None
    return context.secrets.get(reference if isinstance(reference, str) and reference else DEFAULT_SECRET_REFERENCE)


@contextmanager
def _staged_token(token: Secret | None) -> Iterator[None]:
    """Stage the token for the duration of one request only, because another run may have a different one."""
    if token is None:
        yield
        return
    request = {"op": "file.write", "kind": "k8s-token", "id": None}
    _parse_result(_exchange({**request, "content": token.reveal()}), "file.write", {"changed": bool})
    try:
        yield
    finally:
        with suppress(BcdError):  # the helper also deletes the token after a join
            _exchange({**request, "content": None})


# -- requests and responses


def _call(
    request: Mapping[str, Any], context: RunContext = EMPTY_CONTEXT, token: Secret | None = None
) -> dict[str, Any]:
    _check_socket_ownership(machine.open_machine())
    op = request["op"]
    try:
        with _staged_token(token):
            response = _exchange(request)
        return _parse_result(
            _masked(response, context) if context.secrets else response, op, RESULT_KEYS.get(op, {"changed": bool})
        )
    except Refused as error:
        raise type(error)(context.masked(error.message)) from None
    except StepFailed as error:
        raise StepFailed(context.masked(error.message), error.retryable) from None


def _check_socket_ownership(host: Host) -> None:
    """Raise Refused where another account could have put its own socket in the helper's place."""
    for directory in SOCKET_PARENTS:
        file = host.file(directory)
        if file is not None and (file.uid != 0 or file.mode & 0o022):
            raise Refused(
                f"{directory} is not a directory only root can write, so requests to {SOCKET} could be intercepted. "
                "Make root its owner and remove write access for group and others."
            )
    file = host.file(SOCKET)
    if file is not None and file.uid != 0:
        raise Refused(
            f"{SOCKET} is owned by uid {file.uid} instead of root, so no request was sent. Remove it as root and "
            "restart bcd-helper.socket."
        )


def _exchange(request: Mapping[str, Any]) -> Any:
    """Return the helper's response. Raises BcdError, also if the helper is from another major release.

    Such a helper has refused the request: it has another protocol, or does not know that field.
    """
    try:
        text = json.dumps({PROTOCOL_FIELD: PROTOCOL, **request}, allow_nan=False)
    except (ValueError, RecursionError) as error:
        raise Refused(f"Cannot encode the options as JSON for bcd helper: {error}.") from None
    if len(text) > MAX_REQUEST_BYTES:
        raise Refused(
            f"The request is {len(text)} bytes, and bcd helper accepts at most {MAX_REQUEST_BYTES}. Send fewer units "
            "or assignments at once."
        )
    try:
        response = transport.exchange(SOCKET, text.encode("ascii"))
    except Unreadable:
        raise StepFailed(NO_MEMBER) from None
    try:
        answer = json.loads(response.decode())
    except (ValueError, RecursionError):
        problem = "closed the connection without responding" if not response else "sent an incomplete response"
        raise StepFailed(f"bcd helper {problem}. Check journalctl -u bcd-helper.service and retry.") from None
    if isinstance(answer, dict) and answer.pop(PROTOCOL_FIELD, None) != PROTOCOL:
        raise Refused(OTHER_RELEASE)
    return answer


def _parse_result(response: Any, op: str, keys: Mapping[str, type]) -> dict[str, Any]:
    """Return the response if it is a result with these keys. Otherwise raise the error that it reports."""
    if isinstance(response, dict):
        is_complete = all(isinstance(response.get(key), kind) for key, kind in keys.items())
        if is_complete and (len(keys) > 1 or "msg" not in response):
            return response
        if isinstance(response.get("msg"), str) and response["msg"]:
            if response.get("reason") == "Refused":
                raise (RefusedByConfig if response.get("refused_by_config") else Refused)(response["msg"])
            raise StepFailed(response["msg"], response.get("retryable") is True)
    raise StepFailed(
        f"bcd helper sent an invalid response to {op}. To fix this, {VERSION_MISMATCH_FIX}.", retryable=False
    )


def _masked(value: Any, context: RunContext) -> Any:
    """Return the value with all secrets masked, even those that a command printed."""
    if isinstance(value, str):
        return context.masked(value)
    if isinstance(value, dict):
        return {context.masked(key): _masked(item, context) for key, item in value.items()}
    return [_masked(item, context) for item in value] if isinstance(value, list) else value


# -- holds: a long list of acknowledgements must not block a pass


def holds_result_by_helper(options: HoldsOptions, check_mode: bool) -> dict[str, Any]:
    """Return the helper's result for the options of cdi_holds. Raises BcdError."""
    accepted = options.acknowledge
    changed = False
    if isinstance(accepted, list) and len(accepted) > ACKNOWLEDGE_BATCH:
        changed = _acknowledge(accepted[ACKNOWLEDGE_BATCH:], check_mode)
        options = options._replace(acknowledge=accepted[:ACKNOWLEDGE_BATCH])
    result = holds_by_helper(options, check_mode)
    return {**result, "changed": result["changed"] or changed}


def _acknowledge(ids: Sequence[str], check_mode: bool) -> bool:
    """Acknowledge the events in batches, and return whether that changed anything."""
    changed = False
    for start in range(0, len(ids), ACKNOWLEDGE_BATCH):
        result = holds_by_helper(HoldsOptions(acknowledge=ids[start : start + ACKNOWLEDGE_BATCH]), check_mode)
        if "msg" in result:
            raise StepFailed(result["msg"], result.get("retryable") is True)
        changed = changed or result["changed"]
    return changed
