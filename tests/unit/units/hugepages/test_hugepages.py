# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hugepages unit on a fake host that models the kernel, systemd and GRUB."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, run
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.unit import UNIT
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.huge_host import DROP_IN, GRUB, LARGE, MOUNT, NODES, SERVICE, SMALL, SYSTEM, THP, HugeHost, Node

WANTS = f"{SYSTEM}/sysinit.target.wants"
POINT = "/dev/hugepages1G"
STATE = "/var/lib/bcd-hostconfig"
KEPT_BY_THE_RUNNER = tuple(f"write {STATE}/{name}.json" for name in ("applied", "reboot", "tried", "owed"))
RECORD = f"{STATE}/hugepages-1g-boot"
FROM_THE_NEXT_BOOT = "the boot loader reserves them from the next boot: reboot the node"


def converge_hugepages(
    host: HugeHost, settings: dict[str, Any] | None, *, check: bool = False, ceiling: str = "gpu"
) -> Outcome:
    seen = PredictedHost(host) if check else host
    return converge(Goal(UNIT, settings), seen, StateFiles(seen), ceiling)


def passes(host: HugeHost, settings: dict[str, Any]) -> Outcome:
    """A pass that works, and one after it that has nothing to do."""
    first = converge_hugepages(host, settings)
    assert first.failure is None, (first.failure, first.pending)
    assert first.state == "converged", (first.failure, first.pending)
    quiet(host, settings)
    return first


def quiet(host: HugeHost, settings: dict[str, Any]) -> Outcome:
    """A pass that changes nothing, whatever it waits for."""
    before, calls = host_files(host), len(host.calls)
    again = converge_hugepages(host, settings)
    assert not again.changed
    assert again.failure is None
    assert host_files(host) == before
    assert [call for call in host.calls[calls:] if not call.startswith(("set ", *KEPT_BY_THE_RUNNER))] == []
    return again


def host_files(host: HugeHost) -> dict[str, File | str]:
    """All files and links, less what the runner keeps for itself."""
    return {
        path: file for path, file in {**host.files, **host.links}.items() if f"write {path}" not in KEPT_BY_THE_RUNNER
    }


def waits(outcome: Outcome) -> list[tuple[str, str]]:
    return [(wait.reason, wait.message) for wait in outcome.pending]


def mounted(host: HugeHost) -> bool:
    return POINT in (host.text("/proc/mounts") or "")


def commands(host: HugeHost) -> list[str]:
    text = host.text(f"{SYSTEM}/{SERVICE}") or ""
    return [line for line in text.splitlines() if line.startswith("ExecStart=")]


# -- what the kernel has at once


def test_host_pools_are_allocated_now_and_restored_at_boot() -> None:
    host = HugeHost()
    done = passes(host, {"pages2m": 1024, "pages1g": 6, "transparent": "never"})
    assert done.changed
    assert host.count(SMALL) == 1024
    assert host.count(LARGE) == 6
    assert host.text(THP) == "always madvise [never]\n"
    assert mounted(host)
    assert DROP_IN not in host.files
    assert RECORD not in host.files
    assert commands(host) == [
        "ExecStart=-/bin/sh -c 'echo 6 >/sys/kernel/mm/hugepages/hugepages-1048576kB/nr_hugepages'",
        "ExecStart=-/bin/sh -c 'echo 1024 >/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages'",
        "ExecStart=-/bin/sh -c 'echo never >/sys/kernel/mm/transparent_hugepage/enabled'",
    ]
    host.boot()
    assert host.count(SMALL) == 1024
    assert host.count(LARGE) == 6
    assert host.text(THP) == "always madvise [never]\n"
    assert mounted(host)
    assert quiet(host, {"pages2m": 1024, "pages1g": 6, "transparent": "never"}).state == "converged"


