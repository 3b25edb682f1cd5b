# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No GPU's silicon ever belongs to two of: holds, pods, Slurm and virtual machines.

Random sequences of requests run on one in-memory host. After every change, the owners are read from what their
consumers read: CDI specs, the kubelet's pods, gres.conf and the driver's files, QEMU's command lines, the PCI bus and
the boot script. Pods of another plugin, guests of another hypervisor and bare processes start on free GPUs, and
none of them may lose its GPU. No state file or result of the code under test takes part in the verdict.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from itertools import combinations

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.inventory import Inventory
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.offer import offers_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.probe import (
    read_gpus,
    read_usable_holds,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.resources import Resources
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.libvirt_hook import refusals
from tests.gpu.model import Process
from tests.kubelet.pods import Container, Pod
from tests.unit.examples import examples
from tests.unit.fakes import hold_host
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.gres_host import CONF, Node, gres, offered, unit_pass
from tests.unit.fakes.slice_host import add_slices
from tests.unit.fakes.tenants import end_process, start_process
from tests.unit.fakes.vfio_host import VfioHost

GPUS = 2
LAYOUTS = ("off", "3g.40gb:2", "4g.40gb,1g.10gb")
DOMAIN = "<domain><devices><hostdev type='pci'><source><address bus='0x{}'/></source></hostdev></devices></domain>"
VIRTUAL_MACHINES = "virtual machines"
QEMU = "/usr/bin/qemu-system-x86_64"


class World:
    """The host, its users' requests, and the check."""

    def __init__(self, folder):
        self.host = host = VfioHost(GPUS)
        add_slices(host)
        self.node = Node(host, folder)
        self.cards = list(host.cards.items())
        self.assignments, self.layouts, self.pods, self.job = {}, {}, {}, None
        self.strangers = {}  # by GPU: its kind, and what the GPU looked like when it started
        self.show_pods()
        change = host._change

        def checked_change(call):
            self.check()
            change(call)

        host._change = checked_change

    def hold(self, gpu, part, binding):
        """Request a whole GPU, a slot or a MIG device. A pod starts on what Kubernetes gets."""
        card, name = self.cards[gpu][1], f"job{len(self.host.calls)}"
        parts = [f"{card.uuid}/gi{gi.id}/ci{ci.id}" for gi, ci in card.devices()] or [f"{card.uuid}/s0"]
        atom = card.uuid if part is None else parts[part % len(parts)]
        self.assignments[name] = hold_host.assign(name, atom, binding=binding)
        self.apply_holds()
        if binding == hold_host.KUBERNETES and self.host.exists(f"/etc/cdi/bcd-{name}.json") and atom in self.offered():
            self.pods[name] = atom
            self.show_pods()

    def offered(self):
        """Return the devices that the device plugin would give to a new pod."""
        hold_host.describe(self.host)
        taken = set(self.pods.values())
        listing = Inventory(self.host, Resources()).recheck(
            offers_of(read_usable_holds(self.host).devices, read_gpus(self.host))
        )
        return {offer.id for offer in listing if not offer.problem} - taken

    def release(self, at):
        if self.assignments:
            del self.assignments[sorted(self.assignments)[at % len(self.assignments)]]
        self.apply_holds()

    def reassign(self):
        """Assign the released allocations whose pods still run again, after the others."""
        for name, atom in self.pods.items():
            self.assignments.setdefault(name, hold_host.assign(name, atom, binding=hold_host.KUBERNETES))
        self.apply_holds()

    def apply_holds(self):
        hold_host.describe(self.host)
        hold_host.converge_holds(self.host, *self.assignments.values(), slot_count=2)

    def end_pods(self):
        self.pods = {}
        self.show_pods()
        self.apply_holds()

    def show_pods(self):
        for path in [path for path in self.host.files if path.startswith(hold_host.KUBELET)]:
            del self.host.files[path]
        pods = (Pod(name, name, (Container("main", (atom,)),)) for name, atom in self.pods.items())
        others = (
            Pod(f"other{gpu}", f"other{gpu}", (Container("main", (card.uuid,), resource="nvidia.com/gpu"),))
            for gpu, (_address, card) in enumerate(self.cards)
            if self.strangers.get(gpu, ("",))[0] == "pod"
        )
        hold_host.add_kubelet(self.host, *pods, *others)

    def toggle_stranger(self, gpu, kind):
        """Stop the GPU's workload that bcd did not create, or start one if the GPU has no owner."""
        card = self.cards[gpu][1]
        owners = {kind for kind, _owner, atom in self.owners() if overlap(atom, card.uuid)}
        end_process(self.host, 800 + gpu)
        card.processes = []
        if not self.strangers.pop(gpu, None) and not card.mig and owners <= ({"vfio"} if kind == "guest" else set()):
            self.strangers[gpu] = (kind, self.shape(gpu))
            if kind == "guest":
                start_process(self.host, 800 + gpu, "cloud-hypervisor", f"/dev/vfio/{10 + gpu}")
            elif kind == "process":
                card.processes.append(Process(700 + gpu, "python3"))
        self.show_pods()

    def shape(self, gpu):
        address, card = self.cards[gpu]
        return self.host.driver(address), card.mig

    def layout(self, gpu, layout):
        self.layouts[self.cards[gpu][1].uuid] = layout
        entries = [{"select": {"uuid": uuid}, "layout": text} for uuid, text in self.layouts.items()]
        unit_pass(self.host, "mig-layout", {"gpus": entries})

    def slurm(self, excluded, configure):
        options = {"exclude": [{"pci": self.cards[gpu][0]} for gpu in excluded]}
        found = gres(self.host, **options).extra_results
        if configure and "gres" in found:
            self.node.change(gres=found["gres"])
            gres(self.host, **options)

    def toggle_job(self):
        """End the job, or start one if Slurm would."""
        starts = not (self.job or self.node["drain"]) and offered(self.node.loaded)
        self.job = (self.node.loaded, self.slurm_devices(self.node.loaded)) if starts else None
        self.node.change(jobs={"7": None} if starts else {})

    def toggle_drain(self):
        """As an administrator, who may also resume a node that bcd has drained."""
        self.node.change(drain=not self.node["drain"], reason="" if self.node["drain"] else "bad fan")

    def toggle_vm(self, gpu):
        """Stop the GPU's virtual machine, or start one if the libvirt hook lets it."""
        host, address, process = self.host, self.cards[gpu][0], f"/proc/{900 + gpu}"
        if host.links.pop(f"{process}/exe", None):
            del host.files[f"{process}/cmdline"], host.files[f"{process}/stat"]
        elif self.strangers.get(gpu, ("",))[0] != "guest" and not refusals(host, DOMAIN.format(address[5:7]).encode()):
            host.links[f"{process}/exe"] = QEMU
            host.put(f"{process}/cmdline", f"{QEMU}\0-name\0vm{gpu}\0-device\0vfio-pci,host={address}\0")
            host.put(f"{process}/stat", "1 (qemu) S" + " 1" * 50)

    def vfio(self, gpus):
        unit_pass(self.host, "vfio", {"gpus": [{"select": {"pci": self.cards[gpu][0]}} for gpu in gpus]})

    def kill_next(self, after):
        self.host.kill_at = len(self.host.calls) + after

    def slurm_devices(self, text):
        """Return the atoms that the device files of a gres.conf open now."""
        atoms = []
        for node, *capabilities in offered(text):
            [card] = [card for _address, card in self.cards if node == f"/dev/nvidia{card.minor}"]
            atoms += [] if capabilities else [card.uuid]
            for gi, ci in card.devices() if capabilities else ():
                access = self.host.read(
                    f"/proc/driver/nvidia/capabilities/gpu{card.minor}/mig/gi{gi.id}/ci{ci.id}/access"
                )
                if access and capabilities[1].endswith(f"-cap{access.split()[1]}"):
                    atoms.append(f"{card.uuid}/gi{gi.id}/ci{ci.id}")
        return atoms

    def owners(self):
        """Return (kind, owner, atom) for everything that can use a device."""
        host, found = self.host, [("pod", name, atom) for name, atom in self.pods.items()]
        for name in host.names("/etc/cdi"):
            if name.startswith("bcd-"):
                spec = json.loads(host.text(f"/etc/cdi/{name}"))
                kind = "kubernetes hold" if spec["annotations"].get("bcd.dev/binding") else "hold"
                found += [(kind, name[4:-5], device["name"].replace("_", "/")) for device in spec["devices"]]
        for text in (host.text(CONF), self.node.loaded):
            found += [("slurm", "Slurm", atom) for atom in self.slurm_devices(text)]
        for at, (address, card) in enumerate(self.cards):
            if host.driver(address) == "vfio-pci" or address in (host.text("/etc/bcd-vfio.sh") or ""):
                found.append(("vfio", VIRTUAL_MACHINES, card.uuid))
            if address in (host.text(f"/proc/{900 + at}/cmdline") or ""):
                found.append(("vm", VIRTUAL_MACHINES, card.uuid))
            stranger = self.strangers.get(at, ("",))[0]
            if stranger in ("pod", "guest"):  # a bare process only gets a note
                found.append((f"other {stranger}", VIRTUAL_MACHINES if stranger == "guest" else "a pod", card.uuid))
        return found

    def check(self):
        owners = self.owners()
        for (kind, one, first), (other_kind, other, second) in combinations(owners, 2):
            if one != other and overlap(first, second) and {kind, other_kind} != {"other pod", "kubernetes hold"}:
                raise Overlap(f"{one} has {first}, and {other} has {second}")
        for gpu, (kind, shape) in self.strangers.items():
            if self.shape(gpu) != shape:
                raise Overlap(f"GPU {gpu} changed under a {kind}")
        if self.job and self.job != (self.node.loaded, self.slurm_devices(self.host.text(CONF))):
            raise Overlap("Slurm's devices changed under a job")

    def run(self, requests):
        for name, *arguments in requests:
            with suppress(Killed):
                getattr(self, name)(*arguments)
            self.check()


class Overlap(BaseException):
    """Not an Exception, which the reconcile loop would report as a failed step."""


def overlap(one, other):
    """Only different MIG devices, or different slots, of a GPU are apart."""
    (gpu, part), (other_gpu, other_part) = (re.fullmatch(r"([^/]+)/?(.*)", atom).groups() for atom in (one, other))
    return gpu == other_gpu and (part == other_part or part[:1] != other_part[:1])


def request(name, *arguments):
    return st.tuples(st.just(name), *arguments)


GPU, SOME_GPUS = st.integers(0, GPUS - 1), st.sets(st.integers(0, GPUS - 1))
REQUESTS = st.one_of(
    request("hold", GPU, st.sampled_from((None, 0, 1)), st.just(hold_host.HOLD)),
    request("hold", GPU, st.sampled_from((None, 0, 1)), st.just(hold_host.KUBERNETES)),
    request("release", st.integers(0, 3)),
    request("reassign"),
    request("end_pods"),
    request("layout", GPU, st.sampled_from(LAYOUTS)),
    request("slurm", SOME_GPUS, st.just(True)),
    request("slurm", SOME_GPUS, st.booleans()),
    request("toggle_job"),
    request("toggle_drain"),
    request("toggle_vm", GPU),
    request("toggle_stranger", GPU, st.sampled_from(("pod", "guest", "process"))),
    request("toggle_stranger", GPU, st.just("pod")),
    request("vfio", SOME_GPUS),
    request("kill_next", st.integers(1, 12)),
)


@pytest.mark.slow
@settings(
    max_examples=examples(120),
    deadline=None,
    derandomize=True,
    database=None,
    phases=[Phase.generate],
    suppress_health_check=list(HealthCheck),
)
@given(requests=st.lists(REQUESTS, min_size=10, max_size=20))
def test_no_silicon_has_two_owners(tmp_path_factory, requests):
    try:
        World(tmp_path_factory.mktemp("slurm")).run(requests)
    except Overlap as error:
        raise AssertionError(error) from error


def test_one_gpu_passes_through_every_kind_of_owner(tmp_path):
    """The requests of the property succeed when they should, so it does not hold merely because nothing happens."""
    world = World(tmp_path)
    for requests, kinds in (
        ([("hold", 0, 0, hold_host.HOLD)], {"hold"}),
        ([("release", 0), ("hold", 0, None, hold_host.KUBERNETES), ("release", 0), ("slurm", {1}, True)], {"pod"}),
        ([("end_pods",), ("slurm", {1}, True), ("toggle_drain",), ("vfio", {0}), ("toggle_vm", 0)], {"slurm"}),
        ([("layout", 0, LAYOUTS[1]), ("hold", 0, 1, hold_host.HOLD), ("release", 0)], {"slurm"}),
        ([("slurm", {0, 1}, True), ("vfio", {0}), ("toggle_vm", 0), ("slurm", {0, 1}, True)], {"vfio", "vm"}),
    ):
        world.run(requests)
        assert {kind for kind, _owner, _atom in world.owners()} == kinds


def test_workloads_that_bcd_did_not_create_keep_their_gpu_until_they_stop(tmp_path):
    world = World(tmp_path)
    for requests, kinds in (
        ([("vfio", {0}), ("toggle_stranger", 0, "guest"), ("vfio", set())], {"vfio", "other guest"}),
        ([("toggle_stranger", 0, "guest"), ("vfio", set())], set()),
        ([("toggle_stranger", 0, "process"), ("layout", 0, LAYOUTS[1]), ("vfio", {0}), ("toggle_vm", 0)], set()),
        ([("toggle_stranger", 0, "process"), ("toggle_stranger", 0, "pod"), ("slurm", {1}, True)], {"other pod"}),
        ([("hold", 0, None, hold_host.HOLD), ("vfio", {0}), ("toggle_vm", 0)], {"other pod"}),
        ([("toggle_stranger", 0, "pod"), ("reassign",)], {"hold"}),
        ([("release", 0), ("hold", 0, None, hold_host.KUBERNETES)], set()),  # slurmctld still has a GPU for the node
        (
            [("slurm", {0, 1}, True), ("release", 0), ("hold", 0, None, hold_host.KUBERNETES)],
            {"kubernetes hold", "pod"},
        ),
    ):
        world.run(requests)
        assert {kind for kind, _owner, _atom in world.owners()} == kinds
