# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Certificate chain validation and signature verification."""

from __future__ import annotations

import base64
from collections.abc import Callable
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.acceptance import verify_chain, verify_pinned
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.certificates import load, pin_of, validate_chain
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.der import PssKey
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.envelope import WORKER_ROLE, parse_envelope
from tests import pki
from tests.pki import Certified

NOW = 1_800_000_000  # 2027-01-15T08:00:00Z
DAY = 86_400
PURPOSE = "desired-state"
BODY = b'{"kind":"DesiredState"}'
ROOT = pki.root()
OTHER = pki.root("another root")


def signed(signer: Certified, purpose: str = PURPOSE, **changed: Any) -> Any:
    return parse_envelope({**pki.envelope(BODY, purpose, signer), **changed})


def verify(signer: Certified, root: Certified = ROOT, now: int | None = NOW, **changed: Any) -> None:
    verify_chain(signed(signer, **changed), PURPOSE, frozenset({root.digest}), WORKER_ROLE, now)


def refused(signer: Certified, root: Certified = ROOT, now: int | None = NOW, **changed: Any) -> str:
    with pytest.raises(Refused) as raised:
        verify(signer, root, now, **changed)
    assert raised.value.__cause__ is None
    assert "PRIVATE" not in raised.value.message
    return raised.value.message


# Trusted chains


@pytest.mark.parametrize("kind", ["ed25519", "p256", "rsa2048"])
def test_a_worker_issued_by_a_root_is_trusted(kind: str) -> None:
    plane = pki.ControlPlane(kind)
    verify(plane.worker, plane.root)
    verify(plane.root.authority(key=pki.private_key(kind)).worker(key=pki.private_key(kind)), plane.root)


@pytest.mark.parametrize("issuer", ["ed25519", "p256", "p384", "p521", "rsa2048"])
def test_cas_may_use_larger_curves(issuer: str) -> None:
    root = pki.root(key=pki.private_key(issuer))
    verify(root.worker(), root)


@pytest.mark.parametrize(("kind", "digest"), [("p384", hashes.SHA384()), ("rsa2048", hashes.SHA512())])
def test_certificates_are_signed_with_larger_hashes_too(kind: str, digest: Any) -> None:
    root = pki.root(key=pki.private_key(kind), digest=digest)
    verify(root.worker(digest=digest), root)


@pytest.mark.parametrize("lengths", [(None,), (1, 0), (5, None, 0)])
def test_intermediates_are_allowed_up_to_the_path_length(lengths: tuple[int | None, ...]) -> None:
    signer = ROOT
    for number, length in enumerate(lengths):
        signer = signer.authority(f"intermediate {number}", length)
    verify(signer.worker())


def test_the_role_may_be_one_of_several_names() -> None:
    names = x509.SubjectAlternativeName(
        [
            x509.DNSName("worker.example"),
            x509.UniformResourceIdentifier("bcd://role/other"),
            x509.UniformResourceIdentifier(WORKER_ROLE),
        ]
    )
    verify(ROOT.issues("several", extensions=[(names, True)]))


def test_validity_includes_its_first_and_last_second() -> None:
    worker = ROOT.worker(begin=NOW, end=NOW + 60)
    verify(worker)
    verify(worker, now=NOW + 60)
    assert "expired at 2027-01-15T08:01:00Z" in refused(worker, now=NOW + 61)
    assert "is not valid before 2027-01-15T08:00:00Z" in refused(worker, now=NOW - 1)


def test_a_ca_without_a_key_usage_may_issue() -> None:
    """RFC 5280, 6.1.4 (n): keyCertSign has to be set where there is a key usage."""
    root = pki.root("plain", extensions=[(x509.BasicConstraints(ca=True, path_length=None), True)])
    verify(root.worker(), root)


# Refused chains


def test_a_root_that_is_not_pinned_is_refused() -> None:
    message = refused(pki.ControlPlane().worker)
    assert message.startswith(
        "signed_spec.certificates[1] ('CN=bcd root') is not a root CA that this host trusts (SHA-256 "
    )


