# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse X.509 certificates and validate their chains by the relevant rules of RFC 5280. Doubtful cases are refused.

The versions of `cryptography` that distributions ship cannot validate chains. The reference is `openssl verify
-x509_strict`; `_is_exempt_from_profile` describes the one exception.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
import warnings
from collections.abc import Sequence
from datetime import datetime, timedelta, timezone
from typing import Any, NamedTuple

from ..errors import Refused
from .der import Details, read_details
from .name_constraints import find_violation
from .signature import CRYPTOGRAPHY_MISSING, MAX_RSA_BITS, MIN_RSA_BITS, SUPPORTED_KEYS, is_supported_key

PEM = re.compile(r"-----BEGIN CERTIFICATE-----\n([A-Za-z0-9+/=\n]+)\n-----END CERTIFICATE-----\n?")
# The accepted signature algorithms (RFC 8017, 5758, 8410), by OID: the scheme and the hash.
SIGNATURE_ALGORITHMS = {
    "1.2.840.113549.1.1.11": ("rsa", "SHA256"),
    "1.2.840.113549.1.1.12": ("rsa", "SHA384"),
    "1.2.840.113549.1.1.13": ("rsa", "SHA512"),
    "1.2.840.113549.1.1.10": ("pss", ""),  # the hash is among the parameters
    "1.2.840.10045.4.3.2": ("ec", "SHA256"),
    "1.2.840.10045.4.3.3": ("ec", "SHA384"),
    "1.2.840.10045.4.3.4": ("ec", "SHA512"),
    "1.3.101.112": ("ed25519", ""),
}
CA_CURVES = ("secp256r1", "secp384r1", "secp521r1")  # accepted for CAs

# Extensions (RFC 5280, section 4.2.1).
SUBJECT_KEY_ID = "2.5.29.14"
KEY_USAGE = "2.5.29.15"
ALTERNATIVE_NAMES = "2.5.29.17"
BASIC_CONSTRAINTS = "2.5.29.19"
NAME_CONSTRAINTS = "2.5.29.30"
POLICIES = "2.5.29.32"
AUTHORITY_KEY_ID = "2.5.29.35"
EXTENDED_KEY_USAGE = "2.5.29.37"

# Key purposes.
CODE_SIGNING = "1.3.6.1.5.5.7.3.3"
ANY_PURPOSE = "2.5.29.37.0"

# No particular policy is required, so every policy is acceptable.
MAY_BE_CRITICAL = {BASIC_CONSTRAINTS, KEY_USAGE, ALTERNATIVE_NAMES, NAME_CONSTRAINTS, POLICIES, EXTENDED_KEY_USAGE}
# IP address blocks, AS numbers and proxy certificates: OpenSSL enforces them even when they are not critical.
ENFORCED_BY_OPENSSL = {"1.3.6.1.5.5.7.1.7", "1.3.6.1.5.5.7.1.8", "1.3.6.1.5.5.7.1.14"}


class Certificate(NamedTuple):
    """The fields of a certificate that validation needs. `load` reads them all, so that no later use can fail."""

    label: str  # for messages: its position in the input, and its subject
    digest: str  # the SHA-256 of its DER, in hex
    key: Any
    subject: Any
    issuer: Any
    not_before: int  # Unix time
    not_after: int
    algorithm: str  # the OID of the signature algorithm
    signature: bytes
    signed_bytes: bytes  # the part of the DER that the signature covers
    serial: int
    extensions: dict[str, Any]  # by OID
    critical: frozenset[str]  # the OIDs of the critical extensions
    details: Details


def load(pem: str, label: str) -> Certificate:
    """Parse a PEM text that holds exactly one certificate, or raise Refused. `label` names it in messages."""
    match = PEM.fullmatch(pem)
    try:
        der = base64.b64decode(match.group(1).replace("\n", ""), validate=True) if match else b""
    except (binascii.Error, ValueError):
        der = b""
    if not der:
        raise Refused(f"{label} must be exactly one PEM certificate. Pass it exactly as it was issued.")
    try:
        from cryptography import x509
    except ImportError:
        raise Refused(CRYPTOGRAPHY_MISSING) from None
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # about an invalid serial number or country name
            return _read(x509.load_der_x509_certificate(der), der, label)
    except Exception:  # noqa: BLE001  # the exception for a damaged certificate depends on the library's version
        raise Refused(
            f"{label} is a damaged or unsupported X.509 certificate. Pass it exactly as it was issued."
        ) from None