@pytest.mark.parametrize("check", [False, True])
def test_a_running_kubelet_and_libvirt_are_to_be_restarted_after_a_change(check: bool) -> None:
    settings = {"pages2m": 512, "pages1g": 1, "perNuma": True}
    host = HugeHost()
    host.put("/var/lib/rancher/k3s/agent/kubelet.kubeconfig", "")
    assert converge_hugepages(host, settings, check=True).warnings == ()

    host.put("/sys/fs/cgroup/system.slice/k3s.service/cgroup.procs", "812\n")
    host.put("/proc/812/comm", "k3s-server\n")
    host.put("/proc/812/status", "Uid:\t0\t0\t0\t0\n")
    host.put("/proc/812/cgroup", "0::/system.slice/k3s.service\n")
    host.put("/run/libvirtd.pid", "790")
    kubelet, libvirt = converge_hugepages(host, settings, check=check).warnings
    assert "systemctl restart k3s.service" in kubelet
    assert "systemctl restart libvirtd" in libvirt

    converge_hugepages(host, settings)
    assert converge_hugepages(host, {**settings, "transparent": "never"}).warnings == ()


def test_per_node_pools_are_allocated() -> None:
    host = HugeHost()
    passes(host, {"pages2m": 512, "pages1g": 3, "perNuma": True})
    assert host.by_node(SMALL) == [512, 512]
    assert host.by_node(LARGE) == [3, 3]
    host.boot()
    assert host.by_node(SMALL) == [512, 512]
    assert host.by_node(LARGE) == [3, 3]


def test_nodes_can_have_different_counts() -> None:
    host = HugeHost()
    passes(host, {"pages2m": [0, 700], "pages1g": [1, 3]})
    assert host.by_node(SMALL) == [0, 700]
    assert host.by_node(LARGE) == [1, 3]


def test_a_list_of_one_count_equals_the_number() -> None:
    host = HugeHost()
    passes(host, {"pages2m": [64]})
    assert quiet(host, {"pages2m": 64}).state == "converged"


def test_the_mount_unit_is_as_specified() -> None:
    host = HugeHost()
    passes(host, {"pages1g": 1})
    text = host.text(f"{SYSTEM}/{MOUNT}") or ""
    assert text.startswith("# Managed by bettercompute.bcd: local edits are replaced.\n")
    for line in ("What=hugetlbfs", "Where=/dev/hugepages1G", "Type=hugetlbfs", "Options=pagesize=1G",
                 "DefaultDependencies=no", "Before=sysinit.target", "WantedBy=sysinit.target"):  # fmt: skip
        assert f"\n{line}\n" in text
    assert f"{WANTS}/{MOUNT}" in host.links
    assert f"{WANTS}/{SERVICE}" in host.links
    assert host.calls.count("systemctl daemon-reload") == 1  # one for both files


def test_an_omitted_setting_is_not_managed() -> None:
    host = HugeHost()
    passes(host, {"transparent": "always"})
    assert f"set {THP} always" in host.calls
    assert not any("nr_hugepages" in call for call in host.calls)
    assert f"{SYSTEM}/{MOUNT}" not in host.files


def test_a_removed_setting_stays_and_is_still_restored() -> None:
    host = HugeHost()
    passes(host, {"pages2m": 100, "pages1g": 2, "transparent": "always"})
    passes(host, {"pages2m": 200})
    host.boot()
    assert host.count(SMALL) == 200
    assert host.count(LARGE) == 2
    assert host.text(THP) == "[always] madvise never\n"
    assert mounted(host)


def test_empty_settings_change_nothing() -> None:
    host = HugeHost()
    passes(host, {})
    assert [call for call in host.calls if not call.startswith(KEPT_BY_THE_RUNNER)] == []


# -- 2 MiB pages that come up short