def test_a_root_of_the_same_name_with_another_key_is_refused() -> None:
    forged = pki.root().worker()
    message = refused(forged._replace(above=(ROOT.certificate,)))
    assert (
        "certificates[0] ('CN=bcd worker') was not issued by the next certificate, signed_spec.certificates[1] "
        "('CN=bcd root')" in message
    )


def test_a_certificate_that_another_name_issued_is_refused() -> None:
    made = pki.certify("w", pki.private_key().public_key(), ROOT.key, issuer=OTHER.certificate.subject)
    assert "was not issued by" in refused(Certified(pki.private_key(), made, (ROOT.certificate,)))


def test_a_signature_that_does_not_match_the_issuer_key_type_is_refused() -> None:
    p256 = pki.root(key=pki.private_key("p256"))
    worker = ROOT.worker()
    assert "was not issued by" in refused(worker._replace(above=(p256.certificate,)), p256)


def test_the_dates_of_every_certificate_are_checked() -> None:
    ended = pki.root(end=NOW - DAY)
    assert "certificates[1] ('CN=bcd root') expired at 2027-01-14T08:00:00Z, and this host's time is 2027-01-15T" in (
        refused(ended.worker(), ended)
    )
    middle = ROOT.authority(begin=NOW + DAY)
    assert "certificates[1] ('CN=bcd intermediate') is not valid before 2027-01-16T08:00:00Z" in refused(
        middle.worker()
    )
    message = refused(ROOT.worker(end=NOW - 1))
    assert message.endswith(
        "expired at 2027-01-15T07:59:59Z, and this host's time is 2027-01-15T08:00:00Z. Sign with a currently valid "
        "certificate, or correct the clock."
    )


def test_only_dates_are_ignored_without_a_time() -> None:
    verify(ROOT.worker(end=NOW - DAY), now=None)
    assert "is not a root CA that this host trusts" in refused(OTHER.worker(), now=None)
    assert "does not have the role" in refused(ROOT.worker(roles=()), now=None)


@pytest.mark.parametrize(
    "roles",
    [
        (),
        ("bcd://role/worker2",),
        ("bcd://role/worke",),
        ("bcd://role/Worker",),
        ("BCD://role/worker",),
        ("bcd://role/worker/",),
        (" bcd://role/worker",),
        ("bcd://role/worker\0",),
        ("bcd://role/join",),
    ],
    ids=repr,
)
def test_the_role_uri_must_match_exactly(roles: tuple[str, ...]) -> None:
    message = refused(ROOT.worker(roles=roles))
    assert f"does not have the role {WORKER_ROLE} (its URIs: {', '.join(map(repr, roles)) or 'none'})" in message


def test_the_role_in_another_name_type_is_refused() -> None:
    names = x509.SubjectAlternativeName([x509.DNSName(WORKER_ROLE), x509.RFC822Name("worker@example.org")])
    assert "does not have the role" in refused(ROOT.issues(WORKER_ROLE, extensions=[(names, False)]))


def test_a_ca_cannot_sign_specs_even_with_the_role() -> None:
    both = [*pki.authority_extensions(), pki.worker_extensions()[2]]
    assert "is a CA certificate, which may not sign specs" in refused(ROOT.issues("both", extensions=both))


def test_a_pinned_root_alone_signs_no_specs() -> None:
    lone = pki.root("lone", extensions=pki.worker_extensions())
    assert "is a root CA, which may not sign specs" in refused(lone, lone)
    assert "is a root CA, which may not sign specs" in refused(ROOT)


def test_a_worker_issues_no_certificates() -> None:
    assert "certificates[1] ('CN=bcd worker') is not a CA certificate" in refused(
        ROOT.worker().worker("worker's worker")
    )


@pytest.mark.parametrize("basic", [[], [(x509.BasicConstraints(ca=False, path_length=None), True)]])
def test_key_cert_sign_does_not_make_a_certificate_a_ca(basic: list[tuple[Any, bool]]) -> None:
    """RFC 5280, 6.1.4 (k): the basic constraints have to be there, and to say so."""
    middle = ROOT.issues("no authority", extensions=[*basic, (pki.usage(key_cert_sign=True), True)])
    assert "certificates[1] ('CN=no authority') is not a CA certificate" in refused(middle.worker())
    root = pki.root("no root", extensions=[*basic, (pki.usage(key_cert_sign=True), True)])
    assert "certificates[1] ('CN=no root') is not a CA certificate" in refused(root.worker(), root)


