# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The instances that the mig-layout unit changes, keeps and reports on simulated machines."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout import goal
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.placement import place
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.state import QUERIED
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT
from tests.gpu import cards
from tests.gpu.model import Fault
from tests.unit.fakes import promises
from tests.unit.fakes.mig_hosts import (
    A30,
    ALL,
    H100,
    L40S,
    RTX,
    SERVICE,
    commands,
    converge_layout,
    host_of,
    made,
    with_parts,
)


def test_two_gpus_get_seven_instances_each() -> None:
    host = host_of(H100, H100)
    done = promises.check_is_truthful(UNIT, lambda: host, ALL)
    assert done.state == "converged"
    assert done.changed is True
    assert done.failure is None
    assert done.pending == ()
    assert [host.machine.instances(gpu) for gpu in (0, 1)] == [["1g.10gb"] * 7] * 2
    assert {step.disruption for step in done.steps if "GPU " in step.action} == {"gpu"}
    promises.second_pass_is_quiet(UNIT, host, ALL)


def test_a_gpu_that_has_its_layout_is_untouched() -> None:
    host = host_of(H100, H100)
    made(host, 0, "3g.40gb", "2g.20gb", "1g.10gb", "1g.10gb")
    before = host.machine.cards[0].instances
    done = converge_layout(host, {"layout": "2g.20gb,1g.10gb:2,3g.40gb"})
    assert done.state == "converged"
    assert host.machine.cards[0].instances == before
    assert host.machine.instances(1) == ["1g.10gb", "1g.10gb", "2g.20gb", "3g.40gb"]
    uuid = host.machine.cards[0].uuid
    assert [call for call in commands(host) if uuid in call] == []


def test_instances_in_both_layouts_are_kept() -> None:
    host = host_of(H100)
    made(host, 0, "3g.40gb", "2g.20gb", "1g.10gb", "1g.10gb")
    kept = {gi.id: gi.profile for gi in host.machine.cards[0].instances if gi.profile == 9}
    done = converge_layout(host, {"layout": "3g.40gb,1g.10gb:4"})
    assert done.state == "converged"
    assert host.machine.instances(0) == ["1g.10gb"] * 4 + ["3g.40gb"]
    assert {gi.id: gi.profile for gi in host.machine.cards[0].instances if gi.profile == 9} == kept
    destroyed = [call for call in commands(host) if "-dgi" in call]
    assert len(destroyed) == 1
    assert destroyed[0].endswith("-dgi -gi 3")


def test_blocking_instances_are_cleared_and_reported() -> None:
    """Three 1g.10gb at 0, 1 and 5: a 3g.40gb needs 4 to 7 (or 0 to 3)."""
    host = host_of(H100)
    card = host.machine.cards[0]
    card.mig = card.mig_pending = True
    for start in (0, 1, 5):
        assert host.machine.smi(("nvidia-smi", "mig", "-i", "0", "-cgi", f"1g.10gb:{start}", "-C"))[0] == 0
    done = converge_layout(host, {"layout": "3g.40gb,1g.10gb:3"})
    assert done.state == "converged"
    assert any("fits only after destroying 12" in step.action for step in done.steps)
    assert {gi.start for gi in card.instances} >= {0, 1, 4}
    assert [call.split("-dgi ")[1] for call in commands(host) if "-dgi" in call] == ["-gi 12"]


