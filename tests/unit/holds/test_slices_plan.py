# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Planning a hold's slice: its name, limits, read-back and removal."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import Limits
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.slices import (
    cgroup_path,
    cpulist_error,
    plan_limits,
    plan_stop,
    read_controllers,
    read_slices,
    slice_name,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import Slice
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)
from tests.unit.fakes.slice_host import CONTROL, ROOT, TREE, add_slices, reboot_slices, run_in, slice_folder

GIB = 1024**3
WHOLE = Limits(cpus="0-3,8", mems="1", cpu_millis=2505, memory_bytes=4 * GIB, hugepages_2mi=512, hugepages_1gi=2)


class Seen(NamedTuple):
    slices: Mapping[str, Slice]
    controllers: Mapping[str, str]


def _look(host: Host, _settings: object, _past: History) -> Seen:
    return Seen(read_slices(host), read_controllers(host))


def _plan(wanted: Mapping[str, Limits], seen: Seen, _past: History) -> Plan:
    todo = PlanBuilder()
    for allocation in seen.slices.keys() - wanted.keys():
        with todo.group(allocation):
            plan_stop(todo, allocation, seen.slices[allocation])
    for allocation, limits in wanted.items():
        with todo.group(allocation):
            plan_limits(todo, allocation, limits, seen.slices.get(allocation), seen.controllers)
    return todo.plan()


def _absent(_seen: Seen, _past: History) -> Plan:
    return Plan()


SLICES = Unit("devices", (), lambda given: given, _look, _plan, _absent, recorded=False)


def _machine(**given: Any) -> FakeHost:
    host = FakeHost()
    add_slices(host, **given)
    return host


def _shows(host: FakeHost, allocation: str = "a1") -> dict[str, str]:
    place = slice_folder(allocation)
    return {file: (host.text(f"{place}/{file}") or "").strip() for file in host.names(place)}


# -- what is made


def test_a_slice_has_the_expected_name_and_cgroup_path() -> None:
    assert slice_name("alloc_01jz8k2v") == "bcd-alloc-alloc_01jz8k2v.slice"
    assert cgroup_path("alloc_01jz8k2v") == "/sys/fs/cgroup/bcd.slice/bcd-alloc.slice/bcd-alloc-alloc_01jz8k2v.slice"
    assert slice_name("x" * 80)


@pytest.mark.parametrize("given", ["", "x" * 81, "a-b", "a/b", "../a", "a.slice", "ä", "a\n"])
def test_some_holds_need_no_slice(given: str) -> None:
    with pytest.raises(Refused):
        slice_name(given)


def test_a_slice_gets_all_its_limits() -> None:
    host = _machine()
    done = check_is_truthful(SLICES, _machine, {"a1": WHOLE})
    assert done.state == "converged"
    assert converge_unit(SLICES, host, {"a1": WHOLE}).changed
    assert host.calls == [
        "systemctl start bcd-alloc-a1.slice",
        (
            "systemctl set-property --runtime bcd-alloc-a1.slice AllowedCPUs=0-3,8 AllowedMemoryNodes=1 CPUQuota=251% "
            "MemoryMax=4294967296 MemoryHigh=3865470566"
        ),
        *(f"set {place}/cgroup.subtree_control +hugetlb" for place in TREE),
        f"set {slice_folder('a1')}/hugetlb.2MB.max 1073741824",
        f"set {slice_folder('a1')}/hugetlb.1GB.max 2147483648",
    ]
    shown = _shows(host)
    assert shown["cpuset.cpus"] == "0-3,8"
    assert shown["memory.high"] == "3865468928"  # 90 %, rounded down to a page of 4 KiB
    assert shown["hugetlb.1GB.max"] == "2147483648"
    second_pass_is_quiet(SLICES, host, {"a1": WHOLE})


