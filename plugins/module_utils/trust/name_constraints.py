# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the names of a certificate against a CA's name constraints (RFC 5280, section 4.2.1.10).

The arguments are objects of `cryptography`. A name that cannot be compared with certainty counts as a violation.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any

COMMON_NAME = "2.5.4.3"
EMAIL_ADDRESS = "1.2.840.113549.1.9.1"
HOST = r"[\w-]+(?:\.[\w-]+)*"
# Each captures the part of a name that is compared. OpenSSL 3.0 misreads a URI with a colon in its path.
SYNTAX = {
    "DNSName": rf"((?:\*\.)?{HOST})",
    "RFC822Name": rf"([!-?A-~]+@{HOST})",
    "UniformResourceIdentifier": rf"[A-Za-z][\w+.-]*://({HOST})(?::\d+)?(?:/[!-9;-?A-~]*)?",
}


def find_violation(constraints: Any, subject: Any, alternative_names: Sequence[Any], is_signer: bool) -> str:
    """Return a description of the first name that the constraints do not allow, or "" if they allow all."""
    for kind, name in _names(subject, alternative_names, is_signer):
        permitted, excluded = (
            [subtree.value for subtree in subtrees or () if type(subtree).__name__ == kind]
            for subtrees in (constraints.permitted_subtrees, constraints.excluded_subtrees)
        )
        if kind in IS_WITHIN and not permitted and not excluded:
            continue
        shown = repr((name.rfc4514_string() if kind == "DirectoryName" else str(name))[:80])
        comparable = _comparable(kind, name)
        if comparable is None:
            return f"{shown} ({kind}) cannot be checked"
        if permitted and not any(IS_WITHIN[kind](comparable, base) for base in permitted):
            return f"{shown} is not permitted"
        if any(IS_WITHIN[kind](comparable, base) for base in excluded):
            return f"{shown} is excluded"
    return ""


def _names(subject: Any, alternative_names: Sequence[Any], is_signer: bool) -> Iterator[tuple[str, Any]]:
    """Yield the type and value of each name to which constraints apply."""
    alternatives = [(type(name).__name__, name.value) for name in alternative_names]
    yield from alternatives
    if subject.rdns:
        yield "DirectoryName", subject
    # As in OpenSSL, a signer's common name with a dot counts as a host name unless there is a DNS name.
    common_name_counts = is_signer and all(kind != "DNSName" for kind, _name in alternatives)
    for attribute in subject:
        oid = attribute.oid.dotted_string
        value = attribute.value
        if oid == EMAIL_ADDRESS:
            yield "RFC822Name", value
        elif oid == COMMON_NAME and common_name_counts and re.fullmatch(r"[\w-]+(\.[\w-]+)+|.*\0.*", value, re.DOTALL):
            yield "DNSName", value


def _comparable(kind: str, name: Any) -> Any:
    """Return the part of a name that is compared, or None if the name is malformed or of an unsupported type."""
    if kind in SYNTAX:
        match = re.fullmatch(SYNTAX[kind], name, re.ASCII)
        return match and match[1]
    is_address = isinstance(name, (ipaddress.IPv4Address, ipaddress.IPv6Address))
    return name if kind == "DirectoryName" or is_address else None


def _host_within(host: str, base: str) -> bool:
    """A base with a leading dot covers its subdomains; any other base covers one host."""
    return host.lower().endswith(base.lower()) if base.startswith(".") else host.lower() == base.lower()


def _dns_within(name: str, base: str) -> bool:
    return not base or _host_within(name, base) or _host_within(name, f".{base}")


def _email_within(address: str, base: str) -> bool:
    mailbox, _at, host = address.rpartition("@")
    base_mailbox, at, base_host = base.rpartition("@")
    if not at:
        return _host_within(host, base)
    return base_mailbox in ("", mailbox) and host.lower() == base_host.lower()


def _directory_within(name: Any, base: Any) -> bool:
    return _canonical(name)[: len(base.rdns)] == _canonical(base)


def _canonical(name: Any) -> list[set[tuple[Any, bytes]]]:
    """Return a distinguished name with ASCII case and runs of white space folded."""

    def fold(value: str | bytes) -> bytes:
        return b" ".join(value.encode().lower().split()) if isinstance(value, str) else value

    return [{(attribute.oid, fold(attribute.value)) for attribute in part} for part in name.rdns]


IS_WITHIN: dict[str, Callable[[Any, Any], bool]] = {
    "DNSName": _dns_within,
    "RFC822Name": _email_within,
    "UniformResourceIdentifier": _host_within,
    "IPAddress": lambda address, network: address in network,
    "DirectoryName": _directory_within,
}
