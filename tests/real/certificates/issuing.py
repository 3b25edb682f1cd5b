# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Issue certificate chains with the openssl command."""

from __future__ import annotations

import ssl

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from tests.real.install import run

OPENSSL = "/usr/bin/openssl"
ROLE = "URI:bcd://role/worker"
KEY_IDS = {"subjectKeyIdentifier": "hash", "authorityKeyIdentifier": "keyid:always"}
CA = {"basicConstraints": "critical,CA:TRUE", "keyUsage": "critical,keyCertSign", **KEY_IDS}
SIGNER = {"basicConstraints": "CA:FALSE", "keyUsage": "critical,digitalSignature", "subjectAltName": ROLE, **KEY_IDS}
KEYS = {
    "ed25519": "ed25519",
    "ed448": "ed448",
    "p384": "ec -pkeyopt ec_paramgen_curve:P-384",
    "rsa": "rsa -pkeyopt rsa_keygen_bits:2048",
    "rsa1024": "rsa -pkeyopt rsa_keygen_bits:1024",
    "rsa-pss": "rsa-pss -pkeyopt rsa_keygen_bits:2048",
    "rsa-pss-limited": "rsa-pss -pkeyopt rsa_pss_keygen_md:sha256 -pkeyopt rsa_pss_keygen_mgf1_md:sha256 "
    "-pkeyopt rsa_pss_keygen_saltlen:32",
}
# Sections that extensions can refer to.
SECTIONS = "[acme]\nO = ACME\n[other]\nO = Other\n"


class Issuer:
    """Issues chains in a folder. Chains share their keys and equal certificates, which are slow to make."""

    def __init__(self, folder):
        self.folder = folder
        self._issued = {}

    def _key(self, level, kind):
        path = self.folder / f"{level}-{kind}.key"
        if not path.exists():
            run(OPENSSL, "genpkey", "-out", path, "-algorithm", *KEYS[kind].split())
        return path

    def chain(self, name, root=None, ca=None, signer=None):
        """Return the files of a signer, an intermediate CA and a root CA, in that order.

        Each argument overrides extensions by their OpenSSL names (None omits one), and may have these other entries:
        `key` (one of KEYS), `subject`, `options` for `openssl x509`, and `edit`, a pair of hex strings to
        replace in the finished certificate.
        """
        files, edits, issuer = [], [], None
        for level, defaults, given in (("root", CA, root), ("ca", CA, ca), ("signer", SIGNER, signer)):
            settings = {**defaults, **(given or {})}
            key = self._key(level, settings.pop("key", "ed25519"))
            subject = settings.pop("subject", f"/O=ACME/CN=bcd {level}")
            options, edit = settings.pop("options", "").split(), settings.pop("edit", None)
            config, file = self.folder / "extensions.cnf", self.folder / f"{name}-{level}.pem"
            lines = [f"{extension} = {value}\n" for extension, value in settings.items() if value]
            config.write_text("".join(["[this]\n", *lines, SECTIONS]))
            signing = ("-force_pubkey", _public(key), "-CA", files[0], "-CAkey", issuer) if files else ("-key", key)
            request = ("x509", "-new", "-subj", subject, "-days", "30", "-extfile", config, "-extensions", "this")
            inputs = (key, subject, *options, *lines, *(above.read_text() for above in files))
            if inputs not in self._issued:
                self._issued[inputs] = run(OPENSSL, *request, *signing, *options)
            file.write_text(self._issued[inputs])
            if edit:
                edits.append((file, *map(bytes.fromhex, edit), issuer))
            files.insert(0, file)
            issuer = key
        for edit in edits:
            _edit(*edit)
        return files


def _public(key):
    path = key.with_suffix(".pub")
    if not path.exists():
        run(OPENSSL, "pkey", "-in", key, "-pubout", "-out", path)
    return path


def _edit(file, old, new, issuer):
    """Replace bytes. An Ed25519 issuer signs the result again; for any other, only the unsigned part changes."""
    certificate = x509.load_pem_x509_certificate(file.read_bytes())
    der = certificate.public_bytes(serialization.Encoding.DER)
    assert old in der
    assert len(old) == len(new)
    if "ed25519" in issuer.name:
        key = serialization.load_pem_private_key(issuer.read_bytes(), None)
        der = der.replace(certificate.signature, key.sign(certificate.tbs_certificate_bytes.replace(old, new)))
        der = der.replace(old, new)
    else:
        der = new.join(der.rsplit(old, 1))
    file.write_text(ssl.DER_cert_to_PEM_cert(der))