def test_unset_limits_are_left_alone() -> None:
    host = _machine(controllers="memory pids")
    assert converge_unit(SLICES, host, {"a1": Limits(memory_bytes=GIB)}).state == "converged"
    assert host.calls[1:] == [
        "systemctl set-property --runtime bcd-alloc-a1.slice MemoryMax=1073741824 MemoryHigh=966367641"
    ]
    host = _machine()
    assert converge_unit(SLICES, host, {"a1": Limits(cpus="", cpu_millis=0, memory_bytes=0, hugepages_2mi=0)}).changed
    assert host.calls == ["systemctl start bcd-alloc-a1.slice"]
    second_pass_is_quiet(SLICES, host, {"a1": Limits()})


@pytest.mark.parametrize("page", [4096, 16384, 65536])
def test_memory_is_compared_as_the_kernel_rounds_it(page: int) -> None:
    host = _machine(page=page)
    limits = {"a1": Limits(memory_bytes=GIB + 1)}
    assert converge_unit(SLICES, host, limits).state == "converged"
    second_pass_is_quiet(SLICES, host, limits)
    host.put(f"{slice_folder('a1')}/memory.max", f"{GIB - 65536}\n")
    assert converge_unit(SLICES, host, limits).changed


@pytest.mark.parametrize(
    ("given", "kernel", "same"),
    [
        ("0,1,2,3", "0-3", True),
        ("3,0-1,2", "0-3", True),
        ("0-3", "0-2", False),
        ("0-3", "", False),
        ("0-3", None, False),
    ],
)
def test_cpu_lists_are_compared_as_lists(given: str, kernel: str | None, same: bool) -> None:
    seen = Slice(active=True, files={"cpuset.cpus": kernel and f"{kernel}\n", "cpuset.cpus.effective": "0-3\n"})
    todo = PlanBuilder()
    plan_limits(todo, "a1", Limits(cpus=given), seen, {f"{ROOT}/cgroup.controllers": "cpuset\n"})
    assert (todo.plan().steps == ()) is same


@pytest.mark.parametrize(
    ("millis", "shown", "same"),
    [
        (1500, "150000 100000", True),
        (1500, "75000 50000", True),
        (1501, "151000 100000", True),  # whole percents, rounded up
        (1, "1000 100000", True),
        (1500, "max 100000", False),
        (1500, "151000 100000", False),
        (1500, "", False),
    ],
)
def test_the_quota_is_compared_as_a_share(millis: int, shown: str, same: bool) -> None:
    todo = PlanBuilder()
    seen = Slice(active=True, files={"cpu.max": f"{shown}\n"})
    plan_limits(todo, "a1", Limits(cpu_millis=millis), seen, {f"{ROOT}/cgroup.controllers": "cpu\n"})
    assert (todo.plan().steps == ()) is same


def test_the_last_step_is_a_barrier() -> None:
    """What stands behind it in the lane, the CDI spec, waits until the kernel has shown the limits."""
    todo = PlanBuilder()
    plan_limits(todo, "a1", WHOLE, None, read_controllers(_machine()))
    assert [step.barrier for step in todo.plan().steps] == [False] * 6 + [True]


# -- what is read back


def test_missing_cpus_fail_the_group_although_systemd_succeeds() -> None:
    host = _machine(cpus="0-3")
    done = converge_unit(SLICES, host, {"a1": Limits(cpus="9-12"), "a2": Limits(cpus="0-3")})
    assert done.failure is not None
    assert done.failure.retryable
    assert "Step 'Set AllowedCPUs=9-12 on bcd-alloc-a1.slice (now: cpuset.cpus empty)' succeeded but had no effect" in (
        done.failure.message
    )
    assert _shows(host, "a2")["cpuset.cpus"] == "0-3"


def test_ineffective_cpus_fail_the_group() -> None:
    """A cpuset without a CPU of its parent's uses the parent's."""
    host = _machine()
    converge_unit(SLICES, host, {"a1": Limits(cpus="4-7")})
    host.put(f"{slice_folder('a1')}/cpuset.cpus.effective", "0-3\n")
    done = converge_unit(SLICES, host, {"a1": Limits(cpus="4-7")})
    assert done.failure is not None
    assert "bcd-alloc-a1.slice can use CPUs 0-3 although its cpuset.cpus is 4-7" in done.failure.message
    host.put(f"{slice_folder('a1')}/cpuset.cpus.effective", "4-5\n")  # the others are offline
    assert converge_unit(SLICES, host, {"a1": Limits(cpus="4-7")}).failure is None


