# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The staged bootstrap token: a root-only file from which the helper and the agent take a join's token.

Helper requests carry no secrets, and the agent has no controller. The token stands for whichever reference k8s-join
names, and is deleted once the machine has joined or left.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ..engine import wire
from ..engine.host import Host
from ..engine.results import UnitResult
from ..engine.secret import DEFAULT_SECRET_REFERENCE
from ..engine.state_files import StateFiles
from ..engine.state_format import JOIN_TOKEN
from ..engine.unit_names import K8S_JOIN
from ..errors import BcdError, Refused
from ..system.kubernetes.probe import read_completed_join
from ..trust.envelope import parse_desired_state, parse_envelope
from ..units.k8s_join.settings import TOKEN
from ..units.normalize import normalize_units
from .options import SectionOptions

FILE = JOIN_TOKEN


def check_token(text: str) -> None:
    """Raise Refused, without showing the text, unless it has the form of a bootstrap token."""

    if not TOKEN.fullmatch(text):
        raise Refused(
            "file.write: Invalid k8s-token content. A bootstrap token is 6 lower-case letters or digits, a dot, and "
            "16 more. Check the token's source."
        )


def staged_secrets(host: Host, join: Any) -> dict[str, str]:
    """Return {reference: token} for these k8s-join settings, or {} if there is no join or no staged token.

    The reference may come from untrusted input, since the token is used only where trusted settings name it.
    """
    reference = join.get("joinTokenRef") or DEFAULT_SECRET_REFERENCE if isinstance(join, dict) else ""
    if not isinstance(reference, str) or not reference:
        return {}
    token = (host.read(FILE) or "").strip()
    return {reference: token} if token else {}


def with_token(host: Host, options: SectionOptions) -> SectionOptions:
    """Return host_section's options with the staged token as the secret of their join."""
    return options._replace(secrets=staged_secrets(host, join_settings(options)))


def join_settings(options: SectionOptions) -> Any:
    """Return the k8s-join settings from `units`, `wire_units` or a signed spec, or None. The pass validates them."""

    try:
        if options.units is not None:
            return normalize_units(options.units).get(K8S_JOIN)
        if options.wire_units is not None:
            return wire.from_list(options.wire_units).get(K8S_JOIN)
        if options.signed_spec is not None:
            return (parse_desired_state(parse_envelope(options.signed_spec).body).host or {}).get(K8S_JOIN)
    except Refused:
        pass
    return None


def delete_if_unneeded(host: Host, units: Iterable[UnitResult], leaves: bool = False) -> None:
    """Delete the token if the machine has joined, `leaves` its cluster, or the cluster rejected the token.

    Called after every pass that was not refused, so it also cleans up after a killed one. A failure is left to the
    next pass.
    """
    results = list(units)
    if all(unit.get("reason") == "Refused" for unit in results):
        return
    try:
        if host.file(FILE) is not None and (leaves or _token_was_rejected(results) or _has_joined(host)):
            host.remove(FILE)
    except (BcdError, OSError):
        pass


def _token_was_rejected(results: Iterable[UnitResult]) -> bool:
    """Return whether the join failed because of its token."""

    return any(unit.get("token_rejected") for unit in results if unit.get("unit") == K8S_JOIN)


def _has_joined(host: Host) -> bool:

    return read_completed_join(host, StateFiles(host).history(K8S_JOIN)) is not None