def test_a_2_mib_shortfall_is_retried_without_reporting_a_change() -> None:
    host = HugeHost((Node(mib=1024), Node(mib=1024)))
    host.pools[1, LARGE] = [0, 0, 0]
    host.nodes[1] = Node(mib=600)  # 300 pages
    settings = {"pages2m": 400, "perNuma": True}
    first = converge_hugepages(host, settings)
    assert first.changed
    assert host.by_node(SMALL) == [400, 300]
    [(reason, message)] = waits(first)
    assert reason == "NotReady"
    assert "300 of 400 on node 1" in message
    assert "node 0" not in message
    calls = len(host.calls)
    again = quiet(host, settings)
    assert host.calls[calls:] == [f"set {NODES}/node1/hugepages/{SMALL}/nr_hugepages 400"]
    assert waits(again) == waits(first)
    checked = converge_hugepages(host, settings, check=True)
    assert not checked.changed
    assert waits(checked) == waits(first)
    host.nodes[1] = Node(mib=700)
    moved = converge_hugepages(host, settings)
    assert moved.changed
    assert "350 of 400 on node 1" in waits(moved)[0][1]
    host.nodes[1] = Node(mib=1024)
    assert converge_hugepages(host, settings).state == "converged"
    quiet(host, settings)


def test_a_kernel_without_2_mib_pages_waits() -> None:
    host = HugeHost()
    for path in [path for path in host.files if path.startswith(f"/sys/kernel/mm/hugepages/{SMALL}/")]:
        del host.files[path]
    [(reason, message)] = waits(converge_hugepages(host, {"pages2m": 8}))
    assert reason == "NotReady"
    assert "hugepages-2048kB" in message
    assert passes(host, {"pages2m": 0}).pending == ()
    assert converge_hugepages(host, {"pages2m": 8}).pending[0].in_spec == "failed"


# -- 1 GiB pages: the boot loader


def test_a_shortfall_of_1_gib_pages_is_reserved_by_the_boot_loader() -> None:
    host = HugeHost()
    host.finds(at_runtime=1)
    settings = {"pages1g": 4, "perNuma": True}
    first = converge_hugepages(host, settings)
    assert first.changed
    assert first.state == "progressing"
    [(reason, message)] = waits(first)
    assert reason == "RebootRequired"
    assert message.endswith(FROM_THE_NEXT_BOOT)
    assert "1 of 4 on node 0, 1 of 4 on node 1" in message
    assert "hugepagesz=1G hugepages=8" in (host.text(DROP_IN) or "")  # the host's total
    assert "hugepagesz=1G hugepages=8" in (host.text(GRUB) or "")
    assert json.loads(host.text(RECORD) or "") == {"count": 8, "version": 1}
    calls = len(host.calls)
    assert waits(quiet(host, settings)) == waits(first)
    assert host.calls[calls:] == []  # not even nr_hugepages is written again in this boot
    checked = converge_hugepages(host, settings, check=True)
    assert not checked.changed
    assert waits(checked) == waits(first)
    host.boot()
    assert host.by_node(LARGE) == [4, 4]
    assert quiet(host, settings).state == "converged"


def test_a_reservation_follows_the_count_and_is_removed_at_0() -> None:
    host = HugeHost()
    host.finds(at_runtime=1)
    converge_hugepages(host, {"pages1g": 8})
    host.boot()
    passes(host, {"pages1g": 6})
    assert host.count(LARGE) == 6
    assert "hugepages=6" in (host.text(GRUB) or "")
    assert json.loads(host.text(RECORD) or "")["count"] == 6
    more = converge_hugepages(host, {"pages1g": 7})
    assert waits(more)[0][0] == "RebootRequired"
    assert "hugepages=7" in (host.text(GRUB) or "")
    done = passes(host, {"pages1g": 0})
    assert done.changed
    assert host.count(LARGE) == 0
    assert "hugepages" not in (host.text(GRUB) or "")
    assert not {DROP_IN, RECORD, f"{SYSTEM}/{MOUNT}", f"{WANTS}/{MOUNT}", f"{SYSTEM}/{SERVICE}"} & set(host.files)
    assert not mounted(host)


