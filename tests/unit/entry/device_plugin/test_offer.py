# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The devices that the plugin offers, its conditions, and its answers to the kubelet."""

from __future__ import annotations

import base64
import json
import re
import sys

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Condition
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.main import main
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin import (
    inventory,
    protocol,
    runtime,
    service,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.offer import Grant, Offer, grant
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.probe import read_usable_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.resources import (
    Resources,
    name_error,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.record import LOG, Finding, Record, save_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.plugin_status import STATUS, STATUS_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.layouts import LAYOUTS
from tests.gpu import nodes
from tests.kubelet.pods import Container, Pod, field
from tests.tools.paths import TOP
from tests.unit.fakes import sick_host
from tests.unit.fakes.hold_host import (
    H100,
    KUBERNETES,
    SOCKET,
    VENDOR,
    add_kubelet,
    assign,
    converge_holds,
    hold_host,
    part,
    uuids,
)

SPEC = "/etc/cdi/bcd-whole.json"
TOOLKIT = "/etc/nvidia-container-runtime/config.toml"
ENVVAR = "accept-nvidia-visible-devices-envvar-when-unprivileged"
MOUNTS = "accept-nvidia-visible-devices-as-volume-mounts"
RUNTIME = "/run/containerd/containerd.sock"
CHECKPOINT = "/var/lib/kubelet/device-plugins/kubelet_internal_checkpoint"
CDI_ON = '{"enableCDI": true, "cdiSpecDirs": ["/etc/cdi", "/var/run/cdi"]}'
ROLE = TOP / "roles/bcd_device_plugin"


class Node:
    """A host with a whole GPU, a MIG device and two slots held for Kubernetes, and a GPU in a plain hold."""

    def __init__(self):
        self.host = hold_host(*[H100] * 4)
        self.whole, _parted, self.shared, self.plain = uuids(self.host)
        self.mig = part(self.host, 1, "3g.40gb", "3g.40gb")[0]
        self.slots = [f"{self.shared}/s0", f"{self.shared}/s1"]
        self.assignments = [
            assign("whole", self.whole, binding=KUBERNETES),
            assign("parts", self.mig, *self.slots, binding=KUBERNETES),
            assign("plain", self.plain),
        ]
        assert self.converge().extra_results["held"] == ["parts", "plain", "whole"]
        self.inventory = inventory.Inventory(self.host, Resources())

    def run_pods(self, *given, runtime=("containerd", "1.7.24", CDI_ON)):
        """Start a kubelet with a pod for each resource and device id."""
        pods = [
            Pod(f"uid-{at}", f"pod-{at}", (Container("main", (device,), resource=resource),))
            for at, (resource, device) in enumerate(given)
        ]
        add_kubelet(self.host, *pods)
        self.host.servers[SOCKET] = lambda _method, _message: b""
        self.set_runtime(*runtime)

    def set_runtime(self, name, version, config):
        """Answer as the CRI's VersionResponse and StatusResponse do."""
        status = field(2, field(1, "golang") + field(2, '"go1.24"')) + field(2, field(1, "config") + field(2, config))
        identity = field(1, "0.1.0") + field(2, name) + field(3, version)
        answers = {runtime.STATUS_METHOD: status, runtime.LIST_METHOD: b""}
        self.host.servers[RUNTIME] = lambda method, _message: answers.get(method, identity)

    def healthy(self):
        return [atom for atom, offer in self.offers().items() if not offer.problem]

    def healthy_at_start(self):
        listed = protocol.list_response(self.inventory.read()[0].at_start)
        atoms = (self.whole, self.mig, *self.slots)
        return [atom for atom in atoms if field(1, atom) + field(2, "Healthy") in listed]

    def converge(self):
        return converge_holds(self.host, *self.assignments, slot_count=2)

    def offers(self):
        return {offer.id: offer for offer in self.inventory.read()[0].offers}

    def reasons(self):
        return [condition.reason for condition in self.inventory.read()[1]]

    def grant(self, *ids):
        return grant(ids, self.offers().values(), read_usable_holds(self.host))


@pytest.fixture
def node():
    return Node()


def test_exactly_the_kubernetes_holds_are_offered(node):
    offers = node.offers()
    assert {atom: (Resources().of(atom), offer.problem) for atom, offer in offers.items()} == {
        node.whole: ("bcd.dev/gpu", ""),
        node.mig: ("bcd.dev/mig", ""),
        **dict.fromkeys(node.slots, ("bcd.dev/gpu-slot", "")),
    }
    assert node.reasons() == []


@pytest.mark.parametrize(("text", "numa"), [("0\n", 0), ("3\n", 3), ("-1\n", None)])
def test_parts_have_the_numa_node_of_their_gpu(node, text, numa):
    node.host.put(f"/sys/bus/pci/devices/{nodes.address(node.host.machine.cards[1])}/numa_node", text)
    assert node.offers()[node.mig].numa == numa
    assert node.offers()[node.whole].numa is None


def test_nvidia_smi_runs_only_after_a_change_or_a_while(node):
    node.offers()
    node.host.asked.clear()
    node.offers()
    node.host.now += inventory.SLOW_POLL
    node.host.put(inventory.RESET_RECORD, "{}")
    node.offers()
    assert node.host.asked == []
    node.host.remove(inventory.RESET_RECORD)
    node.offers()
    assert node.host.asked


def test_a_container_gets_both_cdi_names_and_each_gpu_once(node):
    names = (f"nvidia.com/gpu={node.shared}", f"bcd.dev/gpu={node.shared}_s0", f"bcd.dev/gpu={node.shared}_s1")
    assert node.grant(*node.slots) == Grant(names, {"NVIDIA_VISIBLE_DEVICES": node.shared})
    card = node.host.machine.cards[1]
    uuid = card.device_uuid(*card.devices()[0], node.host.machine.branch)
    assert node.grant(node.mig).cdi_devices == (f"nvidia.com/gpu={uuid}", f"bcd.dev/gpu={node.mig.replace('/', '_')}")


def test_an_allocation_is_checked_against_the_present_holds(node):
    with pytest.raises(Refused, match="not offered"):
        node.grant(node.whole, node.plain)
    stale = node.offers().values()
    del node.assignments[0]
    node.converge()
    with pytest.raises(Refused, match="not offered"):
        grant([node.whole], stale, read_usable_holds(node.host))
    assert node.whole not in node.offers()


@pytest.mark.parametrize(
    "damage",
    [
        lambda text: text[:30],
        lambda _text: "[]",
        lambda _text: None,
        lambda text: text.replace("GPU-", "GPU-1"),
        lambda text: json.dumps({**json.loads(text), "cdiVersion": "9"}),
    ],
)
def test_a_damaged_spec_is_skipped_and_reported(node, damage):
    text = damage(node.host.text(SPEC))
    if text is None:
        node.host.remove(SPEC)
    else:
        node.host.put(SPEC, text)
    listing, [condition] = node.inventory.read()
    assert [offer.id for offer in listing.offers] == [node.mig, *node.slots]
    assert condition.reason == "HoldUnreadable"
    assert SPEC in condition.message
    node.converge()
    assert node.whole in node.offers()
    assert node.reasons() == []


@pytest.mark.parametrize(("code", "is_fatal"), [("xid-79", True), ("xid-13", False)])
def test_a_fatal_finding_makes_every_part_of_the_gpu_unhealthy_until_it_is_cleared(node, code, is_fatal):
    node.offers()
    finding = Finding(code, node.host.machine.cards[2].pci, node.shared, "Lost.", LOG, node.host.boot_id())
    save_record(node.host, Record(node.host.boot_id(), findings=(finding,), monitored=True))
    assert [atom for atom, offer in node.offers().items() if offer.problem] == node.slots * is_fatal
    if is_fatal:
        assert node.reasons() == ["DeviceUnhealthy"]
        with pytest.raises(Refused, match="xid-79"):
            node.grant(node.slots[0])
    save_record(node.host, Record(node.host.boot_id(), monitored=True))
    assert node.reasons() == []


@pytest.mark.parametrize("missing", ["vendor spec", "nvidia-smi"])
def test_devices_that_no_container_could_use_are_unhealthy(node, missing):
    if missing == "vendor spec":
        node.host.remove(VENDOR)
    else:
        del node.host.programs["nvidia-smi"]
    assert [bool(offer.problem) for offer in node.offers().values()] == [True] * 4


@pytest.mark.parametrize(
    ("config", "is_exposed"),
    [
        (f"#{ENVVAR} = true\n", True),
        (f"{ENVVAR} = false\n{MOUNTS} = true\n", True),
        ("not toml", True),
        (f"{ENVVAR} = false\n", False),
        (f"{ENVVAR} = false\n{MOUNTS} = false\n", False),
    ],
)
def test_a_permissive_toolkit_withdraws_every_device(node, config, is_exposed):
    node.host.put(TOOLKIT, config)
    assert len(node.offers()) == (0 if is_exposed else 4)
    assert node.reasons() == (["PermissiveToolkit"] if is_exposed else [])


def test_an_unreadable_toolkit_configuration_withdraws_every_device(node):
    node.host.put(TOOLKIT, "")
    node.host.unreadable.add(TOOLKIT)
    assert node.offers() == {}
    assert node.reasons() == ["CheckFailed"]


@pytest.mark.parametrize(
    ("resource", "device", "is_exposed"),
    [
        ("nvidia.com/gpu.shared", "{}::1", True),
        ("nvidia.com/mig-1g.10gb", "MIG-5f1c2a90-0000-4000-8000-000000000001", True),
        ("bcd.dev/gpu", "{}", False),
        ("nvidia.com/hostdev", "0000:17:00.0", False),
    ],
)
def test_only_gpus_of_another_resource_are_an_exposure(node, resource, device, is_exposed):
    node.run_pods()
    answer = field(1, field(1, resource) + field(2, device.format(node.plain)))
    node.host.servers[SOCKET] = lambda _method, _message: answer
    assert node.reasons() == ["ForeignDevicePlugin"] * is_exposed


def test_the_socket_of_nvidias_plugin_counts_only_while_it_responds(node):
    path = f"{protocol.DIRECTORY}/nvidia-gpu.sock"
    node.run_pods()
    node.host.put(path, "")
    assert node.reasons() == []
    node.host.servers[path] = lambda _method, _message: b""
    assert node.offers() == {}
    assert node.reasons() == ["ForeignDevicePlugin"]


def test_the_checkpoint_shows_another_plugin_while_the_kubelet_does_not_answer(node):
    node.run_pods()
    del node.host.servers[SOCKET]
    node.host.put(
        CHECKPOINT, json.dumps({"Data": {"PodDeviceEntries": None, "RegisteredDevices": {"a/b": [node.whole]}}})
    )
    assert node.offers() == {}
    assert node.reasons() == ["ForeignDevicePlugin"]


@pytest.mark.parametrize(
    ("resource", "device", "withheld"),
    [
        ("bcd.dev/gpu", "{whole}", ""),
        ("bcd.dev/gpu-slot", "{shared}/s0", ""),
        ("nvidia.com/gpu", "{plain}", ""),
        ("example.com/nic", "0000:3b:00.1", ""),
        ("nvidia.com/gpu", "{whole}", "{whole}"),
        ("bcd.dev/gpu", "{whole}::1", "{whole}"),  # a time-sliced replica under the same name
        ("old.example/slot", "{whole}/s3", "{whole}"),
        ("old.example/slot", "{shared}/s0", "{shared}/s0"),
        ("bcd.dev/gpu-slot", "{shared}", "{shared}/s0 {shared}/s1"),
        ("nvidia.com/gpu", "{parted}", "{mig}"),
        ("bcd.dev/mig", "{mig_uuid}", "{mig}"),
        ("nvidia.com/mig-3g.40gb", "{other_mig_uuid}", ""),
        ("nvidia.com/gpu", "0", "{whole} {mig} {shared}/s0 {shared}/s1"),
    ],
)
def test_a_device_is_withheld_while_it_overlaps_one_of_another_owners_pod(node, resource, device, withheld):
    card = node.host.machine.cards[1]
    first, second = (card.device_uuid(*part, node.host.machine.branch) for part in card.devices())
    names = {**vars(node), "parted": card.uuid, "mig_uuid": first, "other_mig_uuid": second}
    everything = node.healthy()
    node.run_pods((resource, device.format(**names)))
    node.host.now += inventory.WAITING_POLL
    assert set(everything) - set(node.healthy()) == set(withheld.format(**names).split())
    assert node.reasons() == ["DeviceInUse"] * bool(withheld)
    node.host.remove("/var/lib/kubelet/pods/uid-0/etc-hosts")  # the checkpoint keeps its entry
    node.host.now += inventory.WAITING_POLL
    assert node.healthy() == everything


@pytest.mark.parametrize(("cdi_kind", "is_served"), [("bcd.dev/gpu", True), ("nvidia.com/gpu", False)])
def test_only_the_plugins_own_old_names_are_served_while_pods_have_them(node, cdi_kind, is_served):
    def listed(offers):
        return [(offer.id, offer.is_kept, bool(offer.problem)) for offer in offers if offer.resource == "old.io/gpu"]

    node.run_pods(("old.io/gpu", node.whole))
    record = json.loads(node.host.text(CHECKPOINT))
    answer = field(5, field(1, f"{cdi_kind}={node.whole}"))
    record["Data"]["PodDeviceEntries"][0]["AllocResp"] = base64.b64encode(answer).decode()
    node.host.put(CHECKPOINT, json.dumps(record))
    listing = node.inventory.read()[0]
    assert listed(listing.offers) == [(node.whole, False, True)] * is_served
    assert listed(listing.at_start) == [(node.whole, True, True)] * is_served
    node.host.servers[SOCKET] = lambda _method, _message: field(1, field(1, "old.io/gpu") + field(2, node.whole))
    assert ("ForeignDevicePlugin" in node.reasons()) != is_served
    node.host.remove("/var/lib/kubelet/pods/uid-0/etc-hosts")
    node.host.now += inventory.SLOW_POLL
    assert listed(node.inventory.read()[0].at_start) == []


def test_an_allocation_is_checked_against_the_present_pods(node):
    stale = tuple(node.offers().values())
    node.run_pods(("nvidia.com/gpu", node.whole))
    with pytest.raises(Refused, match="withheld, because pod"):
        grant([node.whole], node.inventory.recheck(stale), read_usable_holds(node.host))


@pytest.mark.parametrize("source", [CHECKPOINT, "/var/lib/kubelet/dra_manager_state", "/var/lib/kubelet/pods"])
def test_no_device_is_offered_while_the_pods_cannot_be_read(node, source):
    node.run_pods(("bcd.dev/gpu", node.whole))
    node.host.unreadable.add(source)
    assert node.healthy() == []
    assert node.reasons() == ["DeviceInUse"]


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        (("containerd", "v2.1.5-k3s1", CDI_ON), ""),
        (("containerd", "v2.3.0", "{}"), ""),
        (("cri-o", "1.34.1", ""), ""),
        (("containerd", "1.7.24~ds1", '{"enableCDI": false}'), "has CDI turned off"),
        (("containerd", "1.7.24", '{"enableCDI": true, "cdiSpecDirs": ["/run/cdi"]}'), "does not read /etc/cdi"),
        (("containerd", "1.6.20~ds1", "{}"), "Use containerd 1.7.2"),
        (("docker", "28.5.2", "{}"), "not known to support CDI"),
        (("containerd", "1.7.24", "null"), "Cannot ask"),
    ],
)
def test_a_runtime_without_cdi_makes_every_device_unhealthy_and_starts_no_container(node, answer, problem):
    node.run_pods(runtime=answer)
    assert len(node.healthy()) == (0 if problem else 4)
    assert node.reasons() == (["RuntimeWithoutCdi"] if problem else [])
    error = node.inventory.start_error()
    assert problem in error
    assert bool(error) == bool(problem)