@pytest.mark.parametrize(
    ("file", "shows", "why"),
    [
        ("memory.max", "max", "set-property"),
        ("memory.high", "max", "set-property"),
        ("cpu.max", "max 100000", "set-property"),
        ("cpuset.mems", "", "set-property"),
        ("hugetlb.1GB.max", "max", "hugetlb.1GB.max 2147483648"),
    ],
)
def test_a_removed_limit_is_set_again(file: str, shows: str, why: str) -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": WHOLE})
    before = _shows(host)
    host.put(f"{slice_folder('a1')}/{file}", f"{shows}\n")
    host.calls.clear()
    assert converge_unit(SLICES, host, {"a1": WHOLE}).changed
    assert len(host.calls) == 1
    assert why in host.calls[0]
    assert _shows(host) == before


def test_a_controller_that_was_dropped_is_enabled_again() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": WHOLE})
    host.calls.clear()
    host.put(f"{TREE[1]}/cgroup.subtree_control", "cpuset cpu memory pids\n")
    assert converge_unit(SLICES, host, {"a1": WHOLE}).changed
    assert host.calls == [f"set {TREE[1]}/cgroup.subtree_control +hugetlb"]
    assert host.text(f"{TREE[1]}/cgroup.subtree_control") == "cpuset cpu memory pids hugetlb\n"


def test_a_pass_restores_the_slice_after_a_reboot() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": WHOLE})
    before = _shows(host)
    reboot_slices(host)
    assert not _shows(host)
    assert converge_unit(SLICES, host, {"a1": WHOLE}).changed
    assert _shows(host) == before


def test_a_kill_at_any_step_loses_nothing() -> None:
    assert a_kill_loses_nothing(SLICES, _machine, {"a1": WHOLE}, _shows) == 7


def test_an_inactive_slice_is_started_even_if_its_cgroup_exists() -> None:
    todo = PlanBuilder()
    seen = Slice(active=False, files={"memory.max": f"{GIB}\n", "memory.high": "966365184\n"})
    plan_limits(todo, "a1", Limits(memory_bytes=GIB), seen, {f"{ROOT}/cgroup.controllers": "memory\n"})
    assert [step.argv[1] for step in todo.plan().steps] == ["start"]


# -- what this host lacks


def test_no_slice_without_cgroup_v2() -> None:
    host = FakeHost({f"{ROOT}/memory/cgroup.procs": ""})
    done = converge_unit(SLICES, host, {"a1": Limits(memory_bytes=GIB)})
    assert done.failure is not None
    assert done.failure.message == (
        "bcd-alloc-a1.slice needs cgroup v2, but /sys/fs/cgroup/cgroup.controllers is missing. Boot this "
        "host with systemd.unified_cgroup_hierarchy=1, or remove the limits."
    )
    assert host.calls == []


def test_a_controller_that_is_missing_is_named() -> None:
    host = _machine(controllers="cpu memory pids")
    done = converge_unit(SLICES, host, {"a1": WHOLE, "a2": Limits(memory_bytes=GIB)})
    assert done.failure is not None
    assert done.failure.message.startswith("bcd-alloc-a1.slice needs the cgroup controller cpuset and hugetlb, which")
    assert "bcd-alloc-a1.slice" not in " ".join(host.calls)
    assert _shows(host, "a2")["memory.max"] == str(GIB)


def test_an_unsupported_page_size_is_reported() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": Limits(hugepages_2mi=1)})
    del host.files[f"{slice_folder('a1')}/hugetlb.1GB.max"]
    done = converge_unit(SLICES, host, {"a1": Limits(hugepages_2mi=1, hugepages_1gi=1)})
    assert done.failure is not None
    assert "bcd-alloc-a1.slice has no hugetlb.1GB.max" in done.failure.message