def _read(parsed: Any, der: bytes, label: str) -> Certificate:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicNumbers
    from cryptography.hazmat.primitives.serialization import Encoding

    if parsed.public_bytes(Encoding.DER) != der:  # trailing data
        raise ValueError(label)
    details = read_details(der)
    pss_key = details.pss_key  # old versions of cryptography cannot load one
    return Certificate(
        label=f"{label} ({parsed.subject.rfc4514_string()[:80]!r})",
        digest=hashlib.sha256(der).hexdigest(),
        key=RSAPublicNumbers(pss_key.exponent, pss_key.modulus).public_key() if pss_key else parsed.public_key(),
        subject=parsed.subject,
        issuer=parsed.issuer,
        not_before=_date(parsed, "not_valid_before"),
        not_after=_date(parsed, "not_valid_after"),
        algorithm=parsed.signature_algorithm_oid.dotted_string,
        signature=parsed.signature,
        signed_bytes=parsed.tbs_certificate_bytes,
        serial=parsed.serial_number,
        extensions={each.oid.dotted_string: each.value for each in parsed.extensions},
        critical=frozenset(each.oid.dotted_string for each in parsed.extensions if each.critical),
        details=details,
    )


def _date(certificate: Any, name: str) -> int:
    """Return a validity date as Unix time. cryptography 42 adds the `_utc` attributes and deprecates the others."""
    date = getattr(certificate, f"{name}_utc", None) or getattr(certificate, name)
    return int(date.replace(tzinfo=timezone.utc).timestamp())


def pin_of(certificate: Certificate) -> str:
    """Return the pin of its public key: "sha256/" and the Base64 of the SubjectPublicKeyInfo's SHA-256."""
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    key = certificate.key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return "sha256/" + base64.b64encode(hashlib.sha256(key).digest()).decode()


def check_signing_key(certificate: Certificate) -> None:
    """Raise Refused unless the certificate's key is of a type that may sign specs."""
    if not is_supported_key(certificate.key):
        raise Refused(f"{certificate.label} has an unsupported signing key. Use {SUPPORTED_KEYS}.")


def validate_chain(chain: Sequence[Certificate], roots: frozenset[str], now: int | None) -> None:
    """Raise Refused unless each certificate is issued by the next, and only the last is among `roots`.

    All must be valid at the Unix time `now`, unless it is None. The root is trusted because its digest is pinned, so
    its own signature is not verified.
    """
    if chain[-1].digest not in roots:
        raise Refused(
            f"{chain[-1].label} is not a root CA that this host trusts (SHA-256 {chain[-1].digest}). Include the "
            "signer's chain up to a trusted root CA, or pin this one as root."
        )
    if len({certificate.digest for certificate in chain}) != len(chain):
        raise Refused(
            "signed_spec.certificates has a duplicate certificate. List the signer's chain once, with the signer first."
        )
    for certificate in chain[:-1]:
        if certificate.digest in roots:
            raise Refused(
                f"{certificate.label} is a root CA, but other certificates follow it. End signed_spec.certificates "
                "there."
            )
    if len(chain) == 1:
        raise Refused(
            f"{chain[0].label} is a root CA, which may not sign specs. Sign with a certificate that it issued."
        )
    is_strict = not all(map(_is_exempt_from_profile, chain))
    for depth, certificate in enumerate(chain):
        _check_extensions(certificate, is_strict)
        if now is not None:
            _check_dates(certificate, now)
        if depth:
            _check_issuer(certificate, depth - 1)
            _check_signature(chain[depth - 1], certificate)
            _check_name_constraints(chain[:depth], certificate)
    if is_strict:
        for certificate, issuer in zip(chain, chain[1:]):
            _check_authority_key_id(certificate, issuer)
        for certificate in chain:
            _check_profile(certificate, is_root=certificate is chain[-1])


def check_signer(leaf: Certificate, role: str) -> None:
    """Raise Refused unless the certificate may sign, is not a CA, and has exactly the role among its URIs."""
    from cryptography import x509

    basic = leaf.extensions.get(BASIC_CONSTRAINTS)
    if basic is not None and basic.ca:
        raise Refused(
            f"{leaf.label} is a CA certificate, which may not sign specs. Sign with a certificate that it issued."
        )
    usage = leaf.extensions.get(KEY_USAGE)
    if usage is not None and not usage.digital_signature:
        raise Refused(f"{leaf.label} lacks the digitalSignature key usage. Sign with a certificate that has it.")
    names = leaf.extensions.get(ALTERNATIVE_NAMES)
    uris = [] if names is None else names.get_values_for_type(x509.UniformResourceIdentifier)
    if role not in uris:
        has = ", ".join(repr(uri[:80]) for uri in uris[:4]) or "none"
        raise Refused(
            f"{leaf.label} does not have the role {role} (its URIs: {has}). Sign with a certificate that has it."
        )


