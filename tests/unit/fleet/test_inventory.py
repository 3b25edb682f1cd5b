# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Assigning inventory hosts to the pools of a FleetConfig, and the resulting groups."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.inventory import (
    InventoryHost,
    Pool,
    assign_hosts,
    build_fleet,
    group_name,
    hosts_of,
    is_fleet,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.layout_waits import layout_waits

GATED = {"name": "gpus", "hostConfig": {"mig-layout": {"from": "pool", "when": "gpu == 'h100'"}}}


def pool(name: str, **more: Any) -> dict[str, Any]:
    return {"name": name, "site": "fra", "class": "host", **more}


def document(*pools: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"version": 1, "pools": list(pools), **more}


def earlier(pool: Any = None, labels: Any = None, *groups: str) -> InventoryHost:
    """A host of a source before."""
    return InventoryHost(True, pool, labels, frozenset(groups))


NEW = InventoryHost(False, None, None, frozenset())


def faults(config: Any, hosts: dict[str, InventoryHost], **before: str) -> list[tuple[str, str]]:
    return [(error.path, error.text) for error in assign_hosts(config, hosts, before, {})[1]]


@pytest.mark.parametrize(
    ("seen", "placed"),
    [
        (earlier(), []),
        (earlier("a"), ["h"]),
        (earlier(None, None, "bcd_pool_a", "all"), ["h"]),
        (earlier(None, {"gpu": "h100"}), ["h"]),
        (earlier(None, {"gpu": "a100"}), []),
        # A host of this or a later source: `select` and groups are for those before.
        (InventoryHost(False, None, {"gpu": "h100"}, frozenset({"bcd_pool_a"})), []),
        (InventoryHost(False, "a", None, frozenset()), ["h"]),
    ],
)
def test_hosts_are_assigned_to_pools(seen: InventoryHost, placed: list[str]) -> None:
    assert assign_hosts(document(pool("a", select="gpu == 'h100'")), {"h": seen}, {}, {}) == ({"a": placed}, [])


def test_hosts_are_ordered_by_the_document_and_then_the_inventory() -> None:
    config = document(pool("a", hosts={"z": None, "b": {}}), pool("c"))
    hosts = {"y": earlier("a"), "x": earlier("c"), "z": NEW, "b": NEW}
    assert assign_hosts(config, hosts, {}, {})[0] == {"a": ["z", "b", "y"], "c": ["x"]}


@pytest.mark.parametrize(
    ("pools", "seen", "path", "message"),
    [
        (
            [pool("a", hosts={"h": {}}), pool("b", select="not gpu")],
            earlier(),
            "$.pools[1].select",
            "pool 'a' (through $.pools[0].hosts.h) and pool 'b' (through $.pools[1].select)",
        ),
        (
            [pool("a", hosts={"h": {}}), pool("b")],
            earlier("b"),
            "$.pools[0].hosts.h",
            "pool 'a' (through $.pools[0].hosts.h) and pool 'b' (through its bcd_pool, 'b')",
        ),
        (
            [pool("a"), pool("b")],
            earlier("b", None, "bcd_pool_a"),
            "$.pools[0]",
            "pool 'a' (through its group bcd_pool_a) and pool 'b' (through its bcd_pool, 'b')",
        ),
        (
            [pool("a", hosts={"h": {}})],
            earlier("us"),
            "$.pools[0].hosts.h",
            "pool 'a' (through $.pools[0].hosts.h) and pool 'us' of us.fleet.yml (through its bcd_pool)",
        ),
    ],
)
def test_a_host_is_in_one_pool(pools: list[dict[str, Any]], seen: InventoryHost, path: str, message: str) -> None:
    [(at, text)] = faults(document(*pools), {"h": seen}, us="us.fleet.yml")
    assert at == path
    assert text == f"Host h is in {message}. Keep it in one pool."


@pytest.mark.parametrize("name", ["nowhere", 4, ["a"], {"a": 1}])
def test_an_unknown_pool_is_refused(name: Any) -> None:
    [(path, text)] = faults(document(pool("a")), {"h": earlier(name), "other": earlier("us")}, us="us.fleet.yml")
    assert path == "$.pools"
    assert text.startswith("Host h has bcd_pool ")
    assert "no pool has that name. Use one of the defined pools (a, us)" in text


def test_a_pool_name_used_by_another_document_is_refused() -> None:
    [(path, text)] = faults(document(pool("a")), {}, a="eu.fleet.yml")
    assert path == "$.pools[0].name"
    assert text == "Pool 'a' is also defined in eu.fleet.yml. Rename one of them."


def test_an_unread_neighbouring_file_reserves_no_pool_name() -> None:
    """Two documents of one directory, each a source of its own, may have one pool each in their own way."""
    beside = {"a": "staging.fleet.yml", "us": "us.fleet.yml"}
    hosts = {"h": earlier("us"), "here": earlier("a")}
    assert assign_hosts(document(pool("a")), hosts, {}, beside) == ({"a": ["here"]}, [])