@pytest.mark.parametrize(
    ("layout", "why"),
    [
        ("3g.40gb:2,1g.10gb", "3g.40gb has size 4 and can start at 0, 4; 1g.10gb has size 1 and can start at 0,"),
        ("3g.40gb:2,1g.10gb", "Layout 3g.40gb:2,1g.10gb does not fit on GPU 1"),  # a 3g takes half of the memory
        ("4g.40gb:2", "fits at most 1 4g.40gb instance(s), but the layout needs 2."),
        ("1c.3g.40gb:7", "fits at most 2 3g.40gb instance(s), but the layout needs 3."),
        ("1g.10gb+me:2", "fits at most 1 1g.10gb+me instance(s)"),
        ("1g.5gb:7", "has no profile 1g.5gb"),  # of another product
        ("all-1g.5gb", "has no profile 1g.5gb"),
        ("1g.24gb+gfx", "has no profile 1g.24gb+gfx"),
    ],
)
def test_a_layout_that_does_not_fit_one_gpu_is_refused_before_any_change(layout: str, why: str) -> None:
    host = host_of(A30, H100)
    made(host, 1, "7g.80gb")
    done = converge_layout(host, {"gpus": [{"select": {"index": 0}, "layout": "all-1g.6gb"}], "layout": layout})
    assert done.state == "failed"
    assert host.calls == []
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert why in done.failure.message
    assert host.machine.instances(1) == ["7g.80gb"]


def test_the_first_matching_selector_gives_the_layout() -> None:
    host = host_of(H100, A30, H100, H100)
    last = host.machine.cards[3].uuid
    settings = {
        "layout": {"1g.10gb": 2},
        "gpus": [
            {"select": {"uuid": last}, "layout": "empty"},
            {"select": {"model": "*A30"}, "layout": "2g.12gb+1g.6gb:2"},
            {"select": {"pci": "0000:17:00.0"}, "layout": False},
        ],
    }
    done = promises.check_is_truthful(UNIT, lambda: host, settings)
    assert done.state == "converged"
    assert [host.machine.instances(gpu) for gpu in range(4)] == [
        [], ["1g.6gb", "1g.6gb", "2g.12gb"], ["1g.10gb", "1g.10gb"], [],
    ]  # fmt: skip
    assert [card.mig for card in host.machine.cards] == [False, True, True, True]


def test_a_selector_without_a_gpu_is_refused_once_nvidia_smi_answers() -> None:
    host = host_of(H100, L40S)
    uuids, pcis = [card.uuid for card in host.machine.cards], [card.pci for card in host.machine.cards]
    for select, why in (
        ({"index": 7}, "gpus[0].select (index 7) matches no GPU. This host's GPUs have the indexes 0, 1."),
        ({"model": "*A100*"}, "GPUs have the models NVIDIA H100 80GB HBM3, NVIDIA L40S."),
        ({"pci": "0000:99:00.0"}, f"GPUs have the PCI addresses {', '.join(pcis)}."),
        (
            {"uuid": f"GPU-{'0' * 8}-9999-4999-8999-{'9' * 12}"},
            f"GPUs have the UUIDs {', '.join(uuids)}.",
        ),
        ({"model": "*L40S*"}, "matches only GPUs that do not support MIG: GPU 1 (NVIDIA L40S"),
    ):
        done = converge_layout(host, {"gpus": [{"select": select, "layout": "all-1g.10gb"}]})
        assert done.failure is not None
        assert done.failure.reason == "Refused"
        assert done.failure.retryable is False
        assert why in done.failure.message
    assert host.calls == []
    host.machine.unload()
    waits = converge_layout(host, {"gpus": [{"select": {"index": 7}, "layout": "all-1g.10gb"}]})
    assert waits.state == "progressing"
    assert [wait.reason for wait in waits.pending] == ["NotReady"]


def test_gpus_without_mig_are_skipped_with_a_note() -> None:
    host = host_of(L40S, H100)
    done = converge_layout(host, ALL)
    assert done.state == "converged"
    assert any("NVIDIA L40S" in note and "does not support MIG" in note for note in done.notes)
    assert host.machine.instances(1) == ["1g.10gb"] * 7


def test_profile_attributes_and_a_twelve_unit_grid_are_supported() -> None:
    host = host_of(RTX)
    settings = {"layout": "2g.48gb,1g.24gb+me,1g.24gb-me"}
    assert converge_layout(host, settings).state == "converged"
    assert sorted(host.machine.instances(0)) == ["1g.24gb+me", "1g.24gb-me", "2g.48gb"]
    assert converge_layout(host, {"layout": {"1g.24gb+gfx": 4}}).state == "converged"
    assert host.machine.instances(0) == ["1g.24gb+gfx"] * 4