def test_uneven_counts_are_reserved_by_node_where_the_kernel_can() -> None:
    host = HugeHost(release="5.16.0-1-amd64")
    host.finds(at_runtime=0)
    converge_hugepages(host, {"pages1g": [1, 3]})
    assert "hugepagesz=1G hugepages=0:1,1:3" in (host.text(GRUB) or "")
    host.boot()
    assert host.by_node(LARGE) == [1, 3]
    assert quiet(host, {"pages1g": [1, 3]}).state == "converged"


def test_an_older_kernel_gets_the_total_and_is_rebalanced_at_boot() -> None:
    host = HugeHost(release="5.15.0-91-generic")
    host.finds(at_runtime=0)
    converge_hugepages(host, {"pages1g": [1, 3]})
    assert "hugepagesz=1G hugepages=4" in (host.text(GRUB) or "")
    host.finds(at_runtime=99)  # memory is whole after a boot
    host.boot()
    assert host.by_node(LARGE) == [1, 3]  # 2 and 2, mended by the service
    assert quiet(host, {"pages1g": [1, 3]}).state == "converged"


def test_the_pass_rebalances_nodes_if_the_service_did_not_run() -> None:
    host = HugeHost(release="5.15.0-91-generic")
    host.finds(at_runtime=0)
    converge_hugepages(host, {"pages1g": [1, 3]})
    host.services.disable(SERVICE)
    host.finds(at_runtime=99)
    host.boot()
    assert host.by_node(LARGE) == [2, 2]
    passes(host, {"pages1g": [1, 3]})
    assert host.by_node(LARGE) == [1, 3]


def test_an_imbalance_that_cannot_be_fixed_is_reported_with_its_nodes() -> None:
    host = HugeHost(release="5.15.0-91-generic")
    host.finds(at_runtime=0)
    converge_hugepages(host, {"pages1g": [1, 3]})
    host.boot()
    assert host.by_node(LARGE) == [1, 2]
    [(reason, message)] = waits(converge_hugepages(host, {"pages1g": [1, 3]}))
    assert reason == "NotReady"
    assert "2 of 3 on node 1" in message
    assert "hugepagesz=1G hugepages=4" in message
    quiet(host, {"pages1g": [1, 3]})


def test_a_shortfall_after_boot_reports_the_count_and_asks_for_no_reboot() -> None:
    host = HugeHost()
    host.finds(at_runtime=1, at_boot=3)
    settings = {"pages1g": 8}
    assert waits(converge_hugepages(host, settings))[0][0] == "RebootRequired"
    host.boot()
    after = converge_hugepages(host, settings)
    [(reason, message)] = waits(after)
    assert reason == "NotReady"
    assert "6 of 8" in message
    assert "reboot the node" not in message
    assert waits(quiet(host, settings)) == waits(after)


def test_a_boot_without_the_argument_is_distinguished_from_no_reboot() -> None:
    host = HugeHost()
    host.finds(at_runtime=1)
    settings = {"pages1g": 8}
    assert "booted without" not in waits(converge_hugepages(host, settings))[0][1]
    assert StateFiles(host).ineffective_reboots() == []
    host.boot(arguments=False)
    after = converge_hugepages(host, settings)
    assert StateFiles(host).ineffective_reboots() == ["hugepages"]
    [(reason, message)] = waits(after)
    assert reason == "RebootRequired"
    assert "booted without the argument" in message
    assert "reboot the node" in message
    assert "2 of 8" in message
    assert waits(quiet(host, settings)) == waits(after)


def test_without_a_boot_loader_the_step_fails_and_promises_nothing() -> None:
    host = HugeHost()
    host.finds(at_runtime=1)
    del host.programs["update-grub"]
    del host.files[GRUB]
    host.put("/proc/cmdline", "root=/dev/vda1\n")
    for _turn in range(2):
        failed = converge_hugepages(host, {"pages1g": 8})
        assert failed.failure is not None
        assert failed.failure.retryable
        assert "update-grub" in failed.failure.message
        assert "grubby" in failed.failure.message
        assert failed.pending == ()
        assert RECORD not in host.files
    assert mounted(host)  # the other lanes go on