def test_a_ca_without_key_cert_sign_is_refused() -> None:
    ca = (x509.BasicConstraints(ca=True, path_length=None), True)
    middle = ROOT.issues("no signer", extensions=[ca, (pki.usage(digital_signature=True), True)])
    assert "certificates[1] ('CN=no signer') is not a CA certificate" in refused(middle.worker())


def test_a_signer_without_digital_signature_is_refused() -> None:
    _basic, _usage, names = pki.worker_extensions()
    worker = ROOT.issues("encrypts", extensions=[names, (pki.usage(key_encipherment=True), True)])
    assert "lacks the digitalSignature key usage" in refused(worker)


def test_a_chain_that_exceeds_the_path_length_is_refused() -> None:
    narrow = ROOT.authority("narrow", 0).authority("below")
    assert "certificates[2] ('CN=narrow') allows 0 intermediate CAs, but the chain has 1" in refused(narrow.worker())


@pytest.mark.parametrize("critical", [True, False])
def test_name_constraints_apply_to_the_role(critical: bool) -> None:
    """tests/real/certificates compares many more chains with OpenSSL."""
    constraints = x509.NameConstraints([x509.UniformResourceIdentifier("example.org")], None)
    middle = ROOT.issues("narrow", extensions=[*pki.authority_extensions(), (constraints, critical)])
    assert "'bcd://role/worker' is not permitted" in refused(middle.worker())


UNKNOWN = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.3.6.1.4.1.99999.1"), b"\x05\x00")
SERVERS = x509.ExtendedKeyUsage([x509.oid.ExtendedKeyUsageOID.SERVER_AUTH])


@pytest.mark.parametrize(("extension", "reason"), [(UNKNOWN, "1.3.6.1.4.1.99999.1"), (SERVERS, "codeSigning")])
def test_a_critical_extension_must_be_supported_and_satisfied(extension: Any, reason: str) -> None:
    assert reason in refused(ROOT.issues("odd", extensions=[*pki.worker_extensions(), (extension, True)]))
    verify(ROOT.issues("even", extensions=[*pki.worker_extensions(), (extension, False)]))


def test_a_repeated_certificate_is_refused() -> None:
    worker = ROOT.worker()
    again = worker._replace(above=(worker.certificate, ROOT.certificate))
    assert "has a duplicate certificate" in refused(again)


def test_an_issuer_loop_is_refused() -> None:
    left = ROOT.authority("left")
    right = left.authority("right")
    back = pki.certify(
        "left", left.key.public_key(), right.key, issuer=right.certificate.subject,
        extensions=pki.authority_extensions(),
    )  # fmt: skip
    worker = right.worker()
    assert "is not a root CA that this host trusts" in refused(worker._replace(above=(right.certificate, back)))


def test_certificates_after_the_root_are_refused() -> None:
    worker = ROOT.worker()
    behind = worker._replace(above=(ROOT.certificate, OTHER.certificate))
    assert "is not a root CA that this host trusts" in refused(behind)
    with pytest.raises(Refused, match=r"certificates\[1\].* is a root CA, but other certificates follow it"):
        verify_chain(signed(behind), PURPOSE, frozenset({ROOT.digest, OTHER.digest}), WORKER_ROLE, NOW)


def test_a_chain_in_another_order_is_refused() -> None:
    middle = ROOT.authority()
    worker = middle.worker()
    turned = worker._replace(certificate=middle.certificate, above=(worker.certificate, ROOT.certificate))
    assert "certificates[1] ('CN=bcd worker') is not a CA certificate" in refused(turned)


@pytest.mark.parametrize("kind", ["p384", "p521", "rsa1024"])
def test_unsupported_signing_keys_are_refused(kind: str) -> None:
    worker = ROOT.worker(key=pki.private_key(kind) if kind != "rsa1024" else pki.private_key("rsa1024"))
    envelope_of = {**pki.envelope(BODY, PURPOSE, ROOT.worker()), "certificates": worker.chain}
    with pytest.raises(Refused, match=r"has an unsupported signing key\. Use an Ed25519 key, a P-256 key"):
        verify_chain(parse_envelope(envelope_of), PURPOSE, frozenset({ROOT.digest}), WORKER_ROLE, NOW)


