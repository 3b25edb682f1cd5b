# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The sign_spec module: sign a spec where Ansible runs. A spec that no host would accept is refused before signing."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Any

from ...converge.node_spec.agreement import without_nulls
from ...converge.result import error_result, with_warnings
from ...engine import host as machine
from ...engine import wire
from ...engine.host import Host
from ...errors import BcdError, Refused
from ...formats.strict_json import excerpt
from ...holds import assignment
from ...holds.rejected import split_assignments
from ...trust import signing
from ...trust.envelope import render_envelope
from ...units import registry
from ...units.normalize import normalize_units

PEM = "-----BEGIN "  # openssl may print something above it


def sign_result(params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the envelope and the root CA pin for it, or the reason no host would accept the spec."""
    try:
        return _sign(params, machine.open_machine())
    except BcdError as error:
        return error_result(error)


def _sign(params: Mapping[str, Any], local_host: Host) -> dict[str, Any]:

    host = params["host"]
    devices = None if params["devices"] is None else without_nulls(params["devices"])
    is_complete = bool(params.get("complete"))
    try:
        _check_units(host)  # valid input is signed as written: a host refuses a second body for one generation
    except Refused:
        host = host and normalize_units(host)
        _check_units(host)
    warnings = _check_devices(devices or [], is_complete)
    text = signing.render_desired_state(params["node_id"], params["generation"], host, devices, is_complete)
    given = [
        _read_certificate(local_host, f"certificates[{index}]", certificate)
        for index, certificate in enumerate(params["certificates"])
    ]
    signed = signing.sign(
        text,
        _read_key(local_host, params["private_key"]),
        signing.split_certificates(given),
        params["trust_bundle"],
        local_host.time(),
    )
    result = {"changed": False, "envelope": render_envelope(signed.envelope), "root_sha256": signed.root_sha256}
    return with_warnings(result, warnings)


def _check_units(host: Mapping[str, Any] | None) -> None:
    """Raise Refused, naming the first invalid unit."""
    if host is not None:
        for name, settings in wire.from_mapping(host).items():
            if isinstance(settings, Refused):
                raise settings
            registry.unit(name).check(dict(settings))


def _check_devices(devices: Sequence[Mapping[str, Any]], is_complete: bool) -> list[str]:
    """Return a warning for each assignment that will fail alone. Raise Refused if hosts would refuse them all."""
    if not is_complete:
        assignment.check({"assignments": list(devices)}, assignment.SPEC_FIELDS)
        return []
    _valid, rejected = split_assignments(devices)
    return [f"The host will fail the assignment {excerpt(it['allocation_id'])}: {it['problem']}" for it in rejected]


def is_key_file(given: str) -> bool:
    """Return whether the option names an existing file, and so cannot be a key in any form."""

    return PEM not in given and os.path.isfile(os.path.expanduser(given))


def _read_pem(local_host: Host, given: str, error_message: str) -> str:
    """Return PEM text that is given directly or as a file name. Raises Refused if the file is unreadable."""
    if PEM in given:
        return given
    try:
        text = local_host.read(os.path.expanduser(given))
    except BcdError:
        text = None
    if text is None:
        raise Refused(error_message)
    return text


def _read_key(local_host: Host, given: str) -> str:
    """Return the private key. The error never quotes the option, which may be a mistyped key."""
    return _read_pem(
        local_host,
        given,
        "private_key is neither a PEM key nor a readable file. Use the key's PEM text or the path of a file that "
        "this account can read.",
    )


def _read_certificate(local_host: Host, option: str, given: str) -> str:
    message = (
        f"{option}: File {excerpt(given)} is missing or unreadable. Use PEM text or the path of a file that this "
        "account can read."
    )
    return _read_pem(local_host, given, message)