def test_a_kernel_that_refuses_1_gib_pages_at_runtime_leaves_them_to_the_boot_loader() -> None:
    host = HugeHost()

    def refuse(_host: object, path: str, _value: str) -> None:
        raise OSError(22, "Invalid argument", path)

    host.kernel[f"/sys/kernel/mm/hugepages/{LARGE}/nr_hugepages"] = refuse
    seen = converge_hugepages(host, {"pages1g": 4})
    assert seen.failure is not None
    assert seen.failure.retryable
    assert "hugepagesz=1G hugepages=4" in (host.text(GRUB) or "")
    host.boot()
    assert quiet(host, {"pages1g": 4}).state == "converged"


# -- drift, use, removal


def test_a_pool_that_was_shrunk_by_hand_is_repaired_and_nothing_else() -> None:
    host = HugeHost()
    settings = {"pages2m": 256, "pages1g": 2, "perNuma": True}
    passes(host, settings)
    host.set(f"{NODES}/node1/hugepages/{LARGE}/nr_hugepages", "0")
    host.set(f"{NODES}/node0/hugepages/{SMALL}/nr_hugepages", "255")
    calls = len(host.calls)
    drifted = converge_hugepages(host, settings)
    assert drifted.changed
    assert drifted.state == "converged"
    assert host.calls[calls:] == [
        f"set {NODES}/node1/hugepages/{LARGE}/nr_hugepages 2",
        f"set {NODES}/node0/hugepages/{SMALL}/nr_hugepages 256",
    ]


def test_a_short_pool_that_was_shrunk_further_is_restored() -> None:
    host = HugeHost()
    host.finds(at_runtime=2)
    converge_hugepages(host, {"pages1g": 8})
    assert host.count(LARGE) == 4
    host.set(f"/sys/kernel/mm/hugepages/{LARGE}/nr_hugepages", "1")
    assert converge_hugepages(host, {"pages1g": 8}).changed
    assert host.count(LARGE) == 4
    quiet(host, {"pages1g": 8})


@pytest.mark.parametrize("path", [f"{SYSTEM}/{MOUNT}", f"{SYSTEM}/{SERVICE}", f"{WANTS}/{MOUNT}", f"{WANTS}/{SERVICE}"])
def test_a_deleted_file_is_restored(path: str) -> None:
    host = HugeHost()
    passes(host, {"pages1g": 2})
    kept = {**host.files, **host.links}
    host.remove(path)
    assert converge_hugepages(host, {"pages1g": 2}).changed
    assert {**host.files, **host.links} == kept


@pytest.mark.parametrize("path", [f"{SYSTEM}/{MOUNT}", f"{SYSTEM}/{SERVICE}"])
def test_a_local_edit_is_replaced_and_systemd_reloaded(path: str) -> None:
    host = HugeHost()
    passes(host, {"pages1g": 2})
    kept = host.text(path)
    host.put(path, f"{kept}# mine\n")
    assert converge_hugepages(host, {"pages1g": 2}).changed
    assert host.text(path) == kept
    assert host.calls[-2:] != []
    assert "systemctl daemon-reload" in host.calls[-3:]


def test_foreign_lines_in_an_edited_service_are_dropped() -> None:
    host = HugeHost()
    passes(host, {"pages2m": 8})
    text = host.text(f"{SYSTEM}/{SERVICE}") or ""
    host.put(f"{SYSTEM}/{SERVICE}", text.replace("ExecStart=", "ExecStart=/bin/sh -c 'echo 1 >/tmp/x'\nExecStart=", 1))
    passes(host, {"transparent": "never"})
    assert [line for line in commands(host) if "/tmp" in line] == []
    assert len(commands(host)) == 2


def test_a_missing_mount_is_started_without_a_reload() -> None:
    host = HugeHost()
    passes(host, {"pages1g": 2})
    host.services.stop(MOUNT)
    calls = len(host.calls)
    assert converge_hugepages(host, {"pages1g": 2}).changed
    assert host.calls[calls:] == [f"systemctl start {MOUNT}"]


