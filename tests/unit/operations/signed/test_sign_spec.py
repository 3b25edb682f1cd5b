# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The sign_spec module signs only specs that a host would accept."""

from __future__ import annotations

import base64
import json
import time
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.sign_spec import sign_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.acceptance import accept
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import AcceptedState
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.envelope import parse_envelope
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.pins import Pins
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.signing import render_desired_state
from tests import pki
from tests.unit.engine.test_module_secrets import run

pytestmark = pytest.mark.real_machine  # for its clock, and the key files that a test writes

PLANE = pki.ControlPlane()
SECTION = {"sysctl": {"vm.swappiness": 10}, "kernel-modules": {"load": ["tun"]}}
HOLD = {
    "allocation_id": "alloc_1",
    "binding": "BINDING_HOLD",
    "devices": [{"id": "GPU-5f1c2a90-0000-4000-8000-000000000001"}],
}


def asked(signer: pki.Certified = PLANE.worker, **changes: Any) -> dict[str, Any]:
    """The options, as Ansible gives them."""
    options = {
        "node_id": "node-1",
        "generation": 7,
        "host": SECTION,
        "devices": None,
        "private_key": signer.private_pem,
        "certificates": signer.chain,
        "trust_bundle": None,
    }
    return {**options, **changes}


def refusal(**changes: Any) -> str:
    result = sign_result(asked(**changes))
    assert result["reason"] == "Refused"
    assert result["retryable"] is False
    assert result["changed"] is False
    assert "envelope" not in result
    message: str = result["msg"]
    return message


def test_ordinary_spellings_are_normalized_before_signing() -> None:
    written = sign_result(asked(host={"hugepages": {"pages_2m": "4"}, "kernel_modules": {"load": "tun"}}))
    clean = sign_result(asked(host={"hugepages": {"pages2m": 4}, "kernel-modules": {"load": ["tun"]}}))
    assert written["envelope"]["body"] == clean["envelope"]["body"]


def test_only_a_complete_spec_says_so_in_its_body() -> None:
    released = b'{"generation":7,"host":[],"kind":"DesiredState","node_id":"node-1"}'
    plain, complete = (sign_result(asked(host={}, complete=it))["envelope"]["body"] for it in (False, True))
    assert base64.b64decode(plain) == released
    assert json.loads(base64.b64decode(complete)) == {**json.loads(released), "complete": True}


def test_a_complete_spec_still_needs_valid_units_and_ids() -> None:
    assert "hugepages" in refusal(complete=True, host={"hugepages": {"pages2m": -1}})
    assert "no allocation_id" in refusal(complete=True, devices=[{**HOLD, "allocation_id": ""}])


def test_valid_settings_are_signed_as_written() -> None:
    body = base64.b64decode(sign_result(asked(host={"cpu": {"isolate": " 2-3"}}))["envelope"]["body"])
    assert b'\\" 2-3\\"' in body


def test_the_body_is_canonical_and_lists_its_units_in_order() -> None:
    made = sign_result(asked(devices=[HOLD]))["envelope"]
    # The form of the contract, written by hand: sorted keys, no white space, settings as text of their own.
    body = (
        '{"devices":[{"allocation_id":"alloc_1","binding":"BINDING_HOLD","devices":'
        '[{"id":"GPU-5f1c2a90-0000-4000-8000-000000000001"}]}],"generation":7,"host":['
        '{"settings":"{\\"load\\":[\\"tun\\"]}","unit":"kernel-modules"},'
        '{"settings":"{\\"vm.swappiness\\":10}","unit":"sysctl"}],"kind":"DesiredState","node_id":"node-1"}'
    )
    assert base64.b64decode(made["body"]).decode() == body
    assert made["certificates"] == PLANE.worker.chain
    assert set(made) == {"body", "signature", "certificates"}


@pytest.mark.parametrize("kind", ["ed25519", "p256", "rsa2048"])
def test_a_host_that_pins_the_root_ca_accepts_the_spec(kind: str) -> None:
    plane = pki.ControlPlane(kind)
    result = sign_result(asked(plane.worker))
    assert result["root_sha256"] == plane.root.digest
    taken = accept(
        parse_envelope(result["envelope"]),
        Pins(frozenset({plane.root.digest})),
        None,
        AcceptedState(),
        int(time.time()),
    )
    assert taken.spec.node_id == "node-1"
    assert taken.spec.generation == 7
    assert taken.spec.host == SECTION
    assert taken.spec.devices is None


def test_the_signature_covers_the_purpose_and_the_body() -> None:
    made = sign_result(asked())["envelope"]
    body = base64.b64decode(made["body"])
    PLANE.worker.key.public_key().verify(base64.b64decode(made["signature"]), b"desired-state\n" + body)