def test_a_short_rsa_key_issues_nothing() -> None:
    root = pki.root(key=pki.private_key("rsa1024"))
    assert "has a weak or unsupported key" in refused(root.worker(), root)


def test_an_exponent_that_makes_forging_cheap_is_refused() -> None:
    from cryptography.hazmat.primitives.asymmetric import rsa

    key = rsa.generate_private_key(public_exponent=3, key_size=2048)
    assert "has an unsupported signing key" in refused(ROOT.worker(key=key))


def test_a_certificate_signed_with_sha1_is_refused() -> None:
    root = pki.root(key=pki.private_key("rsa2048"))
    worker = root.worker()
    weak = pki.with_sha1(worker.certificate, root.key)
    message = refused(worker._replace(certificate=weak), root)
    assert "uses the weak or unknown signature algorithm 1.2.840.113549.1.1.5" in message


# The signature


def test_a_signature_for_another_purpose_is_refused() -> None:
    worker = ROOT.worker()
    for purpose in ("trust-bundle", "join-response", "attested-report", ""):
        other = pki.envelope(BODY, purpose, worker)
        with pytest.raises(Refused, match="did not sign this body as a desired-state"):
            verify_chain(parse_envelope(other), PURPOSE, frozenset({ROOT.digest}), WORKER_ROLE, NOW)


@pytest.mark.parametrize("kind", ["ed25519", "p256", "rsa2048"])
def test_a_changed_body_or_signature_is_refused(kind: str) -> None:
    worker = ROOT.worker(key=pki.private_key(kind))
    start = "The signature of signed_spec is invalid: signed_spec.certificates[0] ('CN=bcd worker') did not sign "
    assert refused(worker, body=base64.b64encode(BODY + b" ").decode()).startswith(start)
    for signature in (b"\0", b"\0" * 64, b"\xff" * 256, b"0" * 1024):
        assert refused(worker, signature=base64.b64encode(signature).decode()).startswith(start)


def test_the_signature_of_another_worker_is_refused() -> None:
    assert "did not sign this body" in refused(ROOT.worker(), certificates=ROOT.worker("another").chain)


# The pinned key


def bundle(signer: Certified, pin: str, purpose: str = "trust-bundle") -> None:
    verify_pinned(
        parse_envelope(pki.envelope(BODY, purpose, signer), "it"), "trust-bundle", pin, "trust bundle"
    )  # fmt: skip


@pytest.mark.parametrize("kind", ["ed25519", "p256", "rsa2048"])
def test_the_pinned_key_signs_whatever_its_certificate_says(kind: str) -> None:
    for join in (
        pki.root("join", key=pki.private_key(kind)),
        pki.root("ended", key=pki.private_key(kind), end=NOW - DAY),
        OTHER.issues("issued", key=pki.private_key(kind)),
    ):
        bundle(join, join.pin)


def test_a_key_other_than_the_pinned_one_is_refused() -> None:
    join, other = pki.root("join"), pki.root("join")
    with pytest.raises(Refused) as raised:
        bundle(other, join.pin)
    assert raised.value.message == (
        f"The trust bundle is signed with the key {other.pin}, but root's config.toml pins {join.pin}. Use one that "
        "the pinned key signed, or pin this key as root."
    )


def test_the_pinned_certificate_with_another_signature_is_refused() -> None:
    join, other = pki.root("join"), pki.root("join")
    with pytest.raises(Refused, match="the pinned key did not sign this body as a trust-bundle"):
        bundle(other._replace(certificate=join.certificate), join.pin)


def test_a_pinned_signature_for_another_purpose_is_refused() -> None:
    join = pki.root("join")
    for purpose in ("join-response", "desired-state"):
        with pytest.raises(Refused, match="the pinned key did not sign this body as a trust-bundle"):
            bundle(join, join.pin, purpose)


def test_a_pinned_key_of_an_unsupported_type_is_refused() -> None:
    join = pki.root("join", key=pki.private_key("p384"))
    with pytest.raises(Refused, match="has an unsupported signing key"):
        bundle(join, join.pin)


# Parsing