def test_another_mount_at_the_mount_point_is_reported() -> None:
    host = HugeHost()
    host.put("/proc/mounts", f"hugetlbfs {POINT} hugetlbfs rw,relatime,pagesize=2M 0 0\n")
    [(reason, message)] = waits(converge_hugepages(host, {"pages1g": 2}))
    assert reason == "NotReady"
    assert "pagesize=2M" in message
    assert "Unmount" in message
    assert converge_hugepages(host, {"pages1g": 2}).pending[0].in_spec == "failed"


def test_pages_in_use_are_never_released() -> None:
    host = HugeHost()
    passes(host, {"pages2m": 400, "pages1g": 4})
    host.use(0, LARGE, 2)
    host.use(1, SMALL, 150)
    checked = converge_hugepages(host, {"pages2m": 100, "pages1g": 0}, check=True)
    shrunk = converge_hugepages(host, {"pages2m": 100, "pages1g": 0})
    assert sorted(waits(shrunk)) == sorted(waits(checked))
    assert [reason for reason, _message in waits(shrunk)] == ["Busy", "Busy"]
    said = " ".join(message for _reason, message in waits(shrunk))
    assert "150 instead of 100" in said
    assert "2 instead of 0" in said
    assert mounted(host)
    assert f"{SYSTEM}/{MOUNT}" in host.files
    assert waits(quiet(host, {"pages2m": 100, "pages1g": 0})) == waits(shrunk)
    host.use(0, LARGE, 0)
    host.use(1, SMALL, 0)
    assert host.count(SMALL) == 100
    assert host.count(LARGE) == 0
    passes(host, {"pages2m": 100, "pages1g": 0})
    assert not mounted(host)
    assert f"{SYSTEM}/{MOUNT}" not in host.files


def test_removal_undoes_nothing_and_reports_it() -> None:
    host = HugeHost()
    host.finds(at_runtime=1)
    converge_hugepages(host, {"pages2m": 8, "pages1g": 4})
    before = {path: file for path, file in host.files.items() if not path.startswith(f"{STATE}/")}
    gone = converge_hugepages(host, None)
    assert not gone.changed
    assert gone.state == "converged"
    for path, file in before.items():
        assert host.files[path] == file
    said = " ".join(gone.notes)
    for kept in ("pools", SERVICE, MOUNT, "boot loader"):
        assert kept in said


# -- terminal


@pytest.mark.parametrize(
    ("settings", "gone", "named"),
    [
        ({"pages1g": 1}, f"/sys/kernel/mm/hugepages/{LARGE}", "hugepages-1048576kB"),
        ({"transparent": "never"}, THP, "transparent"),
        ({"pages2m": 1, "perNuma": True}, NODES, "NUMA"),
        ({"pages2m": [1, 2]}, NODES, "0 NUMA nodes"),
        ({"pages2m": [1, 2, 3]}, "", "3 counts"),
        ({"pages1g": 33}, "", "32768 MiB"),
        ({"pages1g": 16, "pages2m": 8192}, "", "32768 MiB"),
        ({"pages1g": [17, 1]}, "", "node 0"),
    ],
)
def test_an_impossible_request_is_refused_before_any_write(settings: dict[str, Any], gone: str, named: str) -> None:
    host = HugeHost()
    for path in [path for path in host.files if gone and path.startswith(gone)]:
        del host.files[path]
    refused = converge_hugepages(host, settings)
    assert refused.failure is not None
    assert refused.failure.reason == "Refused"
    assert not refused.failure.retryable
    assert named in refused.failure.message
    assert host.calls == []


def test_zero_pages_of_an_unsupported_size_are_accepted() -> None:
    host = HugeHost()
    for path in [path for path in host.files if path.startswith(f"/sys/kernel/mm/hugepages/{LARGE}")]:
        del host.files[path]
    passes(host, {"pages1g": 0})


