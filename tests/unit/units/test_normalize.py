# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ordinary spellings of settings give the same settings as the clean form; ambiguous ones name their cause."""

from __future__ import annotations

import copy

import pytest
from hypothesis import given, reject
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import (
    merge_units,
    normalize_settings,
    normalize_units,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import (
    fields_of,
    refusal,
)

CLUSTER = {"apiServer": "https://10.0.0.1:6443", "caCertSha256": "sha256:" + "ab" * 32}
FIRST_GPU = {"select": {"index": 0}}
SPELLINGS = [
    ("iommu", None, {}),
    ("iommu", {"passthrough": None}, {}),
    ("iommu", {"passthrough": "No"}, {"passthrough": False}),
    ("iommu", '{"passthrough": 1}', {"passthrough": True}),
    ("sysctl", {"vm.swappiness": None, "kernel.x": "010"}, {"kernel.x": "010"}),
    ("kernel-modules", {"load": "tun"}, {"load": ["tun"]}),
    ("kernel-modules", {"load": "tun, kvm\nvfio"}, {"load": ["tun", "kvm", "vfio"]}),
    ("kernel-modules", {"load": '["tun"]', "blacklist": [8139]}, {"load": ["tun"], "blacklist": ["8139"]}),
    ("kernel-modules", {"options": {"kvm": ["a=1", "b=2"], "tun": None}}, {"options": {"kvm": "a=1 b=2"}}),
    ("hugepages", {"pages2m": "16", "perNuma": "True"}, {"pages2m": 16, "perNuma": True}),
    ("hugepages", {"pages_2m": 16.0, "per_numa": "yes"}, {"pages2m": 16, "perNuma": True}),
    ("hugepages", {"pages1G": "4, 8"}, {"pages1g": [4, 8]}),
    ("hugepages", {"pages1g": ("4", 8)}, {"pages1g": [4, 8]}),
    ("hugepages", {"pages2m": "[512,512]"}, {"pages2m": [512, 512]}),
    ("cpu", {"isolate": "2-3, 6-7"}, {"isolate": "2-3,6-7"}),
    ("cpu", {"isolate": "2 - 3 6-N"}, {"isolate": "2-3,6-N"}),
    ("cpu", {"isolate": [2, "6-7"]}, {"isolate": "2,6-7"}),
    ("cpu", {"isolate": 4, "governor": "\ufeffperformance\r\n"}, {"isolate": "4", "governor": "performance"}),
    ("cpu", {"isolate": ""}, {"isolate": ""}),
    ("nvidia-driver", {"branch": 580, "version": None}, {"branch": "580"}),
    ("nvidia-driver", {"branch": "R580", "open": "false"}, {"branch": "580", "open": False}),
    ("gpu-settings", {"powerLimitWatts": "500"}, {"powerLimitWatts": 500}),
    ("gpu-settings", {"power_limit_watts": "500.00 W", "ecc": "Enabled"}, {"powerLimitWatts": 500, "ecc": True}),
    (
        "gpu-settings",
        {"gpus": {"select": {"index": "0", "uuid": None}, "power_limit_watts": "300"}},
        {"gpus": [{**FIRST_GPU, "powerLimitWatts": 300}]},
    ),
    ("mig-layout", {"layout": ["3g.40gb", "3g.40gb"]}, {"layout": "3g.40gb,3g.40gb"}),
    ("mig-layout", {"layout": {"MIG 3g.40gb": "2"}}, {"layout": {"3g.40gb": 2}}),
    ("mig-layout", {"layout": "nvidia.com/mig-1g.10gb.me, 3g.40GB"}, {"layout": "1g.10gb+me, 3g.40gb"}),
    ("mig-layout", {"layout": "all-1g.10gb.me"}, {"layout": "all-1g.10gb+me"}),
    ("mig-layout", {"layout": "all-disabled"}, {"layout": "off"}),
    ("mig-layout", {"layout": "False"}, {"layout": "off"}),
    ("mig-layout", {"gpus": [{**FIRST_GPU, "layout": "all-enabled"}]}, {"gpus": [{**FIRST_GPU, "layout": "empty"}]}),
    ("gpu-sharing", {"mode": "time-slicing", "replicas": "4"}, {"mode": "timeslice", "replicas": 4}),
    ("gpu-sharing", {"mode": "MPS"}, {"mode": "mps"}),
    ("container-toolkit", {"runtimes": "CRI-O, docker"}, {"runtimes": ["crio", "docker"]}),
    (
        "k8s-join",
        {"api_server": CLUSTER["apiServer"], "caCertSHA256": CLUSTER["caCertSha256"] + "\n", "taints": "a:NoSchedule"},
        {**CLUSTER, "taints": ["a:NoSchedule"]},
    ),
    (
        "k8s-join",
        {**CLUSTER, "labels": {"rack": 7, "gpu": True}, "kubernetes_version": 1.34},
        {**CLUSTER, "labels": {"rack": "7", "gpu": "true"}, "kubernetesVersion": "1.34"},
    ),
]


@pytest.mark.parametrize(("unit", "written", "clean"), SPELLINGS)
def test_an_ordinary_spelling_gives_the_clean_form(unit, written, clean):
    assert refusal(unit, clean) == ""
    assert repr(normalize_settings(unit, written)) == repr(clean)  # repr tells 1 from True
    assert normalize_settings(unit, clean) == clean


@pytest.mark.parametrize(
    ("unit", "written", "cause"),
    [
        ("k8s-join", {**CLUSTER, "kubernetesVersion": 1.30}, "1.30 becomes 1.3"),
        ("nvidia-driver", {"version": 550.120}, "Quote it"),
        ("gpu-settings", {"gpus": {"select": {"pci": 1020.0}, "ecc": True}}, "Quote it"),
        ("hugepages", {"pages2m": "16,384"}, "thousands separator"),
        ("hugepages", {"pages2m": "1G"}, "pages2m must be an integer or a list, not a string ('1G')"),
        ("hugepages", {"pages2m": ""}, "pages2m must be an integer or a list, not a string ('')"),
        ("hugepages", {"pagez": None}, "'pagez'"),
        ("kernel-modules", {"load": " "}, "load must be a list, not a string"),
        ("gpu-settings", {"powerLimitWatts": "499.5 W"}, "'499.5 W'"),
        ("iommu", {"passthrough": "maybe"}, "'maybe'"),
        (
            "mig-layout",
            {"layout": 0},
            "invalid profile '0'",
        ),  # nvidia-smi's ID of the largest profile must not read as off
        ("mig-layout", {"layout": []}, "is empty"),
        ("mig-layout", {"layout": {"1g.10gb": 2, "3g.40gb": None}}, "count null for '3g.40gb'"),
        ("k8s-join", {**CLUSTER, "labels": {"gpu": None}}, "'gpu'"),
    ],
)
def test_an_ambiguous_value_is_refused_with_its_cause(unit, written, cause):
    assert cause in refusal(unit, normalize_settings(unit, written))


def test_unit_names_take_any_spelling_and_a_typo_stays():
    units = {"kernel_modules": {}, "fabricManager": {}, "k8s-jion": {"x": "1"}}
    assert normalize_units(units) == {"kernel-modules": {}, "fabric-manager": {}, "k8s-jion": {"x": "1"}}


@pytest.mark.parametrize(
    ("units", "spellings"),
    [
        ({"k8s_join": {}, "k8s-join": {}}, "'k8s_join' and 'k8s-join'"),
        ({"hugepages": {"perNuma": True, "per_numa": None}}, "hugepages: 'perNuma' and 'per_numa'"),
    ],
)
def test_two_spellings_of_one_key_are_an_error(units, spellings):
    with pytest.raises(Refused, match=spellings):
        normalize_units(units)


def test_overrides_merge_mappings_replace_lists_and_remove_nulls():
    units = {
        "sysctl": {"vm.swappiness": 10, "vm.overcommit_memory": 1},
        "kernel_modules": {"load": ["tun"], "options": {"kvm": "a=1", "tun": "b=1"}},
        "hugepages": {"pages2m": 16, "perNuma": True},
        "iommu": None,
        "k8s-join": {"labels": {"a": "1", "b": "2"}},
    }
    overrides = {
        "sysctl": {"vm.swappiness": 5, "vm.overcommit_memory": None},
        "kernel-modules": {"load": "vfio", "options": {"kvm": None}},
        "hugepages": {"per_numa": None},
        "iommu": None,
        "cpu": {"isolate": 4},
        "k8s_join": {"labels": {"a": None, "c": 3}},
    }
    units_before = copy.deepcopy(units)
    overrides_before = copy.deepcopy(overrides)

    assert merge_units(units, overrides) == {
        "sysctl": {"vm.swappiness": 5},
        "kernel-modules": {"load": ["vfio"], "options": {"tun": "b=1"}},
        "hugepages": {"pages2m": 16},
        "cpu": {"isolate": "4"},
        "k8s-join": {"labels": {"b": "2", "c": "3"}},
    }
    assert units == units_before
    assert overrides == overrides_before


def test_a_mistyped_removal_is_kept_for_the_check_to_refuse():
    merged = merge_units({"iommu": {}}, {"k8s-jion": None, "iommu": {"pasthrough": None}})
    assert merged == {"k8s-jion": {}, "iommu": {"pasthrough": None}}


KEYS = st.sampled_from(
    sorted({"select", "index", *(name for unit in ORDER for field in fields_of(unit) for name in field[:2])})
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text('0123456789, -[]{}".gbW', max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=3),
    max_leaves=8,
)


@pytest.mark.sampled
@pytest.mark.parametrize("unit", ORDER)
@given(data=st.data())
def test_any_value_is_accepted_in_a_stable_form_or_refused(unit, data):
    names = st.sampled_from([field.option for field in fields_of(unit)] or ["none"])
    try:
        settings = normalize_settings(unit, data.draw(st.dictionaries(names, VALUES, max_size=2)))
    except Refused:  # two spellings of one key
        reject()
    assert refusal(unit, settings) or normalize_settings(unit, settings) == settings


@pytest.mark.parametrize(
    ("given", "kept"), [(False, {}), ("no", {}), ("None", {}), (True, {"repository": "vendor"})], ids=str
)
def test_a_repository_may_be_a_boolean(given, kept):
    assert normalize_settings("container-toolkit", {"repository": given}) == kept
    units = {"container-toolkit": {"repository": "vendor"}}
    assert merge_units(units, {"container-toolkit": {"repository": given}}) == {"container-toolkit": kept}
