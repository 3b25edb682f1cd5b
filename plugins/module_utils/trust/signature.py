# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Create and verify signatures: Ed25519, ECDSA on P-256 with SHA-256, or RSA-PSS with SHA-256 and a 32-byte salt.

The signed bytes are the purpose, a newline and the body, so that a signature for one purpose is invalid for another.
`cryptography` is optional on hosts that use no signatures, so functions import it when called. Version 3.4.8 is
enough.
"""

from __future__ import annotations

import base64
import hashlib
from typing import Any

from ..errors import Refused

CRYPTOGRAPHY_MISSING = (
    "Signatures need the Python package cryptography, which this host's Python lacks. Install python3-cryptography."
)
MIN_RSA_BITS = 2048
MAX_RSA_BITS = 8192  # a larger key would be too slow to verify
MIN_RSA_EXPONENT = 65537  # of RSA (FIPS 186-4, B.3.1)
SUPPORTED_KEYS = f"an Ed25519 key, a P-256 key, or an RSA key of {MIN_RSA_BITS} to {MAX_RSA_BITS} bits"


class Signer:
    """A private key that can sign.

    `key_id` is the pin of its public key: "sha256/" and the Base64 of its SubjectPublicKeyInfo's SHA-256. An invalid
    key raises Refused, with a message that names the file and never quotes its content.
    """

    def __init__(self, path: str, pem: str) -> None:
        self._key = _private_key(path, pem)
        from cryptography.hazmat.primitives import serialization

        public = self._key.public_key().public_bytes(
            serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        self.key_id = "sha256/" + base64.b64encode(hashlib.sha256(public).digest()).decode()

    def sign(self, purpose: str, text: str) -> str:
        """Return the Base64 signature of a canonical text for a purpose."""
        from cryptography.hazmat.primitives import hashes
        from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding

        signed = f"{purpose}\n{text}".encode()
        digest = hashes.SHA256()
        if isinstance(self._key, ed25519.Ed25519PrivateKey):
            signature = self._key.sign(signed)
        elif isinstance(self._key, ec.EllipticCurvePrivateKey):
            signature = self._key.sign(signed, ec.ECDSA(digest))
        else:
            signature = self._key.sign(signed, padding.PSS(padding.MGF1(digest), digest.digest_size), digest)
        return base64.b64encode(signature).decode()


def _private_key(path: str, pem: str) -> Any:
    try:
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives import serialization
    except ImportError:
        raise Refused(CRYPTOGRAPHY_MISSING) from None
    try:
        key = serialization.load_pem_private_key(pem.encode("utf-8", "surrogateescape"), password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm):  # TypeError: encrypted; their text may quote the key
        raise Refused(f"{path} is not an unencrypted PEM private key. Use a PEM key without a password.") from None
    if is_supported_key(key.public_key()):
        return key
    raise Refused(f"{path} is an unsupported signing key. Use {SUPPORTED_KEYS}.")


def is_supported_key(public: Any, curves: tuple[str, ...] = ("secp256r1",)) -> bool:
    """Return whether a public key has an accepted type and strength."""
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

    if isinstance(public, rsa.RSAPublicKey):
        return MIN_RSA_BITS <= public.key_size <= MAX_RSA_BITS and public.public_numbers().e >= MIN_RSA_EXPONENT
    if isinstance(public, ec.EllipticCurvePublicKey):
        return public.curve.name in curves
    return isinstance(public, ed25519.Ed25519PublicKey)


def is_signed(public: Any, signature: bytes, purpose: str, body: bytes) -> bool:
    """Return whether the signature is valid for this purpose and body. The key must pass `is_supported_key`."""
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding

    signed = purpose.encode() + b"\n" + body
    digest = hashes.SHA256()
    try:
        if isinstance(public, ed25519.Ed25519PublicKey):
            public.verify(signature, signed)
        elif isinstance(public, ec.EllipticCurvePublicKey):
            public.verify(signature, signed, ec.ECDSA(digest))
        else:
            public.verify(signature, signed, padding.PSS(padding.MGF1(digest), digest.digest_size), digest)
    except (InvalidSignature, ValueError):
        return False
    return True