# -- without systemd, holds, check mode, kills


def test_without_systemd_the_pass_mounts_the_pages_after_each_boot() -> None:
    host = HugeHost()
    del host.files["/run/systemd/system/x"]
    done = passes(host, {"pages1g": 2})
    assert "mount -t hugetlbfs -o pagesize=1G hugetlbfs /dev/hugepages1G" in host.calls
    assert not any(call.startswith("systemctl") for call in host.calls)
    assert any("systemd" in note for note in done.notes)
    host.put("/proc/mounts", "")
    passes(host, {"pages1g": 2})
    assert mounted(host)


def test_a_daemon_reload_is_held_back_while_holds_exist() -> None:
    host = HugeHost()
    host.put("/etc/cdi/bcd-a1.json", "{}")
    held = converge_hugepages(host, {"pages1g": 2}, ceiling="none")
    assert [wait.reason for wait in held.pending] == ["HeldBack"]
    assert host.count(LARGE) == 2
    assert "systemctl daemon-reload" not in host.calls
    assert converge_hugepages(host, {"pages1g": 2}, ceiling="service").state == "converged"
    assert host.calls.count("systemctl daemon-reload") == 1
    quiet(host, {"pages1g": 2})


def test_without_holds_a_daemon_reload_disturbs_nothing() -> None:
    host = HugeHost()
    host.put("/etc/cdi/nvidia.json", "{}")
    assert converge_hugepages(host, {"pages1g": 2}, ceiling="none").state == "converged"


SCENES: list[dict[str, Any]] = [
    {"pages2m": 512, "pages1g": 4, "perNuma": True, "transparent": "never"},
    {"pages2m": 100, "pages1g": [1, 3]},
    {"transparent": "always"},
]


@pytest.mark.parametrize("settings", SCENES)
def test_check_mode_predicts_the_steps_and_changes_nothing(settings: dict[str, Any]) -> None:
    host = HugeHost()
    before = dict(host.files)
    checked = converge_hugepages(host, settings, check=True)
    assert host.files == before
    assert host.calls == []
    assert checked.changed
    done = converge_hugepages(host, settings)
    assert [line.action for line in checked.steps] == [line.action for line in done.steps]
    after = converge_hugepages(host, settings, check=True)
    assert after.changed is False
    assert after.steps == ()
    assert after.state == "converged"


def test_a_predicted_module_load_leaves_nothing_unknown() -> None:
    host = HugeHost()
    seen = PredictedHost(host)
    brings = tuple(
        Effect("appears", place, "kernel module tun is loaded") for place in ("/proc/sys", "/sys/class", "/dev")
    )
    seen.apply(run(("modprobe", "--", "tun"), "Load kernel module tun", effects=brings))
    settings = {"pages2m": 8, "pages1g": 2, "perNuma": True, "transparent": "never"}
    after = converge(Goal(UNIT, settings), seen, StateFiles(seen))
    assert [line.action for line in after.steps] == [line.action for line in converge_hugepages(host, settings).steps]


def test_check_mode_reports_the_fallback_for_missing_1_gib_pages() -> None:
    checked = converge_hugepages(HugeHost(), {"pages1g": 4}, check=True)
    assert "any shortfall is reserved at boot" in checked.steps[0].action