def test_the_runtime_of_the_distribution_is_asked(node):
    node.run_pods()
    node.host.put("/var/lib/rancher/k3s/agent/kubelet.kubeconfig", "")
    node.set_runtime("containerd", "v1.7.23-k3s2", '{"enableCDI": false}')
    node.host.servers["/run/k3s/containerd/containerd.sock"] = node.host.servers[RUNTIME]
    node.set_runtime("containerd", "1.7.24", CDI_ON)
    assert "Set enable_cdi = true in the template of /var/lib/rancher/k3s/" in node.offers()[node.whole].problem


def test_a_restarting_runtime_does_not_withdraw_the_devices_at_once(node):
    node.run_pods()
    node.offers()
    del node.host.servers[RUNTIME]
    assert node.reasons() == []
    assert "Cannot ask" in node.inventory.start_error()
    node.host.now += inventory.RUNTIME_GRACE
    assert node.reasons() == ["RuntimeWithoutCdi"]


@pytest.mark.parametrize("trouble", ["released", "exposed", "no vendor spec", "no runtime", "sick"])
def test_a_starting_kubelet_finds_the_devices_of_its_pods_healthy_unless_their_gpu_is_sick(node, trouble):
    node.run_pods(("bcd.dev/gpu", node.whole))
    if trouble == "released":
        del node.assignments[0]
        node.converge()
    elif trouble == "exposed":
        node.host.put(TOOLKIT, "")
    elif trouble == "no vendor spec":
        node.host.remove(VENDOR)
    elif trouble == "no runtime":
        del node.host.servers[RUNTIME]
    else:
        finding = Finding("xid-79", node.host.machine.cards[0].pci, node.whole, "Lost.", LOG, node.host.boot_id())
        save_record(node.host, Record(node.host.boot_id(), findings=(finding,), monitored=True))
    del node.host.servers[SOCKET]
    assert node.healthy_at_start() == [node.whole] * (trouble != "sick") + node.healthy()
    assert node.whole not in node.healthy()
    with pytest.raises(Refused):
        grant([node.whole], node.inventory.read()[0].at_start, read_usable_holds(node.host))