def test_omitted_suboptions_are_dropped_and_empty_ones_kept() -> None:
    """Ansible fills them in with null."""
    made = sign_result(asked(host={}, devices=[{**HOLD, "env": None, "limits": {"cpus": "0-3", "mems": None}}]))
    body = json.loads(base64.b64decode(made["envelope"]["body"]))
    assert body["devices"] == [{**HOLD, "limits": {"cpus": "0-3"}}]
    assert body["host"] == []


def test_keys_and_certificates_may_be_files_and_a_file_may_hold_a_chain(tmp_path: Path) -> None:
    signer = PLANE.root.authority().worker()
    (tmp_path / "key.pem").write_text(signer.private_pem, encoding="utf-8")
    leaf, middle, root = signer.chain
    # As openssl prints a certificate, and as another system ends its lines.
    (tmp_path / "chain.pem").write_text(f"Certificate:\n    Data: …\n{leaf}{middle}".replace("\n", "\r\n"), "utf-8")
    files = [str(tmp_path / "chain.pem"), root]
    result = sign_result(asked(private_key=str(tmp_path / "key.pem"), certificates=files))
    assert result["envelope"]["certificates"] == signer.chain
    texts = [text.replace("\n", "\r\n") for text in signer.chain]
    assert sign_result(asked(signer, certificates=texts))["envelope"]["certificates"] == signer.chain


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"host": {"sysctl": {"kernel.core_pattern": "|/bin/sh"}}}, "kernel.core_pattern"),
        ({"host": {"sysctls": {}}}, "Unknown unit 'sysctls'"),
        ({"host": {"hugepages": {"pages2m": "x"}}}, "pages2m must be an integer or a list, not a string ('x')"),
        ({"host": {"hugepages": {"pages": 4}}}, "Unknown key 'pages': this unit accepts"),
        ({"host": {"mig-layout": {"from": "pool"}}}, "mig-layout: 'from: pool' was not resolved"),
        ({"host": {"sysctl": 5}}, "sysctl: The settings must be a mapping ({} for no settings), not 5"),
        ({"host": {"sysctl": {"vm.swappiness": 1.5}}}, "1.5"),
        ({"devices": [HOLD, HOLD]}, "Allocation alloc_1 is listed twice"),
        ({"devices": [{**HOLD, "env": ["A"]}]}, "assignments[0].env[0] must have the form KEY=VALUE"),
        ({"host": None}, "has neither host nor devices"),
        ({"node_id": "../node"}, "Invalid node_id '../node': use 1 to 128 letters, digits or the characters _.:-."),
        ({"node_id": ""}, "Invalid node_id ''"),
        ({"generation": -1}, "Invalid generation -1: use an integer from 0 to 9223372036854775807."),
        ({"generation": 2**63}, "Invalid generation 9223372036854775808: use an integer from 0 to"),
        (
            {"host": {"kernel-modules": {"load": [f"m{n:060d}" for n in range(20000)]}}},
            "hosts accept at most 1048576",
        ),
    ],
)
def test_invalid_settings_are_not_signed(changes: dict[str, Any], said: str) -> None:
    assert said in refusal(**changes)


def test_an_unparsable_body_is_never_produced() -> None:
    with pytest.raises(Refused, match=r"'\.\./etc' is not a valid unit name"):
        render_desired_state("node-1", 7, {"../etc": {}}, None)


@pytest.mark.parametrize(
    ("signer", "said"),
    [
        (PLANE.root.worker(end=1_600_000_000), "expired at 2020-09-13T12:26:40Z"),
        (PLANE.root.worker(roles=["bcd://role/join"]), "does not have the role bcd://role/worker"),
        (PLANE.root.worker(roles=[]), "does not have the role bcd://role/worker (its URIs: none)"),
        (PLANE.root, "is a root CA, which may not sign specs"),
        (PLANE.root.authority(), "is a CA certificate"),
        (PLANE.root._replace(certificate=pki.root().certificate), "private_key does not match the first"),
    ],
)
def test_a_spec_that_no_host_would_trust_is_not_signed(signer: pki.Certified, said: str) -> None:
    assert said in refusal(signer=signer)


def test_a_broken_chain_is_refused() -> None:
    other = pki.root("bcd root")  # of the same name, and another key
    chain = [PLANE.worker.chain[0], *other.chain]
    assert "was not issued by" in refusal(certificates=chain)
    assert "private_key does not match the first certificate" in refusal(certificates=PLANE.worker.chain[::-1])
    assert "certificates[1] contains no PEM certificate" in refusal(
        certificates=[PLANE.worker.chain[0], "-----BEGIN SOMETHING-----"]
    )
    assert "File /nowhere.pem is missing" in refusal(certificates=["/nowhere.pem"])