def test_compute_slices_share_an_instance() -> None:
    host = host_of(H100)
    settings = {"layout": "2c.3g.40gb,1c.3g.40gb,1g.10gb:2"}
    done = promises.check_is_truthful(UNIT, lambda: host, settings)
    assert done.state == "converged"
    assert host.machine.instances(0) == ["1g.10gb", "1g.10gb", "3g.40gb: 2c 1c"]
    promises.second_pass_is_quiet(UNIT, host, settings)
    fewer = converge_layout(host, {"layout": "1c.3g.40gb,1g.10gb:2"})
    assert fewer.state == "converged"
    assert host.machine.instances(0) == ["1g.10gb", "1g.10gb", "3g.40gb: 1c"]
    assert not [call for call in commands(host)[-1:] if "-dgi" in call]
    whole = converge_layout(host, {"layout": "3g.40gb,1g.10gb:2"})
    assert whole.state == "converged"
    assert host.machine.instances(0) == ["1g.10gb", "1g.10gb", "3g.40gb"]


def test_off_clears_the_gpu_and_turns_the_mode_off() -> None:
    host = host_of(H100)
    made(host, 0, "4g.40gb", "3g.40gb")
    done = promises.check_is_truthful(UNIT, lambda: host, {"layout": "off"})
    assert done.state == "converged"
    assert host.machine.instances(0) == []
    assert host.machine.cards[0].mig is False
    assert host.text(SERVICE) is None
    promises.second_pass_is_quiet(UNIT, host, {"layout": "off"})


def test_steps_on_gpus_are_held_back_by_max_disruption() -> None:
    host = host_of(H100)
    held = converge_layout(host, ALL, max_disruption="service")
    assert held.state == "progressing"
    assert {wait.reason for wait in held.pending} == {"HeldBack"}
    assert commands(host) == []


@pytest.mark.parametrize(("old", "new"), [("off", "7g.80gb"), ("7g.80gb", "3g.40gb"), ("7g.80gb", "off")])
def test_a_boot_does_not_apply_a_layout_that_was_held_back(old, new) -> None:
    host = host_of(H100)
    converge_layout(host, {"layout": old})
    before = host.machine.instances(0)
    converge_layout(host, {"layout": new}, max_disruption="service")
    host.boot()
    assert host.machine.instances(0) == before


# -- busy


def test_a_busy_gpu_is_left_alone_and_the_others_are_partitioned() -> None:
    host = host_of(H100, H100, H100)
    made(host, 1, "1g.10gb")
    host.machine.occupy(1, pid=4242, name="python3", gi=host.machine.cards[1].instances[0].id)
    hold = {"kind": "bcd.dev/gpu", "devices": [{"name": host.machine.cards[2].uuid}]}
    host.put("/etc/cdi/bcd-alloc7.json", json.dumps(hold))
    planned = converge_layout(host, {"layout": "7g.80gb"}, check=True)
    done = converge_layout(host, {"layout": "7g.80gb"})
    assert [wait.message for wait in planned.pending] == [wait.message for wait in done.pending]
    assert [host.machine.instances(gpu) for gpu in range(3)] == [["7g.80gb"], ["1g.10gb"], []]
    (wait,) = done.pending
    held = host.machine.cards[2].uuid
    assert done.state == "progressing"
    assert wait.reason == "Busy"
    assert wait.message.startswith(
        f"mig-layout: {held} holds allocations and workloads use GPU 1; they are repartitioned once those end. "
    )
    assert "process 4242 (python3)" in wait.message
    assert "alloc7" in wait.message
    assert done.extra_results["blocked_by"] == {"holds": ["alloc7"], "others": True}
    assert converge_layout(host, {"layout": "7g.80gb"}).changed is False
    host.machine.free(1)
    host.files.pop("/etc/cdi/bcd-alloc7.json")
    after = converge_layout(host, {"layout": "7g.80gb"})
    assert after.state == "converged"
    assert [host.machine.instances(gpu) for gpu in range(3)] == [["7g.80gb"]] * 3