@pytest.mark.slow
@pytest.mark.parametrize(
    ("runtime", "before", "settings"),
    [
        (99, None, {"pages2m": 64, "pages1g": 3, "transparent": "never"}),
        (1, None, {"pages2m": 64, "pages1g": 8}),
        (1, {"pages2m": 64, "pages1g": 8}, {"pages2m": 64, "pages1g": 0}),
        (1, {"pages1g": [1, 3]}, {"pages1g": [2, 4], "pages2m": 16}),
    ],
)
def test_a_pass_killed_anywhere_is_finished_by_the_next(
    runtime: int, before: dict[str, Any] | None, settings: dict[str, Any]
) -> None:
    def fresh() -> HugeHost:
        host = HugeHost()
        host.finds(at_runtime=runtime)
        if before is not None:
            converge_hugepages(host, before)
        host.calls.clear()
        return host

    whole = fresh()
    expected = converge_hugepages(whole, settings)
    assert len(whole.calls) > 3
    for at in range(1, len(whole.calls) + 1):
        host = fresh()
        host.kill_at = at
        with pytest.raises(Killed):
            converge_hugepages(host, settings)
        host.kill_at = 0
        again = converge_hugepages(host, settings)
        assert again.failure is None, at
        assert waits(again) == waits(expected), at
        assert host_files(host) == host_files(whole), at
        quiet(host, settings)
        for unit in (MOUNT, SERVICE):
            assert host.services.loaded.get(unit) == host.text(f"{SYSTEM}/{unit}"), at


@pytest.mark.parametrize(("section", "state"), [("vm", "progressing"), ("vm.thunderx", "converged")])
def test_the_unit_waits_while_tuned_sets_another_policy_at_boot(section, state):
    host = HugeHost()
    host.put(f"{SYSTEM}/multi-user.target.wants/tuned.service", "")
    host.put("/etc/tuned/active_profile", "site\n")
    host.put("/etc/tuned/profiles/site/tuned.conf", f"[{section}]\ntransparent_hugepages=never\n")
    outcome = converge_hugepages(host, {"transparent": "madvise"})
    assert outcome.state == state
    assert all(wait.in_spec == "converged" for wait in outcome.pending)


def test_a_pool_of_another_size_counts_against_the_memory():
    host = HugeHost()
    passes(host, {"pages1g": 24})
    assert "24576 MiB is in pools of other sizes" in converge_hugepages(host, {"pages2m": 8192}).failure.message
    passes(host, {"pages2m": 1024})
    assert host.count(LARGE) == 24


@pytest.mark.parametrize(
    "files",
    [
        {"/etc/fstab": f"none {POINT} hugetlbfs pagesize=1G,gid=36,mode=1770 0 0\n"},
        {f"{SYSTEM}/{MOUNT}": "[Mount]\nOptions=pagesize=1G,gid=36\n", f"{SYSTEM}/basic.target.wants/{MOUNT}": ""},
    ],
)
def test_the_sites_own_mount_keeps_its_options(files):
    host = HugeHost()
    host.put("/proc/mounts", f"none {POINT} hugetlbfs rw,gid=36,pagesize=1024M 0 0\n")
    for path, text in files.items():
        host.put(path, text)
    passes(host, {"pages1g": 2})
    assert host.text(f"{SYSTEM}/{MOUNT}") == files.get(f"{SYSTEM}/{MOUNT}")


@pytest.mark.parametrize(("settings", "reason"), [({"pages2m": 1024}, "NotReady"), ({"pages1g": 2}, "RebootRequired")])
def test_pools_that_would_starve_running_work_grow_at_the_next_boot(settings, reason):
    host = HugeHost()
    host.put("/proc/meminfo", host.text("/proc/meminfo") + "MemAvailable: 2100000 kB\n")
    assert [wait.reason for wait in converge_hugepages(host, settings).pending] == [reason]
    assert host.count(SMALL) == host.count(LARGE) == 0
    host.boot()
    assert converge_hugepages(host, settings).state == "converged"


@pytest.mark.parametrize(
    ("pages", "has_tuned", "is_overridden"), [(0, False, True), (8, False, False), (8, True, True), (64, True, False)]
)
def test_a_sysctl_file_that_wins_at_boot_is_named(pages, has_tuned, is_overridden):
    host = HugeHost()
    host.put("/etc/sysctl.d/10-db.conf", "vm.nr_hugepages = 64\n")
    if has_tuned:
        host.put(f"{SYSTEM}/multi-user.target.wants/tuned.service", "")
    assert ("10-db.conf" in str(waits(converge_hugepages(host, {"pages2m": pages})))) is is_overridden
