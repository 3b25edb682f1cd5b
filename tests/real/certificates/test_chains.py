# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""bcd accepts the chains that OpenSSL accepts or names the reason, and accepts no new chain that OpenSSL refuses."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tests.compat.versions import CHECKOUT, RELEASES, extract_release
from tests.real import install
from tests.real.certificates.issuing import OPENSSL, ROLE, Issuer

PYTHONS = {"oldest cryptography": CHECKOUT / ".build/host-oldest/bin/python", "newest cryptography": sys.executable}
VALIDATE = """
import json, sys, time
try:
    from plugins.module_utils.errors import Refused
    from plugins.module_utils.trust.certificates import check_signer, load, validate_chain
except ImportError:  # the first release
    from plugins.module_utils.core.errors import Refused
    from plugins.module_utils.intent.certificates import hold_chain as validate_chain, load
    from plugins.module_utils.intent.certificates import refuse_as_signer as check_signer

def validate(texts):
    try:
        chain = [load(text, "certificate") for text in texts]
        validate_chain(chain, frozenset({chain[-1].digest}), int(time.time()))
        check_signer(chain[0], "bcd://role/worker")
    except Refused as error:
        return error.message

json.dump({name: validate(texts) for name, texts in json.load(sys.stdin).items()}, sys.stdout)
"""


def pss(options="", key="rsa", **signer):
    return {"ca": {"key": key}, "signer": {"options": f"-sigopt rsa_padding_mode:pss {options}", **signer}}


def constrained(constraints, names="", **signer):
    alternatives = ",".join(filter(None, (ROLE, names)))
    return {"ca": {"nameConstraints": f"critical,{constraints}"}, "signer": {"subjectAltName": alternatives, **signer}}


