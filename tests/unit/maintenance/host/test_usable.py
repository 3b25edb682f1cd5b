# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reservations stay through a driver reload or a reset, and `unusable` is empty only once they work again."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.inventory import Inventory
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.resources import Resources
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.restore import describe_problems, restore_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.usable import SITE_GPUS, unusable
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.pod_resources import ALLOCATABLE_METHOD
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.slurm import drain
from tests.kubelet.pods import field
from tests.unit.entry.helper import helped
from tests.unit.fakes import hold_host, promises, sick_host
from tests.unit.fakes.gres_host import CONF, SLURMD, Node, unit_pass
from tests.unit.fakes.tenants import Tenants, end_process, start_process

RESOURCE = "bcd.dev/gpu"
LAYOUT = {"gpus": [{"select": {"index": 0}, "layout": "1g.10gb:2,2g.20gb"}]}
PLACES = ("1g.10gb:1", "2g.20gb:2", "1g.10gb:5")  # not those that bcd would choose
MPS = {"mode": "mps", "replicas": 4}


@pytest.fixture
def host(monkeypatch):
    host = helped.stand_in(monkeypatch, hold_host.hold_host())
    host.put(sick_host.KMSG, "")
    return host


@pytest.fixture
def tenants(host, tmp_path):
    return Tenants(host, host.machine.cards[0], tmp_path)


def hold_for_pods(tenants, *devices):
    """Bind a hold that the kubelet has as healthy, and cordon the Node."""
    host = tenants.host
    hold_host.generate(host)
    outcome = hold_host.converge_holds(
        host, hold_host.assign("pods", *devices, binding=hold_host.KUBERNETES), slot_count=4
    )
    assert outcome.state == "converged", outcome.failure
    tenants.cordon()
    healthy = b"".join(field(1, field(1, RESOURCE) + field(2, device)) for device in devices)
    host.servers[hold_host.SOCKET] = lambda method, _message: healthy if method == ALLOCATABLE_METHOD else b""
    assert unusable(host) == {}


def hold_a_slot(tenants):
    unit_pass(tenants.host, "gpu-sharing", MPS)
    tenants.host.put("/run/nvidia-mps/control", "")
    hold_for_pods(tenants, f"{tenants.gpu}/s0")


def reload(host, version=None):
    host.machine.disk = host.machine.library = version or host.machine.disk
    host.machine.reload()
    host.sync()


def places(host):
    return sorted((gi.id, gi.profile, gi.start) for gi in host.machine.cards[0].instances)


def test_a_plain_hold_needs_its_device(host):
    hold_host.converge_holds(host, hold_host.assign("plain", hold_host.uuids(host)[0]))
    assert unusable(host) == {}
    host.machine.unload()
    assert "The containers of plain cannot use" in unusable(host)[hold_host.uuids(host)[0]]


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (lambda it: it.host.servers.update({hold_host.SOCKET: lambda *_: b""}), "does not have it as healthy"),
        (lambda it: it.host.servers.pop(hold_host.SOCKET), hold_host.SOCKET),
        (lambda it: it.kube_node.update(status={"allocatable": {RESOURCE: "0"}}), "still reports 0"),
        (lambda it: it.host.files.pop(hold_host.VENDOR), "Converge container-toolkit"),
        (lambda it: reload(it.host, "595.58.03"), "nvidia.json"),
    ],
    ids=["plugin", "kubelet", "node", "no spec", "outdated spec"],
)
def test_a_held_device_that_no_pod_could_use(tenants, damage, words):
    hold_for_pods(tenants, tenants.gpu)
    tenants.kube_node["status"] = {"allocatable": {RESOURCE: "1"}}  # it may be stale
    damage(tenants)
    assert words in unusable(tenants.host)[tenants.gpu]


def test_the_plugin_follows_a_driver_change_at_once_and_stays_off_the_old_driver(tenants, host):
    hold_for_pods(tenants, tenants.gpu)
    inventory = Inventory(host, Resources())

    def problem():
        inventory.read()
        return inventory._offers[0].problem  # pylint: disable=protected-access

    assert not problem()
    host.machine.library = "595.58.03"
    host.sync()
    host.asked.clear()
    assert "595.58.03" in problem()
    assert [argv for argv in host.asked if "nvidia-smi" in argv] == []
    reload(host, "595.58.03")
    hold_host.generate(host)
    assert problem() == ""
    assert unusable(host) == {}


def test_a_reload_puts_held_mig_devices_back_in_their_places(tenants, host):
    atoms = hold_host.part(host, 0, *PLACES)
    unit_pass(host, "mig-layout", LAYOUT)
    hold_for_pods(tenants, *atoms)
    places_before = places(host)
    spec_before = host.text("/etc/cdi/bcd-pods.json")
    reload(host)
    assert list(unusable(host)) == atoms
    changed = {"gpus": [{"select": {"index": 0}, "layout": "3g.40gb:2"}]}
    assert [wait.reason for wait in unit_pass(host, "mig-layout", changed).pending] == ["Busy"]
    tenants.kube_node["spec"].clear()
    assert [wait.reason for wait in unit_pass(host, "mig-layout", LAYOUT).pending] == ["Busy"]
    tenants.kube_node["spec"]["unschedulable"] = True
    assert unit_pass(host, "mig-layout", LAYOUT).state == "converged"
    hold_host.generate(host)
    assert places(host) == places_before
    assert host.text("/etc/cdi/bcd-pods.json") == spec_before
    assert unusable(host) == {}


