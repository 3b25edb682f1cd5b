# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The labels, errors and expressions in docs/fleets.md match the code."""

from __future__ import annotations

import re
from typing import Any

import yaml

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_units import render
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.label_expression import matches, parse
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.labels import labels_of
from tests.manual import BLOCKS
from tests.tools.paths import TOP
from tests.unit.fleet.fleets import changed, check_fleet

PAGE = (TOP / "docs" / "fleets.md").read_text(encoding="utf-8")
FLEET: dict[str, Any] = yaml.safe_load(next(one.text for one in BLOCKS if one.page == "fleets" and "when:" in one.text))


def units(host: str) -> dict[str, Any]:
    (pool,) = FLEET["pools"]
    return render(pool, FLEET["profiles"][0], (pool["hosts"][host] or {}).get("bcd_labels"))


def test_the_example_applies_a_unit_only_to_matching_hosts() -> None:
    assert units("node-1") == {"iommu": {}, "kernel-modules": {"load": ["kvm_amd"]}}
    assert units("node-2") == {"iommu": {}}


def test_every_error_is_listed_with_its_path() -> None:
    policy = {"cpu": {"isolate": "0-3"}, "sharing": {"mode": "mps", "replicas": 49}}
    isolate, replicas = check_fleet(changed(FLEET, "pools.0.policy", policy))
    assert "$.pools[0].policy.cpu.isolate: isolate must not include CPU 0" in isolate
    assert "$.pools[0].policy.sharing.replicas: Invalid replicas 49." in replicas


def test_the_example_expressions_match_as_documented() -> None:
    table = PAGE.partition("| Expression |")[2].partition("\n\n")[0]
    expressions = re.findall(r"^\| (`.*?`(?:, `.*?`)*) \| ", table, re.MULTILINE)
    documented = [text for row in expressions for text in re.findall(r"`(.*?)`", row)]
    labels = {"gpu": False, "cpu.vendor": "amd", "slots": "4", "release": "1.30", "rack": "r 2"}
    assert len(documented) == 8
    assert [text for text in documented if not matches(parse(text), labels)] == []
    assert [text for text in documented if matches(parse(text), {"site": "ams"})] == [
        "not (gpu and rack == r9) or site == fra"
    ]


def test_the_example_pool_gives_the_documented_labels() -> None:
    (pool,) = FLEET["pools"]
    assert labels_of(pool, {"cpu.vendor": "intel"}) == {
        "cpu.vendor": "intel",
        "pool": "vm-fra",
        "site": "fra",
        "class": "vps-host",
    }
