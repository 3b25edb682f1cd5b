# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The JoinConfiguration in kubeadm's v1beta3 and v1beta4 formats."""

from __future__ import annotations

from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as some

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import SLOT
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Settings, Taint
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.join import render

PIN = "ab" * 32
WANT = Settings("https://k8s.example.com:443", "k8s.example.com:443", PIN)
TAINTED = WANT._replace(taints=(Taint("nvidia.com/gpu", "present", "NoSchedule"), Taint("drain", "", "NoExecute")))
LABELS = {"tier": "gpu", "bcd.dev/site": "fra"}
EXPECTED: dict[str, Any] = {
    "kind": "JoinConfiguration",
    "discovery": {
        "bootstrapToken": {
            "apiServerEndpoint": "k8s.example.com:443",
            "token": SLOT,
            "caCertHashes": [f"sha256:{PIN}"],
        }
    },
    "nodeRegistration": {"name": "gpu-01", "criSocket": "unix:///run/containerd/containerd.sock"},
}


def loaded(want: Settings, labels: dict[str, str], minor: int) -> Any:
    return yaml.safe_load(render(want, "gpu-01", labels, minor))


@pytest.mark.parametrize("minor", [22, 26, 28, 30])
def test_v1beta3_sets_only_the_discovery_timeout(minor: int) -> None:
    found = loaded(WANT, {}, minor)
    assert found.pop("apiVersion") == "kubeadm.k8s.io/v1beta3"
    assert found["discovery"].pop("timeout") == "30s"
    assert found == EXPECTED


@pytest.mark.parametrize("minor", [31, 36])
def test_v1beta4_sets_every_timeout(minor: int) -> None:
    found = loaded(WANT, {}, minor)
    assert found.pop("apiVersion") == "kubeadm.k8s.io/v1beta4"
    waits = found.pop("timeouts")
    assert waits["discovery"] == "30s"
    assert set(waits) == {"discovery", "tlsBootstrap", "kubeletHealthCheck", "kubernetesAPICall"}
    assert found == EXPECTED


def test_labels_are_kubelet_arguments_in_the_format_of_the_version() -> None:
    words = "bcd.dev/site=fra,tier=gpu"
    old, new = (loaded(WANT, LABELS, minor)["nodeRegistration"] for minor in (30, 31))
    assert old["kubeletExtraArgs"] == {"node-labels": words}
    assert new["kubeletExtraArgs"] == [{"name": "node-labels", "value": words}]


@pytest.mark.parametrize("minor", [30, 31])
def test_taints_have_a_key_an_effect_and_an_optional_value(minor: int) -> None:
    assert loaded(TAINTED, {}, minor)["nodeRegistration"]["taints"] == [
        {"key": "nvidia.com/gpu", "value": "present", "effect": "NoSchedule"},
        {"key": "drain", "effect": "NoExecute"},
    ]


# No such value gets past the checks of the settings; were it to, it would still be a value.
@pytest.mark.slow
@given(value=some.text(some.characters(codec="ascii")), minor=some.sampled_from([30, 31]))
def test_values_are_quoted(value: str, minor: int) -> None:
    want = WANT._replace(taints=(Taint(value or "x", value, "NoSchedule"),))
    found = yaml.safe_load(render(want, value, {"a": value}, minor))
    assert found["nodeRegistration"]["name"] == value
    assert found["nodeRegistration"]["taints"][0]["key"] == (value or "x")
    assert set(found) - {"timeouts"} == {"apiVersion", "kind", "discovery", "nodeRegistration"}
