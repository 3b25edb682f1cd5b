# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With `count`, the host chooses a hold's devices."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from tests.gpu.model import Process
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes import sick_host
from tests.unit.fakes.hold_host import H100, KUBERNETES, hold_host, part, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS
from tests.unit.fakes.tenants import Tenants, address, end_process, start_process
from tests.unit.roles.hold_writers import (
    agent,
    devices,
    helper,
    inventory,
    node_spec,
    release,
    start_workload,
    task,
    wanting,
)


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, hold_host(*[H100] * 4))


def put_on_nodes(host, *nodes):
    for card, node in zip(host.machine.cards, nodes):
        host.put(f"/sys/bus/pci/devices/{address(card)}/numa_node", f"{node}\n")


@pytest.mark.parametrize("run", [task, inventory, helper])
@pytest.mark.parametrize("binding", ["BINDING_HOLD", KUBERNETES])
def test_the_host_chooses_free_gpus_and_the_hold_keeps_them(host, run, binding):
    task(wanting("first"))
    job = wanting("job", {"count": 2}, binding=binding)
    result = run(job)
    assert result["chosen"] == {"job": uuids(host)[1:3]}
    assert result["cdi_devices"] == [f"bcd.dev/gpu={uuid}" for uuid in uuids(host)[1:3]]
    release("first")
    assert not run(job)["changed"]
    assert not agent(host)["changed"]
    assert devices(host) == {"job": ["1", "2"]}


def test_check_mode_names_the_devices_and_binds_none(host):
    result = holds_result({**HOLDS_OPTIONS, "assignments": [wanting("a"), wanting("b")]}, True)
    assert result["chosen"] == {"a": [uuids(host)[0]], "b": [uuids(host)[1]]}
    assert len(result["cdi_devices"]) == 2
    assert any(f"binding b to {uuids(host)[1]}" in step["action"] for step in result["steps"])
    assert devices(host) == {}


@pytest.mark.parametrize("binding", ["BINDING_HOLD", KUBERNETES])
@pytest.mark.parametrize(
    "kind", ["process", "gpu_container", "pod", "slurm", "vfio", "guest", "hold", "kubernetes_hold"]
)
def test_a_gpu_that_someone_has_or_uses_is_never_chosen(host, tmp_path, kind, binding):
    name = getattr(Tenants(host, host.machine.cards[0], tmp_path), kind)()
    refused = task(wanting("job", {"count": 4}, binding=binding))
    assert refused["bound"] == []
    assert name.removesuffix("-pci") in refused["msg"]
    task(wanting("job", {"count": 3}, binding=binding))
    assert devices(host)["job"] == ["1", "2", "3"]


def test_no_gpu_is_chosen_on_a_node_with_a_slurm_job(host, tmp_path):
    Tenants(host, host.machine.cards[0], tmp_path).slurm_job()
    assert "7007" in task(wanting("job"))["msg"]
    assert devices(host) == {}


@pytest.mark.parametrize("kind", ["client", "service", "container"])
def test_a_display_a_monitor_or_a_container_without_a_gpu_takes_none(host, tmp_path, kind):
    getattr(Tenants(host, host.machine.cards[0], tmp_path), kind)()
    assert task(wanting("job", {"count": 4}))["bound"] == ["job"]


def test_a_sick_gpu_is_never_chosen(host):
    host.put(sick_host.KMSG, "")
    sick_host.check()
    sick_host.xid(host, 0, 48)
    sick_host.check()
    assert task(wanting("job", {"count": 4}))["failures"][0]["reason"] == "device-unhealthy"
    task(wanting("job"))
    assert devices(host) == {"job": ["1"]}


def test_a_gpu_that_does_not_respond_is_never_chosen(host):
    host.machine.cards[0].dead = "fields"
    task(wanting("job"))
    assert devices(host) == {"job": ["1"]}


def test_a_hold_stays_on_one_numa_node_if_it_can(host):
    put_on_nodes(host, 0, 0, 1, 1)
    task(wanting("one", {"id": "2"}))
    task(wanting("single"))  # from the node that is already broken up
    assert devices(host)["single"] == ["3"]
    release("single")
    release("one")
    task(wanting("one", {"id": "0"}))
    task(wanting("pair", {"count": 2}))
    assert devices(host)["pair"] == ["2", "3"]
    release("pair")
    task(wanting("three", {"count": 3}))
    assert devices(host)["three"] == ["1", "2", "3"]


def test_a_profile_takes_its_mig_devices_and_a_count_only_whole_gpus(host):
    large, *small = part(host, 0, "3g.40gb", "1g.10gb", "1g.10gb")
    job = wanting("job", {"count": 1, "device_class": "gpu.mig"}, {"count": 2, "profile": "1G.10GB"}, {"count": 1})
    assert set(task(job)["chosen"]["job"]) == {large, *small, uuids(host)[1]}
    assert not task(job)["changed"]