@pytest.mark.parametrize(
    ("limits", "said"),
    [
        (None, ""),
        (Limits(), ""),
        (Limits(cpus="0-3,8", mems="0"), ""),
        (Limits(cpus="", mems=""), ""),
        (Limits(cpus=",".join(["11", *["1"] * 511])), ""),  # 1,024 characters
        (Limits(cpus=",".join(["11"] * 342)), "cpus has 1025 characters"),
        (Limits(mems="0," * 600), "mems has 1200 characters"),
        (Limits(cpus="all"), "Invalid cpus"),
        (Limits(cpus="3-1"), "ends before it starts"),
        (Limits(cpus="0-N"), "Invalid cpus"),
        (Limits(mems="0;rm"), "Invalid mems"),
        (Limits(mems=" "), "is an empty list"),
    ],
)
def test_invalid_cpu_lists_are_reported(limits: Limits | None, said: str) -> None:
    assert said in cpulist_error(limits) if said else cpulist_error(limits) == ""
    if said:
        with pytest.raises(StepFailed, match=said) as raised:
            plan_limits(PlanBuilder(), "a1", limits or Limits(), None, read_controllers(_machine()))
        assert raised.value.retryable


# -- the end


def test_a_slice_is_stopped_when_it_is_empty_and_leaves_nothing() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": WHOLE, "a2": Limits(memory_bytes=GIB)})
    host.calls.clear()
    assert converge_unit(SLICES, host, {"a2": Limits(memory_bytes=GIB)}).changed
    assert host.calls == ["systemctl stop bcd-alloc-a1.slice", "systemctl --no-reload revert bcd-alloc-a1.slice"]
    assert host.names(slice_folder("a1")) == ()
    assert host.names(CONTROL) == ("bcd-alloc-a2.slice.d",)
    second_pass_is_quiet(SLICES, host, {"a2": Limits(memory_bytes=GIB)})


def test_a_workload_keeps_its_slice_and_its_limits() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": WHOLE})
    run_in(host, "a1")
    before = _shows(host)
    host.calls.clear()
    assert not converge_unit(SLICES, host, {}).changed
    assert host.calls == []
    assert _shows(host) == before
    run_in(host, "a1", False)
    assert converge_unit(SLICES, host, {}).changed
    assert not _shows(host)


def test_stopping_disturbs_nothing_that_runs() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": WHOLE})
    done = converge_unit(SLICES, host, {}, max_disruption="none")
    assert done.pending == ()
    assert not _shows(host)


def test_check_mode_predicts_a_stop_and_a_killed_stop_is_finished() -> None:
    def machine() -> FakeHost:
        host = _machine()
        converge_unit(SLICES, host, {"a1": WHOLE})
        host.calls.clear()
        return host

    assert lines(check_is_truthful(SLICES, machine, {})) == [
        "Stop empty slice bcd-alloc-a1.slice",
        "Reset the limits of bcd-alloc-a1.slice",
    ]
    assert a_kill_loses_nothing(SLICES, machine, {}, lambda host: (_shows(host), host.names(CONTROL))) == 2


def test_a_new_slice_does_not_inherit_the_limits_of_an_old_one_of_its_name() -> None:
    host = _machine()
    converge_unit(SLICES, host, {"a1": Limits(memory_bytes=GIB)})
    host.kill_at = len(host.calls) + 2  # between the stop and the revert
    with pytest.raises(BaseException, match="revert"):
        converge_unit(SLICES, host, {})
    host.kill_at = 0
    converge_unit(SLICES, host, {"a1": Limits(cpus="0")})
    assert "memory.max" not in _shows(host)
    assert host.names(f"{CONTROL}/bcd-alloc-a1.slice.d") == ("50-AllowedCPUs.conf",)


def test_nothing_is_planned_for_an_absent_slice() -> None:
    todo = PlanBuilder()
    plan_stop(todo, "a1", None)
    plan_stop(todo, "a1", Slice(active=True, populated=True, drop_ins=True))
    assert todo.plan().steps == ()