def test_a_gpu_used_only_by_a_process_reports_no_allocation() -> None:
    host = host_of(H100)
    host.machine.occupy(0, pid=4242, name="python3")
    (wait,) = converge_layout(host, {"layout": "7g.80gb"}).pending
    uuid = host.machine.cards[0].uuid
    assert wait.message.startswith("mig-layout: Workloads use GPU 0; it is repartitioned once those end. Blocked by: ")
    assert "allocation" not in wait.message
    assert wait.message.count(uuid) == 1


def test_gpus_used_only_by_allocations_report_them() -> None:
    host = host_of(H100, H100)
    host.put("/etc/cdi/bcd-alloc7.json", "{")
    (wait,) = converge_layout(host, {"layout": "7g.80gb"}).pending
    uuids = ", ".join(card.uuid for card in host.machine.cards)
    assert wait.message.startswith(f"mig-layout: {uuids} hold allocations; they are repartitioned once those end")
    assert "workloads use" not in wait.message.lower()


def test_a_layout_that_only_a_hold_blocks_says_so() -> None:
    host = host_of(H100)
    hold = {"kind": "bcd.dev/gpu", "devices": [{"name": host.machine.cards[0].uuid}]}
    host.put("/etc/cdi/bcd-alloc7.json", json.dumps(hold))
    assert converge_layout(host, {"layout": "7g.80gb"}).extra_results["blocked_by"] == {
        "holds": ["alloc7"],
        "others": False,
    }


def test_a_busy_gpu_that_has_its_layout_does_not_wait() -> None:
    host = host_of(H100)
    made(host, 0, "7g.80gb")
    host.machine.occupy(0, gi=0)
    assert converge_layout(host, {"layout": "7g.80gb"}).pending == ()


def test_an_impossible_layout_is_refused_on_a_busy_gpu_too() -> None:
    host = host_of(H100)
    host.machine.occupy(0)
    done = converge_layout(host, {"layout": "3g.40gb:3"})
    assert done.failure is not None
    assert done.failure.reason == "Refused"


# -- reading


@pytest.mark.parametrize(
    ("product", "layout"),
    [
        (H100, "3g.40gb,2g.20gb,1g.10gb:2"),
        (H100, "all-1g.20gb"),
        (H100, "4g.40gb,2c.3g.40gb,1c.3g.40gb"),
        (H100, "1c.7g.80gb:3,4c.7g.80gb"),
        (RTX, "1g.24gb+me,1g.24gb-me:3"),
        (A30, "off"),
        (A30, "empty"),
    ],
)
def test_a_gathered_layout_can_be_applied(product: str, layout: str) -> None:
    host = host_of(product)
    assert converge_layout(host, {"layout": layout}).state == "converged"
    assert UNIT.gather is not None
    seen = UNIT.gather(host, None)
    found = seen.extra_results["gpus"]
    assert seen.pending == ()
    assert [gpu["pending"] for gpu in found] == [None]
    card = host.machine.cards[0]
    assert [(gpu["uuid"], gpu["index"], gpu["name"]) for gpu in found] == [(card.uuid, 0, card.kind.name)]
    given = {"gpus": [{"select": {"uuid": gpu["uuid"]}, "layout": gpu["layout"]} for gpu in found]}
    assert converge_layout(host, given).steps == ()