def test_the_service_starts_before_the_kubelet_of_every_distribution():
    ordered = yaml.safe_load((ROLE / "vars/main.yml").read_text())["bcd_device_plugin_known_kubelets"]
    assert set(ordered) == {name for layout in LAYOUTS for name in layout.services}


def test_the_devices_section_reports_the_plugins_conditions(node):
    condition = Condition("ForeignGpuExposure", "true", "PermissiveToolkit", "Why.")
    node.host.put(STATUS, STATUS_FILE.render([condition]))
    assert node.converge().conditions == (condition,)
    node.host.put(STATUS, "{")
    assert node.converge().conditions == ()


def test_the_list_has_health_and_topology():
    offers = [Offer("a" * 200, numa=300), Offer("b", problem="Lost.")]
    healthy = field(1, "a" * 200) + field(2, "Healthy") + field(3, field(1, field(1, 300)))
    assert protocol.list_response(offers) == field(1, healthy) + field(1, field(1, "b") + field(2, "Unhealthy"))


def test_each_container_of_a_request_is_parsed():
    request = field(1, field(1, "a") + field(1, "b")) + field(1, field(1, "c"))
    assert protocol.parse_allocate_request(request) == [["a", "b"], ["c"]]
    with pytest.raises(ValueError, match="truncated"):
        protocol.parse_allocate_request(request[:-1])


