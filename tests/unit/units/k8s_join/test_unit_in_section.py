# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""k8s-join as part of a section: when the token is needed, and that it stays secret."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from tests.cluster.control_plane import TOKEN, Cluster
from tests.unit.fakes.kube_host import KubeHost

NAMES = ("wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")


def converge(host: Host, units: dict[str, Any], **given: Any) -> dict[str, Any]:
    """The result of a pass."""
    params = {**dict.fromkeys(NAMES), "units": units, "max_disruption": "gpu", "fail_on": "failed", **given}
    return section.report(
        section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)), "failed"
    )


def left(result: dict[str, Any]) -> list[str]:
    """The steps that were not taken."""
    return [step["action"] for unit in result["units"] for step in unit["steps"] if not step["done"]]


@pytest.mark.slow
def test_the_token_is_needed_only_for_the_join_itself() -> None:
    with Cluster() as cluster:
        cluster.token()
        host = KubeHost(cluster, installed=False, containerd="")
        units = {"k8s-join": host.settings()}  # whose reference is join-token
        planned = converge(PredictedHost(host), units)
        join = f"Join {cluster.url} as gpu-01"
        assert planned["secrets_needed"] == ["join-token"]
        assert join in left(planned)
        assert host.calls == []

        first, second = (converge(host, units) for _pass in range(2))
        for waits in (first, second):
            assert waits["secrets_needed"] == ["join-token"]
            assert left(waits) == [join]
            assert "msg" not in waits
        assert first["changed"] is True
        assert second["changed"] is False

        names = {"node_id": "node_01", "site": "fra"}
        joins = converge(host, units, secrets={"join-token": TOKEN}, **names)
        assert joins["section"]["state"] == "CONVERGED", joins["section"]["message"]
        assert joins["secrets_needed"] == [], joins["section"]["message"]
        labels = cluster.labels("gpu-01")
        assert labels["bcd.dev/node-id"] == "node_01"
        assert labels["bcd.dev/site"] == "fra"
        secret = TOKEN.rpartition(".")[2]
        assert secret not in json.dumps(joins)
        assert host.holds(secret) == []

        quiet = converge(host, units, **names)
        assert quiet["section"]["state"] == "CONVERGED"
        assert quiet["changed"] is False
        assert quiet["secrets_needed"] == []


def test_a_wrong_token_is_masked_in_the_error() -> None:
    with Cluster() as cluster:
        cluster.token()
        wrong = f"{TOKEN.partition('.')[0]}.fedcba9876543210"
        host = KubeHost(cluster)
        result = converge(host, {"k8s-join": host.settings()}, secrets={"join-token": wrong})
        assert result["section"]["state"] != "CONVERGED"
        assert "fedcba9876543210" not in json.dumps(result)
        assert host.holds("fedcba9876543210") == []