def test_two_single_slice_instances_round_trip() -> None:
    """Their names would allow one shared GPU instance, but two separate ones are not drift."""
    host = host_of(H100)
    card = host.machine.cards[0]
    card.mig = card.mig_pending = True
    for _each in range(2):
        host.machine.smi(("nvidia-smi", "mig", "-i", "0", "-cgi", "3g.40gb"))
    for gi in card.instances:
        host.machine.smi(("nvidia-smi", "mig", "-i", "0", "-cci", "1c.3g.40gb", "-gi", str(gi.id)))
    assert UNIT.gather is not None
    (found,) = UNIT.gather(host, None).extra_results["gpus"]
    assert found["layout"] == "1c.3g.40gb:2"
    calls = len(commands(host))
    assert converge_layout(host, {"layout": found["layout"]}).state == "converged"
    assert len(commands(host)) == calls


# -- check mode


def test_later_units_are_unknown_until_the_layout_is_applied() -> None:
    """The device listing and the CDI spec are unknown. The gpu-settings query and compute processes are not."""
    host = host_of(H100)
    seen = PredictedHost(host)
    planned = converge(Goal(UNIT, ALL), seen, StateFiles(seen))
    assert planned.changed
    for argv in (
        ("nvidia-smi", "-L"),
        ("nvidia-smi", "mig", "-lgi"),
        ("nvidia-ctk", "cdi", "generate", "--format=json"),
        ("nvidia-smi", f"--query-gpu={','.join(QUERIED)}", "--format=csv,noheader,nounits"),
    ):
        with pytest.raises(NotKnownYet, match="GPU 0"):
            seen.ask(argv)
    for argv in (
        ("nvidia-smi", "--query-gpu=index,uuid,pci.bus_id,name,power.limit", "--format=csv,noheader,nounits"),
        ("nvidia-smi", "--query-compute-apps=gpu_uuid,pid,process_name", "--format=csv,noheader"),
    ):
        assert seen.ask(argv).rc == 0


@pytest.mark.parametrize(
    ("layout", "listings"),
    [
        ("off", []),
        ("empty", ["mig -lgi"]),
        ("3g.40gb:2", ["mig -lgi", "-L"]),
        ("all-1g.10gb", ["mig -lgi", "-L", "mig -lgip"]),
        ("1c.3g.40gb:3,1g.10gb", ["mig -lgi", "-L", "mig -lci"]),
    ],
)
def test_a_converged_host_needs_few_queries(layout: str, listings: list[str]) -> None:
    """Each listing is queried once for all GPUs."""
    host = host_of(*[H100] * 8)
    settings = {"layout": layout}
    converge_layout(host, settings)
    host.asked.clear()
    assert converge_layout(host, settings).steps == ()
    assert [" ".join(argv).partition(" --")[0] for argv in host.asked] == [
        "nvidia-smi",
        *(f"nvidia-smi {listing}" for listing in listings),
        *(["systemctl show"] if listings else []),
    ]


def test_placement_is_searched_once_for_identical_gpus(monkeypatch: pytest.MonkeyPatch) -> None:
    """The search runs once, however often the pass probes and plans."""
    searches = []

    def search(*given: Any) -> Any:
        searches.append(given)
        return place(*given)

    monkeypatch.setattr(goal, "place", search)
    goal._search.cache_clear()
    host = host_of(*[H100] * 4)
    assert converge_layout(host, {"layout": "3g.40gb,2g.20gb,1g.10gb:2"}).state == "converged"
    assert [host.machine.instances(gpu) for gpu in range(4)] == [["1g.10gb", "1g.10gb", "2g.20gb", "3g.40gb"]] * 4
    assert len(searches) == 1


@pytest.mark.parametrize("layout", ["7g.80gb", "all-7g.80gb"])
def test_a_firmware_with_other_memory_names_converges(layout: str) -> None:
    host = host_of(H100)
    kind = host.machine.cards[0].kind
    named = [one._replace(name="7g.79gb") if one.name == "7g.80gb" else one for one in kind.profiles]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cards, "product", lambda _key: kind._replace(profiles=tuple(named)))
        assert converge_layout(host, {"layout": layout}).state == "converged"
        assert host.machine.instances(0) == ["7g.79gb"]
        promises.second_pass_is_quiet(UNIT, host, {"layout": layout})