@pytest.mark.parametrize(
    ("name", "is_valid"),
    [
        *((name, True) for name in ("nvidia.com/gpu", "nvidia.com/mig-1g.5gb", "a/B_c")),
        *((name, False) for name in ("gpu", "", "kubernetes.io/gpu", "requests.a/b", "a/b c", "a/b\n", "a/%n", "A/b")),
        ("a/" + "b" * 64, False),
    ],
)
def test_the_role_and_the_program_accept_the_same_names(name, is_valid):
    pattern = yaml.safe_load((ROLE / "vars/main.yml").read_text())["bcd_device_plugin_name_pattern"]
    assert (not name_error(name)) == is_valid
    assert bool(re.match(pattern, name)) == is_valid


def test_the_role_and_the_program_have_the_same_defaults():
    defaults = yaml.safe_load((ROLE / "defaults/main.yml").read_text())
    assert tuple(defaults[f"bcd_device_plugin_{kind}_resource"] for kind in Resources._fields) == Resources()


def test_the_command_refuses_an_invalid_name(capsys):
    assert main(["device-plugin", "--mig-resource=mig"]) == 64
    assert "Invalid resource name 'mig'" in capsys.readouterr().err


@pytest.mark.parametrize(("user", "text"), [(0, "Install python3-grpcio."), (1000, "Only root")])
def test_the_command_names_what_it_lacks(monkeypatch, capsys, user, text):
    host = hold_host()
    host.user = user
    monkeypatch.setattr(service.machine, "open_machine", lambda: host)
    monkeypatch.setitem(sys.modules, "grpc", None)
    monkeypatch.setenv("GRPC_ENABLE_FORK_SUPPORT", "0")
    assert main(["device-plugin"]) == 1
    assert text in capsys.readouterr().err


def test_the_findings_that_a_reset_saves_start_no_query_during_it(node):
    node.offers()
    node.host.asked.clear()
    save_record(node.host, Record(node.host.boot_id(), monitored=True))
    node.host.put(inventory.RESET_RECORD, "{}")
    node.offers()
    assert node.host.asked == []


def test_a_reset_that_never_finished_does_not_hide_a_lost_gpu(node):
    node.offers()
    node.host.put(inventory.RESET_RECORD, "{}")
    node.host.machine.cards[0].dead = "handle"
    node.host.now += 3600
    assert node.offers()[node.whole].problem


@pytest.mark.parametrize(("config", "reasons"), [("", ["DeviceUnhealthy"]), ("[health]\nmonitor = false\n", [])])
def test_an_xid_counts_without_an_earlier_check_unless_checks_are_off(node, config, reasons):
    sick_host.xid(node.host, 0, 48)
    sick_host.configure(node.host, config)
    assert node.reasons() == reasons
    assert (node.whole in node.healthy()) == (not reasons)