VALID = {
    "plain": {},
    "mixed keys": {"root": {"key": "rsa"}, "ca": {"key": "p384"}},
    "PSS with the default salt": pss(),
    "PSS with a digest-sized salt": pss("-sigopt rsa_pss_saltlen:digest"),
    "PSS with a salt of 20, which is not encoded": pss("-sigopt rsa_pss_saltlen:20"),
    "PSS without salt": pss("-sigopt rsa_pss_saltlen:0"),
    "PSS with two hashes": pss("-sha512 -sigopt rsa_mgf1_md:sha256"),
    "PSS-only key": pss(key="rsa-pss"),
    "PSS-only key with limits": pss(key="rsa-pss-limited"),
    "critical codeSigning": {"signer": {"extendedKeyUsage": "critical,codeSigning"}},
    "critical codeSigning on the CA": {"ca": {"extendedKeyUsage": "critical,serverAuth,codeSigning"}},
    "critical any purpose": {"signer": {"extendedKeyUsage": "critical,anyExtendedKeyUsage"}},
    "non-critical serverAuth": {"signer": {"extendedKeyUsage": "serverAuth"}},
    "critical policies": {"ca": {"certificatePolicies": "critical,1.3.6.1.4.1.99999.1"}},
    "authority key identifier with a serial": {"signer": {"authorityKeyIdentifier": "keyid,issuer:always"}},
    "permitted URI": constrained("permitted;URI:ROLE"),
    "permitted URI domain": constrained("permitted;URI:role,permitted;URI:.acme.test", "URI:https://a.acme.test:1/x"),
    "constraint on another type of name": constrained("permitted;DNS:acme.test"),
    "permitted DNS": constrained("permitted;DNS:acme.test", "DNS:acme.test,DNS:a.b.ACME.test,DNS:*.acme.test"),
    "DNS that is not excluded": constrained("excluded;DNS:acme.test", "DNS:notacme.test"),
    "permitted common name": constrained("permitted;DNS:acme.test", subject="/CN=signer.acme.test"),
    "common name beside DNS": constrained("permitted;DNS:acme.test", "DNS:acme.test", subject="/CN=a.other.test"),
    "permitted IP": constrained("permitted;IP:10.0.0.0/255.0.0.0", "IP:10.1.2.3"),
    "IP that is not excluded": constrained("excluded;IP:0.0.0.0/0.0.0.0", "IP:fd00::1"),
    "permitted email": constrained("permitted;email:acme.test", "email:ops@ACME.test"),
    "permitted mailbox": constrained("permitted;email:ops@acme.test", "email:ops@acme.test"),
    "permitted subject": constrained("permitted;dirName:acme", subject="/O=acme/CN=signer"),
    "constraints on the root": {"root": {"nameConstraints": "permitted;dirName:acme,permitted;URI:role"}},
}
# Each with the words that bcd's message must contain.
INVALID = {
    "URI not permitted": (constrained("permitted;URI:acme.test"), "name constraints"),
    "URI domain without a subdomain": (constrained("permitted;URI:.role"), "name constraints"),
    "excluded URI": (constrained("excluded;URI:role"), "name constraints"),
    "excluded and permitted": (constrained("permitted;URI:role,excluded;URI:role"), "name constraints"),
    "URI without a host": (constrained("excluded;URI:acme.test", "URI:urn:x"), "name constraints"),
    "DNS not permitted": (constrained("permitted;DNS:acme.test", "DNS:acme.test,DNS:notacme.test"), "notacme.test"),
    "DNS domain without a subdomain": (constrained("permitted;DNS:.acme.test", "DNS:acme.test"), "name constraints"),
    "excluded DNS": (constrained("excluded;DNS:acme.test", "DNS:a.ACME.test"), "name constraints"),
    "common name not permitted": (constrained("permitted;DNS:acme.test", subject="/CN=a.other.test"), "a.other.test"),
    "IP not permitted": (constrained("permitted;IP:10.0.0.0/255.0.0.0", "IP:11.0.0.1"), "11.0.0.1"),
    "IP of another family": (constrained("permitted;IP:0.0.0.0/0.0.0.0", "IP:fd00::1"), "fd00::1"),
    "email of a subdomain": (constrained("permitted;email:acme.test", "email:ops@a.acme.test"), "name constraints"),
    "another mailbox": (constrained("permitted;email:ops@acme.test", "email:OPS@acme.test"), "name constraints"),
    "mailbox with a domain": (constrained("permitted;email:a@.acme.test", "email:a@b.acme.test"), "name constraints"),
    "email in the subject": (
        constrained("permitted;email:acme.test", subject="/CN=signer/emailAddress=ops@other.test"),
        "ops@other.test",
    ),
    "subject not permitted": (constrained("permitted;dirName:other"), "name constraints"),
    "excluded subject": (constrained("excluded;dirName:acme", subject="/O=acme/CN=signer"), "name constraints"),
    "directory name not permitted": (constrained("permitted;dirName:acme", "dirName:other"), "name constraints"),
    "registered ID": (constrained("permitted;RID:1.2.3", "RID:1.2.4"), "name constraints"),
    "subtree with a maximum": (constrained("DER:300da00b30098604726f6c65810101"), "minimum or maximum"),
    "root excludes the signer": ({"root": {"nameConstraints": "excluded;URI:role"}}, "name constraints"),
    "root excludes the CA": (
        {"root": {"nameConstraints": "excluded;dirName:other"}, "ca": {"subject": "/O=Other/CN=ca"}},
        "name constraints",
    ),
    "unknown critical extension": ({"signer": {"1.3.6.1.4.1.99999.1": "critical,DER:0500"}}, "1.3.6.1.4.1.99999.1"),
    "PSS parameters changed after signing": (
        pss("-sigopt rsa_pss_saltlen:32", edit=("a203020120", "a203020121")),
        "damaged or unsupported X.509 certificate",
    ),
    "salt shorter than the key allows": (
        {"ca": {"key": "rsa-pss-limited", "edit": ("a203020120", "a203020121")}},
        "RSA-PSS key",
    ),
    "path too long": ({"root": {"basicConstraints": "critical,CA:TRUE,pathlen:0"}}, "allows 0"),
    "issuer is no CA": ({"ca": {"basicConstraints": "critical,CA:FALSE"}}, "is not a CA certificate"),
}
# OpenSSL accepts these when no purpose is given. bcd refuses them on purpose.
UNSUPPORTED = {
    "critical serverAuth": ({"signer": {"extendedKeyUsage": "critical,serverAuth"}}, "codeSigning"),
    "critical policy constraints": ({"ca": {"policyConstraints": "critical,requireExplicitPolicy:0"}}, "2.5.29.36"),
    "short RSA key": ({"ca": {"key": "rsa1024"}}, "RSA with 2048"),
    "Ed448": ({"ca": {"key": "ed448"}}, "1.3.101.113"),
    "PSS with SHA-1": (pss("-sha1"), "weak or unknown signature algorithm"),
}
# Only -x509_strict refuses these. The first release accepted them, so hosts may depend on it.
LAX = {
    "no authority key identifier": {"signer": {"authorityKeyIdentifier": "none"}},
    "no subject key identifier": {
        "ca": {"subjectKeyIdentifier": "none"},
        "signer": {"authorityKeyIdentifier": "issuer"},
    },
    "CA without key usage": {"ca": {"keyUsage": None}},
    "root without key usage": {"root": {"keyUsage": None}},
    "non-critical basic constraints": {"ca": {"basicConstraints": "CA:TRUE"}},
    "signer with keyCertSign": {"signer": {"keyUsage": "digitalSignature,keyCertSign"}},
    "signer without a subject": {"signer": {"subject": "/"}},
    "CA without a subject": {"ca": {"subject": "/"}},
}
# OpenSSL always refuses these. The first release accepted them too, and their signatures are valid.
TOLERATED = {
    "proxy certificate": ({"signer": {"proxyCertInfo": "language:id-ppl-inheritAll"}}, "1.3.6.1.5.5.7.1.14"),
    "addresses that the CA lacks": ({"signer": {"sbgp-ipAddrBlock": "IPv4:10.0.0.0/8"}}, "1.3.6.1.5.5.7.1.7"),
    "another CA's key identifier": (
        {"signer": {"authorityKeyIdentifier": "DER:3006800401020304"}},
        "authority key identifier",
    ),
    "another CA's serial": (
        {
            "ca": {"options": "-set_serial 0x1122334455"},
            "signer": {"authorityKeyIdentifier": "keyid,issuer:always", "edit": ("82051122334455", "82051122334456")},
        },
        "authority key identifier",
    ),
}
RELEASED = {**{flaw: (levels, "RFC 5280") for flaw, levels in LAX.items()}, **TOLERATED}
# The same flaws in a chain that the first release refused.
for flaw, (levels, reason) in RELEASED.items():
    with_policy = {**levels, "root": {**levels.get("root", {}), "certificatePolicies": "critical,1.2.3"}}
    INVALID[f"critical policies, {flaw}"] = (with_policy, reason)