def test_all_is_limited_to_the_instances_that_fit() -> None:
    """If -lgip counts more instances than the placements allow, the placements decide on every pass."""
    host = host_of(H100)
    kind = host.machine.cards[0].kind
    few = [one._replace(most=9) if one.name == "3g.40gb" else one for one in kind.profiles]
    changed = kind._replace(profiles=tuple(few))
    for settings in ({"layout": "all-3g.40gb"}, {"layout": "all-1c.3g.40gb"}):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(cards, "product", lambda _key: changed)
            assert converge_layout(host, settings).state == "converged"
            assert converge_layout(host, settings).steps == ()
            assert len(host.machine.instances(0)) == 2


def test_an_unprivileged_account_reports_that_root_is_needed() -> None:
    host = host_of(H100)
    made(host, 0, "7g.80gb")
    host.machine.root, host.user = False, 1000
    planned = converge_layout(host, ALL, check=True)
    assert planned.failure is None
    assert any("known after it is read as root" in step.action for step in planned.steps)


def test_gpus_that_no_layout_names_are_not_touched() -> None:
    host = host_of(H100, H100)
    made(host, 1, "1g.10gb")
    done = converge_layout(host, {"gpus": [{"select": {"index": 0}, "layout": "7g.80gb"}]})
    assert done.state == "converged"
    assert host.machine.instances(1) == ["1g.10gb"]
    assert host.machine.cards[1].uuid not in (host.text(SERVICE) or "")


def test_a_host_without_a_gpu_waits() -> None:
    host = host_of()
    waits = converge_layout(host, ALL)
    assert waits.state == "progressing"
    assert [wait.reason for wait in waits.pending] == ["NotReady"]
    assert "nvidia-smi lists no GPU" in waits.pending[0].message


# -- what is kept


@pytest.mark.parametrize(
    ("layout", "stays"), [("3g.40gb", 0), ("1c.3g.40gb:2", 1), ("1c.3g.40gb", 1), ("1c.3g.40gb:3", 1)]
)
def test_the_instance_with_the_wanted_compute_instances_is_kept(layout: str, stays: int) -> None:
    host = host_of(H100)
    with_parts(host, "3g.40gb", "1c.3g.40gb,1c.3g.40gb")
    kept = host.machine.cards[0].instances[stays].id
    assert converge_layout(host, {"layout": layout}).state == "converged"
    assert [gi.id for gi in host.machine.cards[0].instances] == [kept]
    assert not [call for call in commands(host) if "-cgi" in call]


def test_a_wider_compute_instance_is_not_squeezed_in_beside_others() -> None:
    """Compute instance placements are unknown, so those that stay might leave no two adjacent slices."""
    host = host_of(H100)
    with_parts(host, "1c.3g.40gb,1c.3g.40gb,1c.3g.40gb")
    gi = host.machine.cards[0].instances[0]
    assert host.machine.smi(("nvidia-smi", "mig", "-i", "0", "-dci", "-gi", str(gi.id), "-ci", "0"))[0] == 0
    assert host.machine.smi(("nvidia-smi", "mig", "-i", "0", "-dci", "-gi", str(gi.id), "-ci", "2"))[0] == 0
    host.sync()  # the middle slice is left
    assert converge_layout(host, {"layout": "2c.3g.40gb,1c.3g.40gb"}).state == "converged"
    assert host.machine.instances(0) == ["3g.40gb: 2c 1c"]
    assert host.machine.cards[0].instances[0] is gi


def test_nothing_is_created_while_a_destroyed_instance_remains() -> None:
    host = host_of(H100)
    made(host, 0, "7g.80gb")
    host.machine.faults.append(Fault("-dgi", do="lie"))
    done = converge_layout(host, {"layout": "3g.40gb:2"})
    assert done.failure is not None
    assert done.failure.message.startswith("Step 'Destroy GPU instance(s) 0")
    assert "had no effect" in done.failure.message
    assert not [call for call in commands(host) if "-cgi" in call]