def test_a_lost_layout_does_not_return_under_a_hold_of_the_whole_gpu(tenants, host):
    unit_pass(host, "mig-layout", LAYOUT)
    reload(host)
    hold_for_pods(tenants, tenants.gpu)
    assert [wait.reason for wait in unit_pass(host, "mig-layout", LAYOUT).pending] == ["Busy"]
    assert places(host) == []


def test_a_reset_puts_held_mig_devices_back_in_their_places(tenants, host):
    hold_for_pods(tenants, *hold_host.part(host, 0, *PLACES))  # no unit manages this layout
    before = places(host)
    result = sick_host.reset(tenants.gpu)
    assert result["state"] == "converged"
    assert result["reset"] == [tenants.gpu]
    assert places(host) == before
    assert unusable(host) == {}


def test_a_slot_needs_the_mps_service(tenants, host):
    hold_a_slot(tenants)
    host.play(("systemctl", "stop", "bcd-mps.service"))  # its pipe directory stays
    assert "Start bcd-mps.service" in unusable(host)[f"{tenants.gpu}/s0"]
    assert unit_pass(host, "gpu-sharing", MPS).state == "converged"
    assert unusable(host) == {}


def test_mps_follows_the_memory_that_a_new_driver_reports(tenants, host, monkeypatch):
    hold_a_slot(tenants)
    kind = tenants.card.kind
    monkeypatch.setattr(type(tenants.card), "kind", kind._replace(memory_mib=kind.memory_mib + 361))
    outcome = unit_pass(host, "gpu-sharing", MPS)
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert unusable(host) == {}


@pytest.mark.parametrize("is_used", [False, True])
def test_a_reset_stops_and_starts_mps_unless_any_of_its_gpus_is_in_use(tenants, host, is_used):
    hold_a_slot(tenants)
    start_process(host, 70, "nvidia-cuda-mps-server", tenants.node, cgroup="/system.slice/bcd-mps.service")
    if is_used:
        Tenants(host, host.machine.cards[1], tenants.folder).process()
    host.calls.clear()
    result = sick_host.reset(tenants.gpu)
    calls = [call.split()[1] for call in host.calls if "bcd-mps" in call or "--gpu-reset" in call]
    assert calls == ([] if is_used else ["stop", "--gpu-reset", "start"]), result
    assert unusable(host) == {}, result


@pytest.fixture
def node(host, tmp_path):
    """A drained Slurm node with MIG devices and a whole GPU."""
    hold_host.part(host, 0, *PLACES)
    unit_pass(host, "mig-layout", LAYOUT)
    node = Node(host, tmp_path)
    node.give()
    promises.converge_unit(drain.UNIT, host, {"state": "drained", "purpose": "maintenance"})
    assert unusable(host) == {}
    return node


@pytest.mark.slow
def test_slurm_keeps_its_devices_through_a_reload_and_a_reset(host, node):
    before = host.text(CONF)
    reload(host)
    assert len([atom for atom in unusable(host) if "/gi" in atom]) == len(PLACES)
    assert unit_pass(host, "mig-layout", LAYOUT).state == "converged"
    assert host.text(CONF) == before
    assert unusable(host) == {}
    assert sick_host.reset("0")["state"] == "converged"
    assert host.text(CONF) == before
    assert unusable(host) == {}
    assert node["reason"] == "bcd: maintenance"


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (lambda it: it.host.play(("systemctl", "stop", SLURMD)), "slurmd does not run"),
        (lambda it: it.change(up=False), "Cannot reach slurmctld"),
        (lambda it: it.change(slurmd=False), "NOT_RESPONDING"),
        (lambda it: it.host.put(CONF, it.host.text(CONF).replace("/dev/nvidia1", "/dev/nvidia7")), "out of date"),
    ],
    ids=["slurmd", "slurmctld", "registration", "gres.conf"],
)
def test_devices_that_no_job_could_use(host, node, damage, words):
    damage(node)
    assert [words in problem for problem in unusable(host).values()] == [True] * 4


@pytest.mark.slow
def test_slurm_follows_a_boot_that_renumbers_the_gpus(host, node):
    host.play(("systemctl", "stop", SLURMD))  # its start check refuses
    host.machine.cards[0].minor, host.machine.cards[1].minor = 1, 0
    host.sync()
    assert len(unusable(host)) == 4
    assert [result["changed"] for result in reapply(["cpu"], "gpu", host, StateFiles(host))] == [True]
    assert unusable(host) == {}
    assert node.loaded == host.text(CONF)
    assert node["reason"] == "bcd: maintenance"


def test_the_gpus_of_a_site_need_slurmd(tenants, host):
    tenants.site_slurm()
    assert unusable(host) == {}
    host.play(("systemctl", "stop", SLURMD))
    end_process(host, 60)
    assert list(unusable(host)) == [SITE_GPUS]


def test_a_damaged_record_of_slurms_devices_does_not_make_them_usable(host):
    host.put("/var/lib/bcd-hostconfig/slurm-gres.json", "{")
    with pytest.raises(StepFailed, match=r"slurm-gres\.json"):
        unusable(host)


def test_a_hold_with_a_damaged_record_is_not_reported_as_restored(host):
    hold_host.converge_holds(host, hold_host.assign("job", hold_host.uuids(host)[0]))
    host.put("/var/lib/bcd-hostconfig/holds/job.json", "{")
    [problem] = describe_problems(restore_holds(host, StateFiles(host)))
    assert "job.json is missing or damaged" in problem
