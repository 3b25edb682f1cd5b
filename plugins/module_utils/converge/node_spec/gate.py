# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The gate for everything that root applies: if root pins a signer, only a spec signed for this host passes.

`apply_gate` verifies the spec, checks the options against it, and only then records it, so a refused request writes
nothing. Callers apply its result, never the options given beside the spec.

Every pass verifies the signature again, even for a recorded spec, because the signers trusted now decide. Each new
refusal needs a case in tests/unit/operations/signed/test_attacks.py.

The code for signatures is imported only on a host that has a pin or gets a spec.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar

from ...engine.host import Host, fix_hint
from ...engine.root_config import read_root_file
from ...errors import NotKnownYet, RefusedByConfig, StepFailed
from ...installation import CONFIG
from ...trust.config import is_config_empty, read_pins
from ...trust.pins import JOIN_KEY, ROOTS, Pins

Agreed = TypeVar("Agreed")

UNPINNED = (
    f"signed_spec is set, but this host has no pinned signer. Pin one in {CONFIG} ({ROOTS} or {JOIN_KEY}) with the "
    "enroll playbook, or omit signed_spec."
)


class Intent(NamedTuple):
    """The content of a signed spec. `host` and `devices` are None if the spec does not manage them."""

    node_id: str
    generation: int
    host: Mapping[str, Mapping[str, Any]] | None
    devices: tuple[Mapping[str, Any], ...] | None
    complete: bool = False


def verify_spec(host: Host, signed_spec: Mapping[str, Any] | None, is_replay: bool = False) -> Intent | None:
    """Return the spec signed for this host, or None if none is given and none is required.

    Raises Refused if it does not verify, or is required and missing. On a real host an accepted spec is recorded
    before this returns, so older specs are refused from then on.
    """
    return apply_gate(host, signed_spec, lambda intent: intent, is_replay=is_replay)


def apply_gate(
    host: Host,
    signed_spec: Mapping[str, Any] | None,
    agree: Callable[[Intent], Agreed],
    admit: Callable[[Agreed], bool] = lambda _agreed: True,
    is_replay: bool = False,
) -> Agreed | None:
    """Verify like `verify_spec`, and return the result of `agree`, which checks the options against the spec.

    `agree` runs before anything is recorded. `admit` is called just before a new spec is recorded, and returns False
    if the pass will refuse everything that it takes from the spec. `is_replay` means that the spec comes from
    the host's own record.
    """
    try:
        if signed_spec is None and is_config_empty(host):
            return None
        pins = read_pins(host)
    except NotKnownYet:  # only root can read the pins
        pins = None
    if signed_spec is None and not pins:
        return None

    if pins is None:
        return agree(_parse_unverified(signed_spec))
    if signed_spec is not None:
        return _accept_spec(host, pins, signed_spec, agree, admit, is_replay)
    _refuse_unsigned(host, pins)
    return None


def _accept_spec(
    host: Host,
    pins: Pins,
    signed_spec: Mapping[str, Any],
    agree: Callable[[Intent], Agreed],
    admit: Callable[[Agreed], bool],
    is_replay: bool,
) -> Agreed:
    """Verify the spec, call `agree`, then record the spec. Raises Refused if this host does not trust it."""
    from ...trust.acceptance import accept
    from ...trust.accepted_spec import ACCEPTED_STATE_FILE, FILE, JOIN_RECORD_FILE, parse
    from ...trust.envelope import parse_envelope

    if not pins:
        raise RefusedByConfig(UNPINNED)
    signed = parse_envelope(signed_spec)
    try:
        record = read_root_file(host, JOIN_RECORD_FILE)
        memory = parse(read_root_file(host, ACCEPTED_STATE_FILE))
    except NotKnownYet:  # the bcd group may read the pins, but only root may read the state files
        return agree(_parse_unverified(signed_spec))
    acceptance = accept(signed, pins, record, memory, host.time(), is_replay)
    spec = acceptance.spec
    result = agree(Intent(spec.node_id, spec.generation, spec.host, spec.devices, complete=spec.complete))
    if acceptance.memory != memory and not host.predicted and admit(result):
        try:
            host.write(FILE.path, FILE.render(acceptance.memory), FILE.mode)
        except OSError as error:
            raise StepFailed(
                f"Cannot save the signed spec in {ACCEPTED_STATE_FILE}: {error.strerror}{fix_hint(error)}."
            ) from None
    return result


def _parse_unverified(signed_spec: Any) -> Intent:
    """Parse a spec that this account can only plan, because it cannot verify it. Raises Refused if it is malformed."""
    from ...trust.envelope import parse_desired_state, parse_envelope

    spec = parse_desired_state(parse_envelope(signed_spec).body)
    return Intent(spec.node_id, spec.generation, spec.host, spec.devices, complete=spec.complete)


def _refuse_unsigned(host: Host, pins: Pins) -> None:
    """Raise Refused if root's pins, the join record or an accepted trust bundle require a signature."""
    from ...trust.acceptance import why_signature_required
    from ...trust.accepted_spec import ACCEPTED_STATE_FILE, JOIN_RECORD_FILE, AcceptedState, parse

    if pins.roots:  # a pinned root CA settles it, so nothing else is read
        why = why_signature_required(pins, None, AcceptedState())
    else:
        try:
            why = why_signature_required(
                pins, read_root_file(host, JOIN_RECORD_FILE), parse(read_root_file(host, ACCEPTED_STATE_FILE))
            )
        except NotKnownYet:
            return
    if why:
        raise RefusedByConfig(
            f"{why} a signed spec, but none was given. Create one with the sign_spec module and pass it as signed_spec."
        )