def test_the_pin_is_that_of_the_public_key_whatever_the_certificate() -> None:
    key = pki.private_key()
    first, second = pki.root("one", key=key), pki.root("two", key=key)
    found = [load(each.chain[0], "it") for each in (first, second)]
    assert [pin_of(each) for each in found] == [first.pin, first.pin]
    assert [each.digest for each in found] == [first.digest, second.digest]


GOOD = ROOT.chain[0]


@pytest.mark.parametrize(
    "change",
    [
        lambda text: "",
        lambda text: "certificate",
        lambda text: text + text,
        lambda text: "x" + text,
        lambda text: text + "x",
        lambda text: text.replace("CERTIFICATE", "X509 CRL"),
        lambda text: text.replace("\n", "\r\n"),
        lambda text: text.replace("-----BEGIN CERTIFICATE-----\n", "-----BEGIN CERTIFICATE-----\nA"),
        lambda text: text[:200] + "=" + text[200:],
        lambda text: "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n",
        lambda text: "-----BEGIN CERTIFICATE-----\né\n-----END CERTIFICATE-----\n",
        lambda text: "-----BEGIN CERTIFICATE-----\n\udc80\n-----END CERTIFICATE-----\n",
        lambda text: behind(text, b"\0"),
        lambda text: behind(text, b"", cut=1),
    ],
)
def test_an_invalid_certificate_is_refused(change: Callable[[str], str]) -> None:
    with pytest.raises(
        Refused, match=r"^it (must be exactly one PEM|is a damaged or unsupported X\.509) certificate"
    ) as raised:
        load(change(GOOD), "it")
    assert raised.value.__cause__ is None


def behind(text: str, more: bytes, cut: int = 0) -> str:
    """The certificate with trailing data after its DER, or with its end missing."""
    der = base64.b64decode("".join(text.splitlines()[1:-1]))
    body = base64.encodebytes(der[: len(der) - cut] + more).decode()
    return f"-----BEGIN CERTIFICATE-----\n{body}-----END CERTIFICATE-----\n"


def test_a_long_name_is_cut_in_messages() -> None:
    name = "n" * 64
    found = load(pki.root(name).chain[0], "it")
    assert found.label == f"it ('CN={name}')"


@pytest.mark.parametrize(("issuer", "reason"), [("another", "does not match"), (None, "RFC 5280")])
def test_a_chain_with_critical_policies_must_identify_its_issuer(issuer: str | None, reason: str) -> None:
    role = x509.SubjectAlternativeName([x509.UniformResourceIdentifier(WORKER_ROLE)])
    policies = x509.CertificatePolicies([x509.PolicyInformation(x509.ObjectIdentifier("2.5.29.32.0"), None)])
    extensions: list[Any] = [(role, False), (policies, True)]
    if issuer:
        name = x509.DirectoryName(x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, issuer)]))
        extensions.append((x509.AuthorityKeyIdentifier(b"key", [name], 7), False))
    assert reason in refused(ROOT.issues("worker", extensions=extensions))


def test_a_name_constraint_with_a_maximum_is_refused() -> None:
    role_up_to_depth_1 = bytes.fromhex("300da00b30098604726f6c65810101")
    constraints = x509.UnrecognizedExtension(x509.NameConstraints.oid, role_up_to_depth_1)
    middle = ROOT.issues("narrow", extensions=[*pki.authority_extensions(), (constraints, True)])
    assert "minimum or maximum" in refused(middle.worker())


def test_a_key_for_rsa_pss_only_may_not_sign_with_pkcs1() -> None:
    """cryptography cannot issue such a key, so the parsed CA gets it. tests/real/certificates has OpenSSL's."""
    root = pki.root(key=pki.private_key("rsa2048"))
    worker = load(pki.pem(root.worker().certificate), "worker")
    ca = load(pki.pem(root.certificate), "root")
    numbers = root.key.public_key().public_numbers()
    pss_key = PssKey(modulus=numbers.n, exponent=numbers.e, limits=None)
    ca = ca._replace(details=ca.details._replace(pss_key=pss_key))
    with pytest.raises(Refused, match="RSA-PSS key"):
        validate_chain([worker, ca], frozenset({root.digest}), NOW)
