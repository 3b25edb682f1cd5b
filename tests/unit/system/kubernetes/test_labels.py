# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Label validation under NodeRestriction, and the labels that a machine gets."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.labels import (
    Gpus,
    check_labels,
    to_label_value,
    wanted_labels,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Settings

PIN = "0" * 64
OURS = ("bcd.dev/node-id", "bcd.dev/site", "bcd.dev/gpu.count", "bcd.dev/gpu.product", "bcd.dev/gpu.driver")


def settings(**labels: str) -> Settings:
    return Settings("https://10.0.0.1:6443", "10.0.0.1:6443", PIN, labels=labels)


def refusal(labels: dict[Any, Any]) -> str:
    with pytest.raises(Refused) as fault:
        check_labels(labels)
    return fault.value.message


# -- keys


@pytest.mark.parametrize(
    "key",
    [
        "pool",
        "a",
        "A.b_c-D",
        "nvidia.com/gpu.deploy",
        "bcd.dev/rack",  # below our domain, and not one that we set
        "example.com/a",
        "node.kubernetes.io/pool",
        "gpu.node.kubernetes.io/pool",
        "kubelet.kubernetes.io/x",
        "a.b.kubelet.kubernetes.io/x",
        "kubernetes.io/os",
        "kubernetes.io/arch",
        "beta.kubernetes.io/os",
        "beta.kubernetes.io/arch",
        "beta.kubernetes.io/instance-type",
        "node.kubernetes.io/instance-type",
        "topology.kubernetes.io/zone",
        "topology.kubernetes.io/region",
        "failure-domain.beta.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region",
        "mykubernetes.io/x",  # neither is a domain of theirs
        "k8s.io.example.com/x",
        "n" * 63,
        ".".join(["d" * 62] * 4) + "/" + "n" * 63,  # 251 characters before the slash
    ],
)
def test_permitted_labels_are_accepted(key: str) -> None:
    check_labels({key: "x"})


@pytest.mark.parametrize(
    "key",
    [
        "node-role.kubernetes.io/worker",
        "node-restriction.kubernetes.io/x",
        "a.node-restriction.kubernetes.io/x",
        "kubernetes.io/role",
        "kubernetes.io/metadata.name",
        "x.kubernetes.io/y",
        "topology.kubernetes.io/rack",
        "beta.kubernetes.io/x",
        "k8s.io/x",
        "cluster.x-k8s.k8s.io/x",
        "sub.k8s.io/x",
        "xnode.kubernetes.io/x",
    ],
)
def test_restricted_labels_are_refused(key: str) -> None:
    assert f"'{key}' cannot be set by a kubelet" in refusal({key: "x"})


def test_the_hostname_label_is_refused() -> None:
    assert "'kubernetes.io/hostname' is set by the kubelet" in refusal({"kubernetes.io/hostname": "gpu-01"})


@pytest.mark.parametrize("key", OURS)
def test_managed_labels_cannot_be_set_in_the_settings(key: str) -> None:
    assert f"'{key}' is set automatically by bcd" in refusal({key: "x"})


@pytest.mark.parametrize(
    "key",
    [
        "",
        "a,b",
        "a=b",
        "a b",
        "-a",
        "a-",
        ".a",
        "a_",
        "a:b",
        "ä",
        "n" * 64,
        "example.com/",
        "example.com/" + "n" * 64,
        "a\n",
    ],
)
def test_an_invalid_key_name_is_refused(key: str) -> None:
    assert f"the name in key {key!r} must be up to 63" in refusal({key: "x"})


@pytest.mark.parametrize(
    "prefix",
    ["", "Example.com", "a_b", "-a.com", "a.-b", "a..b", "a/b", "a b", ".".join(["d" * 63] * 4), "a=b", "a,b"],
)
def test_an_invalid_key_prefix_is_refused(prefix: str) -> None:
    assert f"prefix of key {prefix + '/x'!r} must be a domain of up to 253" in refusal({f"{prefix}/x": "x"})


# -- values