INVALID["PSS, no authority key identifier"] = (pss(authorityKeyIdentifier="none"), "RFC 5280")
INVALID["constraints, no authority key identifier"] = (
    constrained("permitted;URI:role", authorityKeyIdentifier="none"),
    "RFC 5280",
)


@pytest.fixture(scope="module")
def chains(tmp_path_factory):
    install.system_packages("openssl")
    issuer = Issuer(tmp_path_factory.mktemp("chains"))
    cases = {**VALID, **{name: case for name, (case, _words) in {**INVALID, **UNSUPPORTED, **RELEASED}.items()}}
    return {name: issuer.chain(number, **case) for number, (name, case) in enumerate(cases.items())}


def validate(python, source, chains):
    """Return, for each chain, the message with which the collection in `source` refuses it, or None."""
    texts = {name: [file.read_text() for file in files] for name, files in chains.items()}
    return json.loads(install.run(python, "-c", VALIDATE, cwd=source, input=json.dumps(texts)))


@pytest.fixture(scope="module")
def errors(chains):
    return {name: validate(python, CHECKOUT, chains) for name, python in PYTHONS.items()}


@pytest.fixture(scope="module")
def released_errors(chains, tmp_path_factory):
    source = extract_release(RELEASES[0], tmp_path_factory.mktemp("release") / "source")
    return validate(sys.executable, source, chains)


@pytest.fixture(scope="module", params=["system", pytest.param("system and newest", marks=pytest.mark.matrix)])
def openssl_accepts(request, chains):
    """A function that returns whether these versions of OpenSSL all accept a chain."""
    programs = [OPENSSL]
    if "newest" in request.param:
        programs.append(install.conda("openssl", "openssl") / "bin/openssl")

    def accepts(name, strict=True):
        signer, ca, root = chains[name]
        arguments = ["verify", *["-x509_strict"] * strict, "-trusted", root, "-untrusted", ca, signer]
        runs = [subprocess.run([program, *arguments], capture_output=True, check=False) for program in programs]
        return all(done.returncode == 0 for done in runs)

    return accepts


@pytest.mark.parametrize("name", VALID)
def test_a_valid_chain_is_accepted(openssl_accepts, errors, name):
    assert openssl_accepts(name)
    assert [found[name] for found in errors.values()] == [None, None]


@pytest.mark.parametrize("name", [*INVALID, *UNSUPPORTED])
def test_a_refusal_names_the_reason(openssl_accepts, errors, name):
    assert openssl_accepts(name) == (name in UNSUPPORTED)
    _case, words = {**INVALID, **UNSUPPORTED}[name]
    for found in errors.values():
        assert words in (found[name] or "accepted")


@pytest.mark.parametrize("name", RELEASED)
def test_a_lax_chain_that_the_release_accepted_still_works(openssl_accepts, released_errors, errors, name):
    assert openssl_accepts(name) is False
    assert openssl_accepts(name, strict=False) == (name in LAX)
    assert released_errors[name] is None
    assert [found[name] for found in errors.values()] == [None, None]