@pytest.mark.parametrize("named", [earlier("a"), earlier("a", None, "bcd_pool_a"), earlier("")])
def test_a_host_assigned_twice_to_one_pool_is_listed_once(named: InventoryHost) -> None:
    config = document(pool("a", hosts={"h": {}, "": {}}, select="not gpu"))
    assert assign_hosts(config, {"h": named}, {}, {}) == ({"a": ["h"]}, [])


def test_the_documents_own_labels_are_not_reported_twice() -> None:
    config = document(pool("a", hosts={"h": {"bcd_labels": {"site": "ber"}}}))
    assert assign_hosts(config, {"h": InventoryHost(False, None, {"site": "ber"}, frozenset())}, {}, {})[1] == []


def test_an_invalid_select_matches_no_host() -> None:
    config = document(pool("a", select="gpu &&"), pool("b", select=5))
    assert assign_hosts(config, {"h": earlier(None, {"gpu": "x"})}, {}, {})[0] == {"a": [], "b": []}


def test_there_is_no_mig_gate_group_without_a_pool_layout() -> None:
    config = document(pool("a", hosts={"h": {}}))
    assert "bcd_mig_gate" not in build_fleet(config, {"h": NEW}, {"a": ["h"]}).members


def test_a_long_list_of_pools_is_shortened() -> None:
    pools = [pool(f"p{number:02}") for number in range(40)]
    [(_path, text)] = faults(document(*pools), {"h": earlier("nowhere")})
    assert "(p00, p01, " in text
    assert "p11 and 28 more), or remove" in text
    assert "p12" not in text


@pytest.mark.parametrize("label", [float("nan"), 16**5000, None, ["h100"]], ids=["nan", "large", "null", "list"])
def test_an_invalid_label_matches_no_select(label: Any) -> None:
    config = document(pool("a", select="gpu == 'h100' or gpu < 5 or gpu >= 5"))
    assert assign_hosts(config, {"h": earlier(None, {"gpu": label})}, {}, {}) == ({"a": []}, [])


@pytest.mark.parametrize(
    ("labels", "message"),
    [
        ({"site": "ber"}, "bcd_labels.site of host h: The label is 'ber', but the pool sets it to 'fra'"),
        (["gpu"], "bcd_labels of host h: "),
        ({4: "x"}, "bcd_labels of host h: A key is not a string: 4."),
    ],
)
def test_labels_of_other_sources_are_checked(labels: Any, message: str) -> None:
    [(path, text)] = faults(document(pool("a")), {"h": earlier("a", labels)})
    assert path == "$.pools[0]"
    assert text.startswith(message)


@pytest.mark.parametrize(
    "config",
    [
        None,
        [],
        {"pools": None},
        {"pools": [None, {"name": 4}, {"name": "a", "hosts": ["h"], "select": "(", "labels": 1}]},
        document(pool("a", hosts={"h": 4}, select=5)),
    ],
)
def test_document_errors_do_not_hide_host_errors(config: Any) -> None:
    assert ("$.pools" in dict(faults(config, {"h": NEW, "lost": earlier("b")}))) is True


@pytest.mark.parametrize(
    ("gpu", "state"),
    [("device-plugin", "present"), (True, "present"), (False, "absent"), ("dra", None), (None, None), ({}, None)],
)
def test_the_policy_sets_the_state_of_the_device_plugin(gpu: Any, state: str | None) -> None:
    fleet = build_fleet(document(pool("a", policy={"kubernetes": {"gpu": gpu}})), {}, {"a": []})
    assert fleet.variables["bcd_pool_a"].get("bcd_device_plugin_state") == state


@pytest.mark.parametrize(
    ("kubernetes", "state", "api"),
    [
        ({"gpuApi": "DRA"}, "present", "dra"),
        ({"gpu": False, "gpu_api": "dra"}, "absent", "dra"),
        ({"gpuApi": "devicePlugin"}, None, "device-plugin"),
        ({"gpu": True, "gpuApi": "v1"}, "present", "v1"),
    ],
)
def test_the_policy_chooses_the_api(kubernetes, state, api):
    variables = build_fleet(document(pool("a", policy={"kubernetes": kubernetes})), {}, {"a": []}).variables[
        "bcd_pool_a"
    ]
    assert variables.get("bcd_device_plugin_state") == state
    assert variables["bcd_device_plugin_policy_api"] == api


