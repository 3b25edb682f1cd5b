# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validation and normalization of the k8s-join settings."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import DEFAULT_SECRET_REFERENCE
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Taint
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.settings import check

PIN = "5f3c" * 16
CLUSTER = {"apiServer": "https://10.0.0.1:6443", "caCertSha256": PIN}


def with_server(address: str) -> dict[str, Any]:
    return {**CLUSTER, "apiServer": address}


def test_only_the_cluster_is_required() -> None:
    found = check(CLUSTER)
    assert found.api_server == "https://10.0.0.1:6443"
    assert found.endpoint == "10.0.0.1:6443"
    assert found.pin == PIN
    assert found.reference == DEFAULT_SECRET_REFERENCE
    assert found.labels == {}
    assert found.taints == ()
    assert found.minor == ""
    assert found.version == ""


def test_all_settings_are_parsed() -> None:
    found = check(
        {
            **CLUSTER,
            "joinTokenRef": "vault:k8s/join",
            "labels": {"tier": "gpu"},
            "taints": ["nvidia.com/gpu=present:NoSchedule", "drain:NoExecute"],
            "kubernetesVersion": "v1.31.4",
        }
    )
    assert found.reference == "vault:k8s/join"
    assert found.labels == {"tier": "gpu"}
    assert found.minor == "1.31"
    assert found.version == "1.31.4"
    assert found.taints == (Taint("nvidia.com/gpu", "present", "NoSchedule"), Taint("drain", "", "NoExecute"))


@pytest.mark.parametrize(
    ("given", "endpoint"),
    [
        ("https://k8s.example.com", "k8s.example.com:443"),  # https's own port, which kubeadm has to be told
        ("https://K8S.Example.COM:6443", "k8s.example.com:6443"),
        ("HTTPS://10.0.0.1", "10.0.0.1:443"),
        ("https://[2001:DB8::1]:6443", "[2001:db8::1]:6443"),
        ("https://[2001:db8:0:0:0:0:0:1]", "[2001:db8::1]:443"),
        ("https://api:06443", "api:6443"),
    ],
)
def test_server_addresses_are_normalized(given: str, endpoint: str) -> None:
    found = check(with_server(given))
    assert found.endpoint == endpoint
    assert found.api_server == f"https://{endpoint}"


@pytest.mark.parametrize(
    "given",
    [
        "",
        "10.0.0.1:6443",
        "http://10.0.0.1:6443",
        "https://",
        "https://:6443",
        "https://10.0.0.1:6443/",
        "https://10.0.0.1:6443/api",
        "https://10.0.0.1:6443?x=1",
        "https://10.0.0.1#sha256",
        "https://admin@10.0.0.1",
        "https://10.0.0.1:0",
        "https://10.0.0.1:65536",
        "https://10.0.0.1:",
        "https://10.0.0.256",
        "https://10.0.1",
        "https://10.0.0.01",
        "https://-api.example.com",
        "https://api_1.example.com",
        "https://api..example.com",
        "https://2001:db8::1",
        "https://[2001:db8::1",
        "https://[fe80::1%eth0]",
        "https://[10.0.0.1]",
        "https://a b",
        "https://api\n",
        'https://api": x',
    ],
)
def test_an_invalid_address_is_refused(given: str) -> None:
    with pytest.raises(Refused, match="apiServer"):
        check(with_server(given))


@pytest.mark.parametrize("given", [PIN.upper(), f"sha256:{PIN}", f"SHA256:{PIN.upper()}"])
def test_a_pin_is_normalized_to_its_digits(given: str) -> None:
    assert check({**CLUSTER, "caCertSha256": given}).pin == PIN


@pytest.mark.parametrize("given", ["", PIN[:-1], PIN + "0", f"sha1:{PIN}", "g" * 64, f"{PIN} "])
def test_an_invalid_pin_is_refused(given: str) -> None:
    with pytest.raises(Refused, match="caCertSha256"):
        check({**CLUSTER, "caCertSha256": given})


@pytest.mark.parametrize(
    ("given", "minor", "version"),
    [("1.31", "1.31", ""), ("v1.31", "1.31", ""), ("1.36.2", "1.36", "1.36.2"), ("v1.28.0", "1.28", "1.28.0")],
)
def test_a_version_is_a_minor_with_an_optional_patch(given: str, minor: str, version: str) -> None:
    found = check({**CLUSTER, "kubernetesVersion": given})
    assert found.minor == minor
    assert found.version == version


@pytest.mark.parametrize("given", ["", "1", "2.31", "1.031", "1.31.", "1.31.x", "latest", "1.31.4-1.1", "1.31\n"])
def test_an_invalid_version_is_refused(given: str) -> None:
    with pytest.raises(Refused, match="kubernetesVersion"):
        check({**CLUSTER, "kubernetesVersion": given})


@pytest.mark.parametrize(
    "given",
    [
        {"apiServer": 6443},
        {"kubernetesVersion": 1.31},
        {"taints": "a:NoSchedule"},
        {"taints": ["a:Bogus"]},
        {"taints": ["NoSchedule"]},
        {"labels": ["a=b"]},
        {"labels": {"node-role.kubernetes.io/worker": ""}},
        {"labels": {"gpu": True}},
        {"joinTokenRef": None},
        {"gpu": "nvidia"},
    ],
)
def test_other_invalid_settings_are_refused(given: dict[str, Any]) -> None:
    with pytest.raises(Refused) as refusal:
        check({**CLUSTER, **given})
    assert next(iter(given)) in refusal.value.message


def test_the_cluster_must_be_named() -> None:
    with pytest.raises(Refused, match="apiServer and caCertSha256 must be set"):
        check({})
    with pytest.raises(Refused, match="caCertSha256 must be set"):
        check({"apiServer": "https://a"})
