# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host can do is read from the host, and compared with what it could do before."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.abilities import read_abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import (
    Abilities,
    find_losses,
)
from tests.kubelet.pods import field
from tests.unit.fakes import hold_host
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.gres_host import Node
from tests.unit.fakes.tenants import Tenants, end_process, start_process


@pytest.fixture
def host():
    return hold_host.hold_host()


@pytest.fixture
def worker(host, tmp_path):
    tenants = Tenants(host, host.machine.cards[0], tmp_path)
    tenants.cordon()
    return tenants


def offer(host, resource, devices):
    healthy = b"".join(field(1, field(1, resource) + field(2, device)) for device in devices)
    host.servers[hold_host.SOCKET] = lambda _method, _message: healthy


def lost(host, before, *units):
    return [loss.kind for loss in find_losses(before, read_abilities(host), units)]


def test_a_host_without_gpus_has_nothing_to_lose():
    host = FakeHost()
    assert read_abilities(host) == Abilities(is_worker=False, mounts={}, inactive_ports=[], control=[], failed=[])
    assert not host.asked


@pytest.mark.usefixtures("worker")
def test_a_new_layout_must_be_offered_under_any_name(host):
    card = host.machine.cards[0]
    offer(host, "example.com/accelerator", [f"{card.uuid}::0", f"{card.uuid}::1"])
    before = read_abilities(host)
    hold_host.part(host, 0, "1g.10gb:1", "2g.20gb:2")
    assert lost(host, before, "mig-layout") == ["resources"]
    devices = [card.device_uuid(gi, ci, host.machine.branch) for gi, ci in card.devices()]
    offer(host, "example.com/slice", devices[:1])
    assert lost(host, before, "mig-layout") == ["resources"]
    offer(host, "example.com/slice", devices)
    assert lost(host, before, "mig-layout") == []

    before = read_abilities(host)
    host.machine.reload()
    host.sync()
    assert lost(host, before, "nvidia-driver") == ["devices", "resources"]


@pytest.mark.usefixtures("worker")
def test_the_resources_of_holds_may_end_with_them(host):
    offer(host, "bcd.dev/gpu", hold_host.uuids(host))
    assert read_abilities(host).kubelet == {}


@pytest.mark.usefixtures("worker")
def test_the_slices_of_a_dra_driver_count_only_while_it_runs(host):
    socket, get = f"{hold_host.KUBELET}/plugins_registry/gpu.nvidia.com-reg.sock", host.get
    slices = {"items": [{"spec": {"driver": "gpu.nvidia.com", "devices": [{"name": "gpu-0"}]}}], "metadata": {}}
    host.get = lambda url, *more, **named: (
        Answer(200, json.dumps(slices)) if "resourceslices" in url else get(url, *more, **named)
    )
    host.put(socket, "")
    host.servers[socket] = lambda _method, _message: b""
    before = read_abilities(host)
    assert before.dra == {"gpu.nvidia.com": 1}
    del host.servers[socket]
    assert lost(host, before) == ["resources"]


def test_slurms_gpus_are_counted_by_type(host, tmp_path):
    Node(host, tmp_path, gres="gpu:h100:1(S:0,1),gpu:1g.10gb:7,mps:200")
    before = read_abilities(host)
    assert before.slurm == {"gpu:h100": 1, "gpu:1g.10gb": 7}
    assert [loss.kind for loss in find_losses(before, before._replace(slurm={"gpu:h100": 1}))] == ["slurm"]


def test_a_gpu_must_join_the_fabric_again(host):
    host.machine.cards[0].fabric = "Completed"
    before = read_abilities(host)
    host.machine.cards[0].fabric = "In Progress"
    assert lost(host, before) == ["fabric"]


def test_only_an_enabled_service_must_return_and_it_may_open_its_gpu_later(host):
    host.put("/etc/systemd/system/ollama.service", "[Service]\n")
    host.links["/etc/systemd/system/default.target.wants/ollama.service"] = "../ollama.service"
    start_process(host, 70, "ollama", "/dev/nvidia0", cgroup="/system.slice/ollama.service")
    start_process(host, 71, "python3", "/dev/nvidia0", cgroup="/system.slice/run-u7.service")
    before = read_abilities(host)
    end_process(host, 70)
    end_process(host, 71)
    assert lost(host, before) == ["clients"]
    start_process(host, 72, "ollama", cgroup="/system.slice/ollama.service")
    assert lost(host, before) == []


def test_only_vfio_may_take_the_gpus_from_their_users():
    before = Abilities(gpus=2, node={"nvidia.com/gpu": 2}, clients=["display"])
    assert not list(find_losses(before, Abilities(passed_through=2), ["vfio"]))
    assert [loss.kind for loss in find_losses(before, Abilities(passed_through=1), ["vfio"])] == ["devices"]
    assert [loss.kind for loss in find_losses(before, Abilities(passed_through=2))] == ["resources", "clients"]
