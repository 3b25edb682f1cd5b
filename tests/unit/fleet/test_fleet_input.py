# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""FleetConfig input: spellings, ranges, overrides, limits, and mistakes that must not remove a unit."""

from __future__ import annotations

import json

import pytest
import yaml
from ansible.inventory.data import InventoryData
from ansible.parsing.dataloader import DataLoader

from ansible_collections.bettercompute.bcd.plugins.inventory import fleet as plugin
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.config import (
    expand_hosts,
    host_limit_errors,
    validate_fleet,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.document import decode, text_errors
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.errors import InvalidInput
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_units import render
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.inventory import (
    InventoryHost,
    assign_hosts,
    build_fleet,
    hosts_of,
    is_fleet,
    pools_of,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.sources import missed_fleet
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.section_action import _may_take_layout
from tests.unit.fleet.fleets import CLUSTER, POOL, TYPED, WHOLE, changed, check_fleet

NEW = InventoryHost(False, None, None, frozenset())


def refusal(path, capsys):
    """Return what the inventory plugin prints when it refuses a file."""
    with pytest.raises(SystemExit) as ended:
        plugin.InventoryModule().parse(InventoryData(), DataLoader(), str(path))
    assert ended.value.code == 4
    return " ".join(capsys.readouterr().err.split())


def test_other_spellings_render_the_same_units():
    labels = {"cpu.vendor": "amd"}
    clean = render(WHOLE["pools"][0], WHOLE["profiles"][0], labels)
    assert len(clean) == 11
    assert json.dumps(render(TYPED["pools"][0], TYPED["profiles"][0], labels)) == json.dumps(clean)


def test_other_spellings_pass_the_mig_gate():
    hosts = {"node-1": NEW, "node-2": NEW}
    assert build_fleet(TYPED, hosts, {"gpu-fra": [*hosts]}).members["bcd_mig_gate"] == ["node-1", "node-2"]
    assert _may_take_layout({"group_names": [], "bcd_profile_config": TYPED["profiles"][0]})


@pytest.mark.parametrize(
    ("sizes", "setting"),
    [(["2M", "2MB", "2MiB", "2048kB", "2048 kB", "2m"], "pages2m"), (["1G", "1GiB", "1024M", "1048576kB"], "pages1g")],
)
def test_page_size_spellings_are_accepted(sizes, setting):
    for size in sizes:
        assert render({"policy": {"hugepages": {"size": size, "count": 2}}}) == {"hugepages": {setting: 2}}


@pytest.mark.parametrize(
    ("where", "value", "text"),
    [
        ("pools.0.policy.huge_pages.per_numa", "maybe", "perNuma"),
        ("pools.0.policy.huge_pages.count", "many", "count"),
        ("pools.0.policy.kernel_modules.load", "tun, a/b", "a/b"),
        ("pools.0.policy.mig_layout", "all-one", "invalid profile"),
        ("pools.0.policy.kubernetes.kubernetes_version", 1.30, "Quote it"),
        ("profiles.0.host_config.nvidia_driver.open", "maybe", "open"),
        ("pools.0.site", 1, "put it in quotes"),
    ],
)
def test_an_error_is_at_the_key_as_written(where, value, text):
    [error] = validate_fleet(changed(TYPED, where, value))
    assert error.path == "$." + where.replace(".0", "[0]")
    assert text in error.text


@pytest.mark.parametrize(
    ("where", "value"),
    [
        ("profiles.0.hostConfig", {}),
        ("profiles.0.host_config.nvidia-driver", {"branch": "580"}),
        ("pools.0.policy.kernelModules", {}),
        ("pools.0.policy.huge_pages.perNuma", True),
        ("pools.0.policy.kubernetes.apiServer", "https://192.0.2.1"),
    ],
)
def test_two_spellings_of_a_key_are_refused(where, value):
    found = validate_fleet(changed(TYPED, where, value))
    assert [error.path for error in found if "two spellings" in error.text] == [
        "$." + where.rpartition(".")[0].replace(".0", "[0]")
    ]


def test_a_null_iommu_in_the_policy_adds_the_unit():
    profile = {"hostConfig": {"cpu": {"isolate": "4-7"}}}
    assert render({"policy": {"iommu": None}}, profile) == {"cpu": {"isolate": "4-7"}, "iommu": {}}


@pytest.mark.parametrize("cluster", [None, dict.fromkeys(CLUSTER)])
def test_a_null_cluster_does_not_remove_the_join(cluster):
    with pytest.raises(InvalidInput, match="has no value"):
        render({"policy": {"kubernetes": cluster}})


@pytest.mark.parametrize("word", ["1.30", "yes", "True", "010", "01"])
def test_an_unquoted_label_does_not_drop_a_unit(word):
    profile = {"hostConfig": {"iommu": {"when": f"release == '{word}'"}}}
    assert render(POOL, profile, {"release": word}) == {"iommu": {}}
    assert render(POOL, profile, {"release": 7}) == {}
    labels = yaml.safe_load(f"release: {word}")
    with pytest.raises(InvalidInput, match=f"how YAML reads an unquoted {word}"):
        render(POOL, profile, labels)
    document = {"pools": [{**POOL, "select": f"release == '{word}'"}]}
    [error] = assign_hosts(document, {"h": InventoryHost(True, None, labels, frozenset())}, {}, {})[1]
    assert error.path == "$.pools[0].select"


# Overrides

PROFILE = {
    "hostConfig": {
        "sysctl": {"vm.swappiness": 10, "vm.max_map_count": 262144, "fs.file-max": 100000},
        "nvidia-driver": {"branch": "580", "when": "gpu"},
        "iommu": {},
    }
}


def test_a_pool_overrides_its_profile():
    overrides = {"sysctl": {"vm.swappiness": 1, "fs.file-max": None, "net.ipv4.ip_forward": 1}, "iommu": None}
    assert render({"overrides": overrides}, PROFILE) == {
        "sysctl": {"vm.swappiness": 1, "vm.max_map_count": 262144, "net.ipv4.ip_forward": 1}
    }
    assert render({"overrides": {"sysctl": {"vm.swappiness": 1}}}) == {"sysctl": {"vm.swappiness": 1}}


def test_an_override_follows_the_when_of_its_unit():
    pool = {"overrides": {"nvidia_driver": {"branch": 570}}}
    assert render(pool, PROFILE, {"gpu": True})["nvidia-driver"] == {"branch": "570"}
    assert "nvidia-driver" not in render(pool, PROFILE)


def test_the_merged_unit_is_checked():
    with pytest.raises(InvalidInput, match=r"\$\.pool\.overrides\.nvidia_driver: "):
        render({"overrides": {"nvidia_driver": {"branch": None}}}, PROFILE, {"gpu": True})


# Host ranges


@pytest.mark.parametrize(
    ("pattern", "hosts"),
    [
        ("gpu-[01:04]", "gpu-01 gpu-02 gpu-03 gpu-04"),
        ("n[1:5:2].example.com", "n1.example.com n3.example.com n5.example.com"),
        ("r[a:b]-[9:10]", "ra-9 ra-10 rb-9 rb-10"),
        ("2001:db8::1", "2001:db8::1"),
    ],
)
def test_host_ranges_are_expanded(pattern, hosts):
    assert expand_hosts(pattern) == hosts.split()


@pytest.mark.parametrize(
    "pattern", ["g[4:1]", "g[01-04]", "g[1,3]", "g[01:4]", "g[1:4:0]", "g[a:4]", "g[1:4", "g[1:4]:22", "g[0:999999999]"]
)
def test_an_invalid_range_is_refused(pattern):
    [error] = validate_fleet(changed(WHOLE, "pools.0.hosts", {pattern: None}))
    assert error.path == f"$.pools[0].hosts['{pattern}']"
    assert "host range" in error.text


def test_a_name_with_brackets_that_is_no_range_stays_one_host():
    hosts = {"gpu[old]": {"ansible_host": "{{ address }}"}, "[2001:db8::1]": None, "g[1:2]": {"ansible_host": "jump"}}
    document = changed(WHOLE, "pools.0.hosts", hosts)
    assert validate_fleet(document) == []
    assert list(hosts_of(pools_of(document)[0])) == ["gpu[old]", "[2001:db8::1]", "g1", "g2"]


def test_ranges_of_two_pools_must_not_overlap():
    pools = [{**POOL, "hosts": {"g[1:4]": None}}, {**POOL, "name": "two", "hosts": {"g[4:8]": None}}]
    [line] = check_fleet({"version": 1, "pools": pools})
    assert "$.pools[1].hosts['g[4:8]']: Host g4 is already in $.pools[0]" in line


# Limits and the text


def test_hosts_are_counted_over_all_pools():
    assert host_limit_errors({"a": {"a[1:60000]": None}, "b": {"b[1:40000]": None}}) == []
    [error] = host_limit_errors({"a": {"a[1:60000]": None}, "b": {"b[0:40000]": None}})
    assert error.path == "b"
    assert "more than 100000 hosts" in error.text
    [error] = host_limit_errors({"a": {"a[1:60000]": dict.fromkeys(range(20))}})
    assert "more than 1000000 host variables" in error.text


def test_aliases_count_with_their_depth_and_length():
    chain = "a0: &a0 []\n" + "".join(f"a{at}: &a{at} [*a{at - 1}]\n" for at in range(1, 70))
    assert "nested deeper than 64 levels" in text_errors(chain)[0].text
    copies = f"a: &a {'x' * 100_000}\nb: [{'*a, ' * 1000}]"
    assert "more than 1000000 values" in text_errors(copies)[0].text


NOT_FINITE = "Expected a finite number within a setting's range, got"
HOSTILE = {
    "aliases": (
        "version: 1\na0: &a0 {x: 1}\n"
        + "".join(f"a{at}: &a{at} [{', '.join([f'*a{at - 1}'] * 9)}]\n" for at in range(1, 30)),
        "$: The document has more than 1000000 values",
    ),
    "itself": ("version: 1\nself: &a [*a, *a]\n", "$: The document has more than 1000000 values"),
    "digits": ("version: " + "9" * 5000, "$: "),
    "hexadecimal": ("version: 0x" + "f" * 5000, f"$.version: {NOT_FINITE} a number of more than 30 digits"),
    "nan": ("version: 1\npools: [{name: a, site: .nan, class: 2026-01-01}]", f"$.pools[0].site: {NOT_FINITE} nan"),
    "deep": ("version: 1\npools: " + "[" * 100000, "$: The document is nested deeper than 64 levels"),
}


@pytest.mark.parametrize(("text", "message"), HOSTILE.values(), ids=list(HOSTILE))
def test_a_hostile_document_is_rejected_early(tmp_path, capsys, text, message):
    (tmp_path / "fleet.yml").write_text(text, encoding="utf-8")
    assert f"INVALID_INPUT: {message}" in refusal(tmp_path / "fleet.yml", capsys)


def test_a_large_file_is_refused_unread(tmp_path, capsys):
    with open(tmp_path / "fleet.yml", "wb") as file:
        file.truncate(33 << 20)
    assert "larger than 32 MiB" in refusal(tmp_path / "fleet.yml", capsys)


def test_another_encoding_is_refused_with_its_line():
    with pytest.raises(InvalidInput, match="Line 2 is not valid UTF-8"):
        decode("version: 1\n# Zürich\n".encode("cp1252"))


@pytest.mark.parametrize(
    ("text", "cause"), [("pools:\n\t- a\n", "tab in line 2"), ("version:\xa01\npools:\n", "no-break space in line 1")]
)
def test_an_invisible_character_is_named(text, cause):
    assert cause in text_errors(text)[0].text


def test_the_name_may_be_in_capitals(tmp_path):
    (tmp_path / "Fleet.YML").touch()
    assert plugin.InventoryModule().verify_file(str(tmp_path / "Fleet.YML"))


def test_a_vault_value_is_refused_without_being_decrypted(tmp_path, capsys):
    vaulted = '!vault "$ANSIBLE_VAULT;1.1;AES256\\n3061"'
    text = f"version: 1\nprofiles: [{{name: p, hostConfig: {{sysctl: {{vm.swappiness: {vaulted}}}}}}}]"
    (tmp_path / "fleet.yml").write_text(text)
    assert "sysctl['vm.swappiness']: A !vault value is not allowed here" in refusal(tmp_path / "fleet.yml", capsys)


def test_a_mistyped_plugin_is_still_a_fleet():
    assert is_fleet({"plugin": "bettercompute.bcd.flet", "version": 1, "pools": []})


# A FleetConfig that did not reach a host


@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
@pytest.mark.parametrize("source", ["", "eu.fleet.yml"])
def test_an_unread_fleet_is_noticed(tmp_path, source, dump):
    path = tmp_path / "eu.fleet.yml"
    path.write_text(dump(WHOLE))
    variables = {"ansible_inventory_sources": ["h1,", str(tmp_path / source)]}
    assert f"{path} is an inventory source but was not read" in missed_fleet(variables)
    assert missed_fleet({**variables, "bcd_fleet_sources": [str(path.resolve())]}) == ""
    path.write_text(dump({"all": {"vars": {"version": 1}, "children": {"pools": {}}}}))
    assert missed_fleet(variables) == ""


def test_a_pool_that_was_named_too_late_is_noticed():
    variables = {"bcd_fleet_sources": ["/fleet.yml"], "groups": {"bcd_pool_gpu_fra": []}}
    assert "read before that was set" in missed_fleet({**variables, "bcd_pool": "gpu-fra"})
    assert missed_fleet({**variables, "bcd_pool": "only-for-reboots"}) == ""