def test_slots_spread_over_the_gpus_beside_the_work_of_other_slots(host):
    slot = {"count": 1, "device_class": "gpu.slot"}
    for number in range(4):
        task(wanting(f"s{number}", slot), slot_count=2)
        start_workload(host, 70 + number, f"s{number}", number)
    assert "too few are free" in task(wanting("many", {**slot, "count": 5}))["msg"]
    task(wanting("s4", slot))
    assert list(devices(host).values()) == [["0/s0"], ["1/s0"], ["2/s0"], ["3/s0"], ["0/s1"]]


def test_a_count_leaves_the_gpu_that_a_later_assignment_names(host):
    inventory(wanting("any"), wanting("named", {"id": "0"}))
    assert devices(host) == {"any": ["1"], "named": ["0"]}


def test_an_edit_keeps_the_devices_that_still_serve(host):
    inventory(wanting("job", {"id": "2"}))
    start_workload(host, 70, "job", 2)
    assert not inventory(wanting("job"))["changed"]
    assert "cannot be edited while container" in inventory(wanting("job", {"count": 2}))["msg"]
    end_process(host, 70)
    inventory(wanting("job", {"count": 2}, env=["A=b"]))
    assert devices(host) == {"job": ["2", "0"]}


def test_only_an_idle_hold_chooses_again_when_its_device_is_gone(host):
    inventory(wanting("job"))
    start_workload(host, 70, "job", 0)
    part(host, 0, "3g.40gb")
    assert agent(host)["state"] == "progressing"
    assert devices(host) == {"job": ["0"]}
    end_process(host, 70)
    assert agent(host)["bound"] == ["job"]
    assert devices(host) == {"job": ["1"]}


def test_a_driver_that_is_not_ready_takes_nothing_from_a_hold(host):
    inventory(wanting("job"))
    del host.programs["nvidia-smi"]
    assert agent(host)["kept"] == ["job"]


@pytest.mark.parametrize("run", [task, helper])
@pytest.mark.parametrize(
    ("device", "message"),
    [
        ({"count": 1, "id": "0"}, "either name the device, or let the host choose"),
        ({"count": 0}, "invalid count"),
        ({"count": 10**6}, "invalid count"),
        ({"count": 4}, "It needs 4 whole GPUs."),
        ({"profile": "9g.99gb"}, "It needs 1 MIG device of 9g.99gb."),
        ({"profile": "3g.40gb", "device_class": "gpu"}, "omit one of them"),
        ({"count": 1, "device_class": "mig"}, "invalid device_class"),
        ({"id": "0/3g.40gb"}, "{count: 1, profile: 2g.20gb}"),
        ({"id": "0:0"}, "<gpu>/gi<g>/ci<c>"),
    ],
)
def test_bad_input_is_refused_with_what_the_host_has(host, run, device, message):
    part(host, 0, "3g.40gb", "3g.40gb")
    result = run(wanting("job", device))
    assert message in result["msg"]
    assert "This host has 3 whole GPUs, 2 MIG devices of 3g.40gb." in result["msg"]
    assert devices(host) == {}


@pytest.mark.parametrize("more", [{}, {"devices": [{"id": "0"}], "expires": 60}])
def test_a_node_spec_takes_neither_count_nor_expires(host, more):
    assert "Unknown key" in node_spec(wanting("job", binding="BINDING_HOLD", **more))["msg"]


def test_an_env_line_in_yaml_style_is_refused_and_not_shown(host):
    result = task(wanting("job", env=["TOKEN: dummy=="]))
    assert "KEY=VALUE" in result["msg"]
    assert "dummy" not in json.dumps(result)


@pytest.mark.parametrize("edit", [{"env": ["A=b"]}, {"devices": [{"count": 2}]}])
def test_an_edited_hold_keeps_the_gpu_on_which_a_process_computes(host, edit):
    put_on_nodes(host, 0, 1, 1, 1)
    inventory(wanting("job"))
    host.machine.cards[0].processes.append(Process(70, "python3"))
    assert inventory({**wanting("job"), **edit})["bound"] == ["job"]
    assert devices(host)["job"][0] == "0"


def test_a_service_with_the_holds_env_file_is_its_workload(host):
    inventory(wanting("job"))
    start_process(host, 70, "python3", "/dev/nvidia0")
    host.put("/proc/70/environ", "BCD_ALLOCATION_ID=job\0")
    assert "cannot be released while process 70 (python3) is running" in inventory()["msg"]
    end_process(host, 70)
    assert inventory()["released"] == ["job"]


def test_a_missing_mig_device_is_refused_with_those_of_its_gpu(host):
    part(host, 0, "3g.40gb", "3g.40gb")
    assert "has no MIG instance gi7/ci0. It has gi1/ci0, gi2/ci0." in task(wanting("job", {"id": "0/gi7/ci0"}))["msg"]