def _check_extensions(certificate: Certificate, is_strict: bool) -> None:
    """Raise Refused for an extension that must not be ignored and is not supported or not satisfied."""
    unsupported = certificate.critical - MAY_BE_CRITICAL
    if is_strict:
        unsupported |= ENFORCED_BY_OPENSSL & certificate.extensions.keys()
    if unsupported:
        raise Refused(f"{certificate.label} has the unsupported extension {min(unsupported)}: reissue it without that.")
    if EXTENDED_KEY_USAGE in certificate.critical:
        purposes = {purpose.dotted_string for purpose in certificate.extensions[EXTENDED_KEY_USAGE]}
        if not purposes & {CODE_SIGNING, ANY_PURPOSE}:
            raise Refused(
                f"{certificate.label} has a critical extended key usage that does not allow signing specs: reissue it "
                "with codeSigning."
            )


def _check_name_constraints(issued: Sequence[Certificate], ca: Certificate) -> None:
    """Raise Refused unless the CA allows every name in the certificates below it. The signer's comes first."""
    constraints = ca.extensions.get(NAME_CONSTRAINTS)
    if constraints is None:
        return
    if ca.details.has_subtree_limits:
        raise Refused(f"{ca.label} has a name constraint with a minimum or maximum: reissue it without them.")
    for certificate in issued:
        is_signer = certificate is issued[0]
        if is_signer or certificate.subject != certificate.issuer:  # a CA that renews its own key is exempt
            names = list(certificate.extensions.get(ALTERNATIVE_NAMES, ()))
            violation = find_violation(constraints, certificate.subject, names, is_signer)
            if violation:
                raise Refused(
                    f"{certificate.label} violates the name constraints of {ca.label}: {violation}. Reissue it without "
                    "that name, or from another CA."
                )


def _check_authority_key_id(certificate: Certificate, issuer: Certificate) -> None:
    wanted = certificate.extensions.get(AUTHORITY_KEY_ID)
    key_id = issuer.extensions.get(SUBJECT_KEY_ID)
    if wanted is None:
        return
    names = [name.value for name in wanted.authority_cert_issuer or () if type(name).__name__ == "DirectoryName"]
    if (
        (key_id is not None and wanted.key_identifier not in (None, key_id.digest))
        or wanted.authority_cert_serial_number not in (None, issuer.serial)
        or names[:1] not in ([], [issuer.issuer])
    ):
        raise Refused(
            f"The authority key identifier of {certificate.label} does not match {issuer.label}: use the CA "
            "certificate that issued it, or reissue it."
        )


def _is_exempt_from_profile(certificate: Certificate) -> bool:
    """Return whether the certificate uses only features that the first release supported.

    That release did not apply OpenSSL's strict checks, and hosts must keep accepting the chains that it accepted.
    """
    pss = certificate.details.pss
    is_plain_pss = pss is None or (pss.mask_hash == pss.hash and f"SHA{pss.salt_length * 8}" == pss.hash)
    is_constrained = NAME_CONSTRAINTS in certificate.extensions
    return is_plain_pss and not is_constrained and certificate.critical.isdisjoint({POLICIES, EXTENDED_KEY_USAGE})


def _check_profile(certificate: Certificate, is_root: bool) -> None:
    """Raise Refused unless the certificate meets the rules of RFC 5280 that OpenSSL's -x509_strict adds."""
    extensions = certificate.extensions
    critical = certificate.critical
    basic, usage, names = (extensions.get(oid) for oid in (BASIC_CONSTRAINTS, KEY_USAGE, ALTERNATIVE_NAMES))
    is_ca = basic is not None and basic.ca
    may_omit_subject = not is_ca and ALTERNATIVE_NAMES in critical and not (usage and usage.crl_sign)
    issuer_key_id = getattr(extensions.get(AUTHORITY_KEY_ID), "key_identifier", None)
    requirements = {
        "an authority key identifier": is_root or issuer_key_id,
        "a subject key identifier": not is_ca or SUBJECT_KEY_ID in extensions,
        "critical basic constraints": not is_ca or BASIC_CONSTRAINTS in critical,
        "a key usage": not is_ca or usage is not None,
        "a key usage without keyCertSign": is_ca or usage is None or not usage.key_cert_sign,
        "a subject": certificate.subject.rdns or may_omit_subject,
        "an issuer": certificate.issuer.rdns,
        "at least one name in its subject alternative names": names is None or len(names),
    }
    for requirement, is_met in requirements.items():
        if not is_met:
            raise Refused(f"{certificate.label} does not conform to RFC 5280: reissue it with {requirement}.")


