# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pools beside a kubelet with the Static memory manager, and beside the sysctl unit."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.unit import UNIT
from tests.unit.fakes.huge_host import HugeHost
from tests.unit.fakes.promises import converge_unit

STATE = "/var/lib/kubelet/memory_manager_state"
SETTINGS = {"pages2m": 512, "perNuma": True}


def checkpoint(*pages):
    """Return the state file as the kubelet's MemoryManagerCheckpoint marshals it, with each node's 2 MiB pages."""
    nodes = {
        str(node): {"memoryMap": {"hugepages-2Mi": {"total": count << 21}, "memory": {"total": 1 << 36}}}
        for node, count in enumerate(pages)
    }
    return json.dumps({"policyName": "Static", "machineState": nodes, "checksum": 1})


def worker(text, root="/var/lib/kubelet"):
    host = HugeHost()
    host.put("/etc/kubernetes/kubelet.conf", "")
    host.put("/sys/fs/cgroup/system.slice/kubelet.service/cgroup.procs", "812\n")
    host.put("/proc/812/comm", "kubelet\n")
    host.put("/proc/812/cmdline", f"kubelet\0--kubeconfig=/etc/kubernetes/kubelet.conf\0--root-dir={root}\0")
    host.put("/proc/812/status", "Uid:\t0\t0\t0\t0\n")
    host.put(f"{root}/memory_manager_state", text)
    return host


@pytest.mark.parametrize("check", [False, True])
@pytest.mark.parametrize("root", ["/var/lib/kubelet", "/data/kubelet"])
def test_the_advice_removes_the_state_file_while_the_kubelet_is_stopped(root, check):
    (warning,) = converge_unit(UNIT, worker(checkpoint(0, 0), root), SETTINGS, check=check).warnings
    assert warning.endswith(
        f"drain the node and run: systemctl stop kubelet.service && rm {root}/memory_manager_state && "
        "systemctl start kubelet.service"
    )


@pytest.mark.parametrize("settings", [SETTINGS, {"pages2m": 1024}])
def test_the_warning_stays_until_the_kubelet_has_recorded_the_pools(settings):
    host = worker(checkpoint(0, 0))
    converge_unit(UNIT, host, settings)
    assert STATE in converge_unit(UNIT, host, settings).warnings[0]
    host.put(STATE, checkpoint(512, 512))
    assert converge_unit(UNIT, host, settings).warnings == ()


def test_pages_that_come_at_the_next_boot_need_no_warning_because_it_deletes_the_file():
    host = worker(checkpoint(0, 0))
    host.finds(at_runtime=1)
    outcome = converge_unit(UNIT, host, {"pages1g": 8})
    assert [wait.reason for wait in outcome.pending] == ["RebootRequired"]
    assert outcome.warnings == ()
    assert f'r! "{STATE}"' in host.text("/etc/tmpfiles.d/bcd-memory-manager.conf").splitlines()


def test_a_state_file_in_an_unknown_format_is_named_with_the_change():
    host = worker(json.dumps({"data": checkpoint(0, 0)}))
    assert STATE in converge_unit(UNIT, host, SETTINGS).warnings[0]
    assert converge_unit(UNIT, host, SETTINGS).warnings == ()


@pytest.mark.parametrize("text", ['{"policyName":"None","machineState":{},"checksum":1}', checkpoint(512, 512)])
def test_a_restart_is_enough_without_a_record_of_other_pools(text):
    (warning,) = converge_unit(UNIT, worker(text), SETTINGS).warnings
    assert warning.endswith("run systemctl restart kubelet.service.")


def test_a_sysctl_for_the_same_pool_is_named_if_it_differs():
    host = HugeHost()
    host.put("/proc/sys/vm/nr_hugepages", "0\n")
    converge_unit(registry.unit("sysctl"), host, {"vm.nr_hugepages": "128"})
    (wait,) = converge_unit(UNIT, host, {"pages2m": 256}).pending
    assert "vm.nr_hugepages = 128 in the sysctl unit has no effect, because pages2m" in wait.message
    assert converge_unit(UNIT, host, {"pages2m": 128}).state == "converged"