@pytest.mark.parametrize("value", ["", "a", "1", "A.b_c-D", "v" * 63])
def test_valid_values_are_accepted(value: str) -> None:
    check_labels({"pool": value})


@pytest.mark.parametrize("value", ["NVIDIA H100 80GB", "-a", "a-", ".a", "a,b", "a=b", "a/b", "é", "v" * 64, "a\n"])
def test_invalid_values_are_refused(value: str) -> None:
    assert f"value {value!r} of 'pool' must be up to 63" in refusal({"pool": value})


@pytest.mark.parametrize("value", [1, True, None, ["a"]])
def test_a_non_string_value_is_refused(value: Any) -> None:
    assert f"value {value!r} of 'pool' is not a string" in refusal({"pool": value})


def test_a_non_string_key_is_refused() -> None:
    assert "key 1 is not a string" in refusal({1: "a"})


def test_all_label_errors_are_reported_together() -> None:
    said = refusal({"good": "1", "k8s.io/x": "a b", "-": "y", "node-role.kubernetes.io/gpu": ""})
    for wrong in ("'k8s.io/x' cannot be set", "value 'a b' of 'k8s.io/x'", "the name in key '-' must", "node-role"):
        assert wrong in said
    assert "good" not in said
    assert said.startswith("k8s-join: Invalid labels: ")


# -- the labels of this machine


def test_managed_labels_are_added_to_the_configured_ones() -> None:
    gpus = Gpus(8, ("NVIDIA H100 80GB HBM3",) * 8, "570.124.06")
    assert wanted_labels(settings(pool="sandbox"), RunContext(node_id="node_7f", site="fra"), gpus) == {
        "pool": "sandbox",
        "bcd.dev/node-id": "node_7f",
        "bcd.dev/site": "fra",
        "bcd.dev/gpu.count": "8",
        "bcd.dev/gpu.product": "NVIDIA-H100-80GB-HBM3",
        "bcd.dev/gpu.driver": "570.124.06",
    }


def test_a_machine_without_gpus_or_identity_gets_only_configured_labels() -> None:
    shown = {"bcd.dev/gpu.count": "8", "bcd.dev/gpu.driver": "570.124.06", "else": "x"}
    assert wanted_labels(settings(pool="a"), RunContext(), Gpus(), shown) == {"pool": "a"}


def test_unknown_facts_keep_their_current_labels() -> None:
    shown = {key: f"v{at}" for at, key in enumerate(OURS)}
    assert wanted_labels(settings(), RunContext(), None, shown) == shown
    assert wanted_labels(settings(), RunContext(), None) == {}
    assert wanted_labels(settings(), RunContext(node_id="n1"), None, shown) == {**shown, "bcd.dev/node-id": "n1"}


def test_mixed_products_get_no_product_label() -> None:
    found = wanted_labels(settings(), RunContext(), Gpus(2, ("NVIDIA L4", "NVIDIA A2"), "570.1"))
    assert found == {"bcd.dev/gpu.count": "2", "bcd.dev/gpu.driver": "570.1"}


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("NVIDIA H100 80GB HBM3", "NVIDIA-H100-80GB-HBM3"),
        ("Quadro RTX 6000/8000", "Quadro-RTX-6000-8000"),
        ("  (NVIDIA)  ", "NVIDIA"),
        ("a" * 62 + " b", "a" * 62),  # cut at 63 characters, and then no "-" at the end
        ("_-.", ""),
        ("日本", ""),
        ("", ""),
    ],
)
def test_text_is_converted_to_a_label_value(text: str, value: str) -> None:
    assert to_label_value(text) == value


@pytest.mark.slow
@given(st.text(max_size=200), st.text(max_size=80), st.lists(st.text(max_size=80), max_size=3), st.text(max_size=30))
def test_managed_labels_are_always_valid(node_id: str, site: str, products: list[str], driver: str) -> None:
    gpus = Gpus(len(products), tuple(products), driver)
    for key, value in wanted_labels(settings(), RunContext(node_id=node_id, site=site), gpus).items():
        assert key in OURS
        assert value
        check_labels({"pool": value})