def _check_dates(certificate: Certificate, now: int) -> None:
    if certificate.not_before <= now <= certificate.not_after:
        return
    is_early = now < certificate.not_before
    validity = (
        f"is not valid before {_format_time(certificate.not_before)}"
        if is_early
        else f"expired at {_format_time(certificate.not_after)}"
    )
    raise Refused(
        f"{certificate.label} {validity}, and this host's time is {_format_time(now)}. Sign with a currently valid "
        "certificate, or correct the clock."
    )


def _format_time(timestamp: int) -> str:

    try:
        date = datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(seconds=timestamp)
    except OverflowError:
        return f"{timestamp} seconds since 1970"
    return date.strftime("%Y-%m-%dT%H:%M:%SZ")


def _check_issuer(certificate: Certificate, intermediates: int) -> None:
    """Raise Refused unless this is a CA that allows that many intermediate CAs below it."""
    basic = certificate.extensions.get(BASIC_CONSTRAINTS)
    usage = certificate.extensions.get(KEY_USAGE)
    if basic is None or not basic.ca or (usage is not None and not usage.key_cert_sign):
        raise Refused(
            f"{certificate.label} is not a CA certificate and may not issue others. Sign with a certificate that a CA "
            "issued."
        )
    if basic.path_length is not None and basic.path_length < intermediates:
        raise Refused(
            f"{certificate.label} allows {basic.path_length} intermediate CAs, but the chain has {intermediates}. "
            "Issue the signer's certificate from a CA closer to it."
        )


def _check_signature(certificate: Certificate, issuer: Certificate) -> None:
    pss = certificate.details.pss
    pss_key = issuer.details.pss_key
    if certificate.algorithm not in SIGNATURE_ALGORITHMS or (pss and not (pss.hash and pss.mask_hash)):
        raise Refused(
            f"{certificate.label} uses the weak or unknown signature algorithm {certificate.algorithm}. Reissue it "
            "with SHA-256."
        )
    if not is_supported_key(issuer.key, CA_CURVES):
        raise Refused(
            f"{issuer.label} has a weak or unsupported key: use a CA with Ed25519, P-256, P-384, P-521, or RSA with "
            f"{MIN_RSA_BITS} to {MAX_RSA_BITS} bits and an exponent of at least 65537."
        )
    if pss_key and not pss_key.allows(pss):
        raise Refused(
            f"{certificate.label} is signed in a way that the RSA-PSS key of {issuer.label} forbids: reissue it."
        )
    if certificate.issuer != issuer.subject or not _is_signed_by(certificate, issuer.key):
        raise Refused(
            f"{certificate.label} was not issued by the next certificate, {issuer.label}. List the signer's "
            "certificate first, and follow each certificate with its issuer."
        )


def _is_signed_by(certificate: Certificate, key: Any) -> bool:
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa

    kind, name = SIGNATURE_ALGORITHMS[certificate.algorithm]
    pss = certificate.details.pss
    scheme: tuple[Any, ...]
    if pss and isinstance(key, rsa.RSAPublicKey) and pss.salt_length < len(certificate.signature):
        mask = padding.MGF1(getattr(hashes, pss.mask_hash)())
        scheme = (padding.PSS(mask, pss.salt_length), getattr(hashes, pss.hash)())
    elif kind == "rsa" and isinstance(key, rsa.RSAPublicKey):
        scheme = (padding.PKCS1v15(), getattr(hashes, name)())
    elif kind == "ec" and isinstance(key, ec.EllipticCurvePublicKey):
        scheme = (ec.ECDSA(getattr(hashes, name)()),)
    elif kind == "ed25519" and isinstance(key, ed25519.Ed25519PublicKey):
        scheme = ()
    else:
        return False
    try:
        key.verify(certificate.signature, certificate.signed_bytes, *scheme)
    except (InvalidSignature, ValueError):
        return False
    return True
