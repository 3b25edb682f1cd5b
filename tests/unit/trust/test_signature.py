# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Signatures, checked by `cryptography` itself with only the public key."""

from __future__ import annotations

import base64
import builtins
import hashlib
from typing import Any

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.signature import Signer, is_supported_key

PATH = "/etc/bcd/node.key"
BEGIN = "-----BEGIN " + "PRIVATE KEY-----"  # split, so that no tracked file appears to hold a key
TEXT = '{"node_id":"größe"}'
SIGNED = b"attested-report\n" + TEXT.encode()
# RFC 8032, 7.1, TEST 2: its secret key, public key, message (one byte) and signature.
SECRET = bytes.fromhex("4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb")
PUBLIC = bytes.fromhex("3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c")
SPKI = bytes.fromhex("302a300506032b6570032100")  # RFC 8410: the SubjectPublicKeyInfo of Ed25519 begins so


def pem(key: Any, form: PrivateFormat = PrivateFormat.PKCS8, password: bytes = b"") -> str:
    secret = BestAvailableEncryption(password) if password else NoEncryption()
    text: bytes = key.private_bytes(Encoding.PEM, form, secret)
    return text.decode()


def signature(key: Any) -> bytes:
    return base64.b64decode(Signer(PATH, pem(key)).sign("attested-report", TEXT), validate=True)


def test_an_ed25519_signature_verifies() -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    key.public_key().verify(signature(key), SIGNED)


def test_an_ecdsa_p256_sha256_signature_verifies() -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    made = base64.b64decode(Signer(PATH, pem(key, PrivateFormat.TraditionalOpenSSL)).sign("attested-report", TEXT))
    key.public_key().verify(made, SIGNED, ec.ECDSA(hashes.SHA256()))


@pytest.mark.slow
def test_an_rsa_pss_sha256_signature_verifies_with_a_digest_length_salt() -> None:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    pss = padding.PSS(padding.MGF1(hashes.SHA256()), 32)
    key.public_key().verify(signature(key), SIGNED, pss, hashes.SHA256())


def test_a_signature_is_invalid_for_another_purpose() -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    made = base64.b64decode(Signer(PATH, pem(key)).sign("desired-state", TEXT))
    with pytest.raises(InvalidSignature):
        key.public_key().verify(made, SIGNED)


def test_the_key_id_is_derived_from_the_public_key() -> None:
    key = ed25519.Ed25519PrivateKey.from_private_bytes(SECRET)
    assert key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw) == PUBLIC
    digest = hashlib.sha256(SPKI + PUBLIC).digest()
    assert Signer(PATH, pem(key)).key_id == "sha256/" + base64.b64encode(digest).decode()


@pytest.mark.parametrize(
    "text",
    [
        "",
        "no key",
        f"{BEGIN}\nc2VjcmV0\n{BEGIN.replace('BEGIN', 'END')}\n",
        pem(ed25519.Ed25519PrivateKey.from_private_bytes(SECRET), password=b"secret"),
        pem(ec.generate_private_key(ec.SECP384R1())),
        pem(rsa.generate_private_key(public_exponent=65537, key_size=1024)),
        "\udcff",
    ],
    ids=["empty", "no PEM", "no key in it", "a password", "P-384", "a short RSA key", "a byte"],
)
def test_an_unusable_key_is_refused_without_quoting_it(text: str) -> None:
    with pytest.raises(Refused, match=f"^{PATH} is ") as raised:
        Signer(PATH, text)
    assert "c2VjcmV0" not in raised.value.message
    assert raised.value.__cause__ is None


@pytest.mark.parametrize(
    ("bits", "exponent", "fits"),
    [(2047, 65537, False), (2048, 65537, True), (8192, 65537, True), (8193, 65537, False), (2048, 65535, False)],
)
def test_rsa_key_size_is_limited(bits: int, exponent: int, fits: bool) -> None:
    """A public key is only two numbers, so the test needs no private key."""
    public = rsa.RSAPublicNumbers(exponent, 2 ** (bits - 1) + 1).public_key()
    assert public.key_size == bits
    assert is_supported_key(public) == fits


def test_a_missing_library_is_reported_with_its_package(monkeypatch: pytest.MonkeyPatch) -> None:
    key = pem(ed25519.Ed25519PrivateKey.from_private_bytes(SECRET))  # older ones import more when they are used
    there = builtins.__import__

    def missing(name: str, *given: Any, **options: Any) -> Any:
        if name.partition(".")[0] == "cryptography":
            raise ModuleNotFoundError(f"No module named {name!r}")
        return there(name, *given, **options)

    monkeypatch.setattr(builtins, "__import__", missing)
    with pytest.raises(Refused, match="the Python package cryptography") as raised:
        Signer(PATH, key)
    assert "python3-cryptography" in raised.value.message