@pytest.mark.parametrize(
    ("certificates", "said"),
    [
        (
            [],
            (
                "certificates has 0 certificates, but hosts accept 1 to 8. List the signer's certificate, then its "
                "issuers, and last the root"
            ),
        ),
        (
            PLANE.worker.chain * 5,
            (
                "certificates has 10 certificates, but hosts accept 1 to 8. List the signer's certificate, then its "
                "issuers"
            ),
        ),
        (
            PLANE.worker.chain[:1],
            "certificates has only the signer's certificate. List the signer's certificate, then its issuers",
        ),
        ([""], "certificates[0]: File "),
        (["/tmp"], "certificates[0]: File /tmp is missing or unreadable"),
        (["\0"], "certificates[0]: File "),
    ],
)
def test_certificates_that_form_no_chain_are_refused(certificates: list[str], said: str) -> None:
    assert said in refusal(certificates=certificates)


def test_text_above_a_pem_block_is_ignored() -> None:
    signer = PLANE.worker
    above = ["Certificate:\n    Data:\n" + one for one in signer.chain]
    made = sign_result(
        asked(private_key=f"Bag Attributes\n    localKeyID: 01\n{signer.private_pem}", certificates=above)
    )
    assert made["envelope"]["certificates"] == signer.chain


def test_a_bundle_that_has_the_root_ca_is_included() -> None:
    bundle = PLANE.trust_bundle(3, [PLANE.root])
    result = sign_result(asked(trust_bundle=bundle))
    assert result["envelope"]["trust_bundle"] == bundle
    taken = accept(
        parse_envelope(result["envelope"]), Pins(join_key=PLANE.join.pin), None, AcceptedState(), int(time.time())
    )
    assert taken.spec.generation == 7
    assert taken.memory.bundle_version == 3


@pytest.mark.parametrize(
    ("bundle", "said"),
    [
        (
            PLANE.trust_bundle(3, [pki.root("another")]),
            f"version 3 does not list the root CA of these certificates ({PLANE.root.digest})",
        ),
        (PLANE.trust_bundle(3, []), f"version 3 does not list the root CA of these certificates ({PLANE.root.digest})"),
        ({**PLANE.trust_bundle(3, [PLANE.root]), "signature": "AAAA"}, "The signature of the trust bundle"),
        ({**PLANE.trust_bundle(3, [PLANE.root]), "more": 1}, "signed_spec.trust_bundle: unknown field 'more'"),
        (PLANE.join_response(roots=[PLANE.root]), "The signature of the trust bundle"),
    ],
    ids=["another root", "no root", "no signature", "a field too many", "another purpose"],
)
def test_a_bundle_that_would_invalidate_the_spec_is_refused(bundle: dict[str, Any], said: str) -> None:
    assert said in refusal(trust_bundle=bundle)


@pytest.mark.parametrize("cut", [0, 40, -40])
def test_no_message_quotes_the_key(cut: int, tmp_path: Path) -> None:
    """Neither of one that is damaged, in a file or as text, nor of one that lost its first line."""
    pem = PLANE.worker.private_pem
    broken = pem.replace(pem[60:70], "!!!!!") if not cut else pem[cut:] if cut > 0 else pem[:cut]
    (tmp_path / "key.pem").write_text(broken, encoding="utf-8")
    for given in (broken, str(tmp_path / "key.pem")):
        message = refusal(private_key=given)
        assert message.startswith(("private_key is not an unencrypted PEM", "private_key is neither a PEM key nor"))
        assert [line for line in pem.splitlines()[1:-1] if line[:12] in message] == []


def test_an_encrypted_key_is_refused_without_a_prompt() -> None:
    from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

    locked = PLANE.worker.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret"))
    assert "private_key is not an unencrypted PEM private key" in refusal(private_key=locked.decode())


@pytest.mark.slow
@pytest.mark.needs_ansible
@pytest.mark.parametrize("form", ["{}", "Bag Attributes\n{}", "x{}", "\ufeff{}", "bare"])
def test_the_key_never_appears_in_the_invocation(form: str) -> None:
    """As -vvv, and Ansible before 2.19, show it: as Ansible gave it, masked."""
    pem = PLANE.worker.private_pem
    secret = pem.splitlines()[1]
    given = asked(private_key=secret if form == "bare" else form.format(pem))
    done = ran(given)
    assert secret not in done
    assert '"invocation"' in done


@pytest.mark.needs_ansible
def test_a_key_among_the_certificates_is_masked_and_the_name_of_a_file_is_not(tmp_path: Path) -> None:
    pem = PLANE.worker.private_pem
    (tmp_path / "key.pem").write_text(pem, encoding="utf-8")
    path = str(tmp_path / "key.pem")
    done = ran(asked(private_key=path, certificates=[pem + PLANE.worker.chain[0], *PLANE.worker.chain[1:]]))
    assert pem.splitlines()[1] not in done
    assert path in done
    assert '"envelope"' in done


def ran(options: dict[str, Any]) -> str:
    """Return all that the module printed and logged."""
    return run("sign_spec", {name: value for name, value in options.items() if value is not None})[1]
