# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the fields of a certificate that some supported versions of `cryptography` do not expose.

The input has already been parsed by `cryptography`. Malformed parameters raise ValueError or LookupError.
"""

from __future__ import annotations

from typing import NamedTuple

# Object identifiers, in their DER encoding.
RSA_PSS = bytes.fromhex("2a864886f70d01010a")
MGF1 = bytes.fromhex("2a864886f70d010108")
NAME_CONSTRAINTS = bytes.fromhex("551d1e")
HASHES = {
    bytes.fromhex("608648016503040201"): "SHA256",
    bytes.fromhex("608648016503040202"): "SHA384",
    bytes.fromhex("608648016503040203"): "SHA512",
}

# Context-specific tags of a certificate (RFC 5280, section 4.1).
VERSION = 0xA0
EXTENSIONS = 0xA3

# Context-specific tags of the RSA-PSS parameters (RFC 4055, section 3.1).
HASH = 0xA0
MASK = 0xA1
SALT = 0xA2
TRAILER = 0xA3


class Pss(NamedTuple):
    """RSA-PSS parameters. A hash that is not in HASHES, such as the default SHA-1, is ""."""

    hash: str
    mask_hash: str
    salt_length: int


class PssKey(NamedTuple):
    """An RSA public key that may be used only with PSS, and only within `limits` if it has any."""

    modulus: int
    exponent: int
    limits: Pss | None

    def allows(self, used: Pss | None) -> bool:
        """Return whether a signature with these parameters is valid for this key. None stands for PKCS #1 v1.5."""
        if used is None or self.limits is None:
            return used is not None
        same_hashes = (used.hash, used.mask_hash) == (self.limits.hash, self.limits.mask_hash)
        return same_hashes and used.salt_length >= self.limits.salt_length


class Details(NamedTuple):
    """The parameters of a PSS signature, a PSS-only key, and whether a name constraint has a minimum or maximum."""

    pss: Pss | None
    pss_key: PssKey | None
    has_subtree_limits: bool


def read_details(der: bytes) -> Details:
    """Return the details of a certificate in DER."""
    [certificate] = _values(der)
    signed, algorithm, _signature = _values(certificate)
    fields = _elements(signed)
    _serial, signed_algorithm, _issuer, _validity, _subject, key_info, *_rest = (
        value for tag, value in fields if tag != VERSION
    )
    if signed_algorithm != algorithm:
        raise ValueError("the certificate names two signature algorithms")
    oid, *parameters = _values(algorithm)
    return Details(
        pss=_pss(parameters[0]) if oid == RSA_PSS else None,
        pss_key=_pss_key(key_info),
        has_subtree_limits=any(_has_subtree_limits(value) for tag, value in fields if tag == EXTENSIONS),
    )


def _pss(parameters: bytes) -> Pss:
    given = {tag: _values(value)[0] for tag, value in _elements(parameters)}
    mask_hash = ""
    if MASK in given:
        function, algorithm = _values(given[MASK])
        mask_hash = _hash(algorithm) if function == MGF1 else ""
    salt_length = _integer(given[SALT]) if SALT in given else 20
    if salt_length < 0 or given.get(TRAILER, b"\x01") != b"\x01":
        raise ValueError("invalid PSS parameters")
    return Pss(_hash(given[HASH]) if HASH in given else "", mask_hash, salt_length)


def _pss_key(key_info: bytes) -> PssKey | None:
    algorithm, bits = _values(key_info)
    oid, *parameters = _values(algorithm)
    if oid != RSA_PSS:
        return None
    [numbers] = _values(bits[1:])  # the first byte counts the unused bits
    modulus, exponent = map(_integer, _values(numbers))
    return PssKey(modulus, exponent, _pss(parameters[0]) if parameters else None)


def _has_subtree_limits(extensions: bytes) -> bool:
    for extension in _values(_values(extensions)[0]):
        oid, *_critical, value = _values(extension)
        if oid == NAME_CONSTRAINTS:
            subtrees = [subtree for group in _values(_values(value)[0]) for subtree in _values(group)]
            return any(len(_values(subtree)) > 1 for subtree in subtrees)
    return False


def _hash(algorithm: bytes) -> str:
    return HASHES.get(_values(algorithm)[0], "")


def _integer(value: bytes) -> int:
    return int.from_bytes(value, "big", signed=True)


def _values(data: bytes) -> list[bytes]:
    return [value for _tag, value in _elements(data)]


def _elements(data: bytes) -> list[tuple[int, bytes]]:
    """Split a series of DER elements into their tags and contents."""
    elements = []
    while data:
        length = data[1]
        start = 2
        if length & 0x80:  # the long form: the low bits count the bytes of the length
            start += length & 0x7F
            length = int.from_bytes(data[2:start], "big")
        if start + length > len(data):
            raise ValueError("truncated DER element")
        elements.append((data[0], data[start : start + length]))
        data = data[start + length :]
    return elements