def test_groups_have_their_hosts_and_variables() -> None:
    config = document(
        pool("a.1", profile="gpus", hosts={"h1": {"x": 1}, "h2": {}}, labels={"gpu": "h100"}, policy={"iommu": {}}),
        {**pool("b"), "site": "ber.2"},
        profiles=[GATED],
    )
    hosts = {"h1": NEW, "h2": InventoryHost(False, None, {"gpu": "a100"}, frozenset())}
    placed, wrong = assign_hosts(config, hosts, {}, {})
    fleet = build_fleet(config, hosts, placed)
    assert wrong == []
    assert fleet.members == {
        "bcd_pool_a_1": ["h1", "h2"],
        "bcd_site_fra": ["h1", "h2"],
        "bcd_class_host": ["h1", "h2"],
        "bcd_pool_b": [],
        "bcd_site_ber_2": [],
        "bcd_mig_gate": ["h1"],  # of h2 the profile does not want a layout
    }
    assert fleet.variables["bcd_pool_a_1"] == {
        "bcd_pool": "a.1",
        "bcd_site": "fra",
        "bcd_class": "host",
        "bcd_pool_config": pool("a.1", profile="gpus", labels={"gpu": "h100"}, policy={"iommu": {}}),
        "bcd_profile_config": GATED,
        "bcd_converge_site": "fra",
    }
    assert fleet.variables["bcd_pool_b"]["bcd_profile_config"] is None
    assert fleet.empty == ["$.pools[1]"]


def test_group_names_contain_only_word_characters() -> None:
    assert group_name("pool", "a.b-c_1") == "bcd_pool_a_b_c_1"


@pytest.mark.parametrize(
    ("given", "is_ours"),
    [
        ({"version": 1}, True),
        ({"pools": []}, True),
        ({"$schema": "x"}, True),
        ({"plugin": "bettercompute.bcd.fleet"}, True),
        (None, True),  # unreadable: its name says what it is to be
        ([], True),
        ({"all": {"hosts": {}}}, False),
        ({"plugin": "ansible.builtin.constructed", "version": 1}, False),
    ],
)
def test_a_file_name_alone_does_not_make_a_fleet(given: Any, is_ours: bool) -> None:
    assert is_fleet(given) is is_ours


@pytest.mark.slow
def test_thousands_of_hosts_are_handled() -> None:
    pools = [pool(f"p{number}", select=f"rack == 'r{number}'") for number in range(40)]
    hosts = {f"h{number}": earlier(None, {"rack": f"r{number % 40}"}) for number in range(4000)}
    placed, wrong = assign_hosts(document(*pools), hosts, {}, {})
    assert len(placed["p7"]) == 100
    assert wrong == []


# -- what waits behind the gate


def gpu(index: int, layout: str, **more: Any) -> dict[str, Any]:
    return {"index": index, "uuid": f"GPU-{index}", "pci": "", "name": "H100", "layout": layout, **more}


FROM_POOL = {"name": "gpus", "hostConfig": {"mig-layout": {"from": "pool"}}}
WANTS = pool("g", policy={"migLayout": "all-1g.10gb"})
HELD = gpu(0, "7g.80gb", allocations=["a1", "a2"], processes=[{"pid": 7, "name": "train"}])


def test_a_kept_layout_reports_the_pending_layout_and_its_holders() -> None:
    looked = [HELD, gpu(1, "7g.80gb", allocations=[], processes=[])]
    assert layout_waits(WANTS, FROM_POOL, {}, looked) == (
        "The pool's layout all-1g.10gb is waiting for GPU 0 (allocation a1, allocation a2, process 7 (train)). "
        "The host keeps 7g.80gb until the first run after those GPUs are free."
    )


def test_holders_are_named_for_any_ansible_string_type() -> None:
    class Unsafe(str):
        """As ansible-core 2.16 marks all that a module returns."""

        __slots__ = ()

    marked = {key: Unsafe(value) if isinstance(value, str) else value for key, value in HELD.items()}
    message = layout_waits(WANTS, FROM_POOL, {}, [marked])
    assert "is waiting for GPU 0 (allocation a1, allocation a2, process 7 (train)). " in message


def test_gpus_with_different_layouts_each_keep_theirs() -> None:
    message = layout_waits(WANTS, FROM_POOL, {}, [HELD, gpu(1, "off")])
    assert "The host keeps each GPU's current layout until" in message


@pytest.mark.parametrize(
    ("profile", "gpus"),
    [
        (FROM_POOL, [gpu(0, "7g.80gb")]),  # nobody uses it
        (FROM_POOL, None),  # nobody looked
        (None, [HELD]),  # no layout of the pool's
    ],
)
def test_no_message_is_given_if_no_layout_waits(profile: Any, gpus: Any) -> None:
    assert layout_waits(WANTS, profile, {}, gpus) == ""


def test_a_list_of_hosts_means_the_same_as_a_mapping() -> None:
    listed = ["gpu-[1:2]", {"gpu-2": {"a": 1}}, {"gpu-2": {"b": 2}}, "gpu-2"]
    entries = hosts_of(Pool("$.pools[0]", "a", {"hosts": listed}))
    assert {name: entry.variables for name, entry in entries.items()} == {"gpu-1": {}, "gpu-2": {"a": 1, "b": 2}}
