# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each action of the table, through its real entry point.

A function prepares a host on which the action is due, and yields its `Tenants`. Once the test has added a tenant, it
runs the action and yields whether the host shows that it happened, with the text that the user would see.
"""

from __future__ import annotations

import json

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.inventory import Inventory
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.resources import Resources
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.libvirt_hook import refusals
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import info
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify import run as verification
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_record import (
    Record,
    save_record,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.gpu import cuda
from tests.gpu.model import Machine
from tests.gpu.nodes import address
from tests.unit.entry.helper import helped
from tests.unit.fakes import hold_host, kube_passes, promises, sick_host
from tests.unit.fakes.container_host import ContainerHost
from tests.unit.fakes.gres_host import CONF, Node, gres, offered
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.tenants import Tenants
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import BUILD, VERSION, WholeHost
from tests.unit.maintenance.support.probes import probe_result
from tests.unit.tenants.maintained import maintain

FABRIC_MANAGER = "nvidia-fabricmanager-550"


def tenants_of(host, request):
    return Tenants(host, host.machine.cards[0], request.getfixturevalue("tmp_path"))


def converge(host, name, settings):
    return promises.converge_unit(registry.unit(name), host, settings)


def attempt(host, name, settings, command):
    """Run a unit, and return whether it ran a command that contains the words, and its outcome."""
    host.calls.clear()
    outcome = converge(host, name, settings)
    return any(command in call for call in host.calls), str(outcome)


def bind(request, binding=hold_host.HOLD):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    yield tenants
    if host.exists("/var/lib/bcd-hostconfig/releasing.json"):  # without its pod, this pass would finish the release
        tenants.pod()
    outcome = hold_host.converge_holds(
        host, *tenants.assignments, hold_host.assign("new", tenants.gpu, binding=binding)
    )
    yield host.exists("/etc/cdi/bcd-new.json"), str(outcome)


def bind_for_pods(request):
    return bind(request, hold_host.KUBERNETES)


def offer(request):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    hold_host.generate(host)
    hold_host.converge_holds(host, hold_host.assign("new", tenants.gpu, binding=hold_host.KUBERNETES))
    inventory = Inventory(host, Resources())
    offers = inventory.read()[0].offers
    yield tenants
    [device] = inventory.recheck(offers)
    yield not device.problem, device.problem


def finish_release(request):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    hold_host.converge_holds(host, hold_host.assign("old", tenants.gpu, binding=hold_host.KUBERNETES))
    yield tenants
    outcome = hold_host.converge_holds(host, *tenants.assignments, generation=2)
    host.unix += 600  # by then, a condition names the pods
    text = f"{outcome} {hold_host.converge_holds(host, *tenants.assignments, generation=2)}"
    yield any(event.startswith("released-old") for event in hold_host.events(host)), text


def give_to_slurm(request):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    tenants.slurm_node = Node(host, tenants.folder)
    tenants.slurm = lambda: tenants.slurm_node.give() and "Slurm"
    yield tenants
    first = gres(host)
    tenants.slurm_node.change(gres=first.extra_results.get("gres", ""))
    text = f"{first} {gres(host)}"
    yield [tenants.node] in offered(host.text(CONF)), text


def move_to_vfio(request):
    tenants = tenants_of(host := VfioHost(2), request)
    yield tenants
    yield attempt(host, "vfio", {"gpus": [{"select": {"pci": address(tenants.card)}}]}, "nvidia/unbind")


def take_from_vfio(request):
    tenants = tenants_of(host := VfioHost(2), request)
    converge(host, "vfio", {"gpus": [{"select": {"pci": address(tenants.card)}}]})
    yield tenants
    yield attempt(host, "vfio", None, "driver/unbind")


def start_vm(request):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    yield tenants
    source = f"<source><address bus='0x{address(tenants.card)[5:7]}'/></source>"
    reasons = refusals(host, f"<domain><devices><hostdev type='pci'>{source}</hostdev></devices></domain>".encode())
    yield not reasons, " ".join(reasons)


def repartition(request):
    tenants = tenants_of(host := hold_host.hold_host(hold_host.H100), request)
    yield tenants
    yield attempt(host, "mig-layout", {"layout": "3g.40gb:2"}, "-mig 1")


def restore_layout(request):
    tenants = tenants_of(host := hold_host.hold_host(hold_host.H100), request)
    converge(host, "mig-layout", {"layout": "3g.40gb:2"})
    [(gi, ci), _other] = tenants.card.devices()
    tenants.held = f"{tenants.gpu}/gi{gi.id}/ci{ci.id}"
    host.machine.reload()
    host.sync()
    yield tenants
    yield attempt(host, "mig-layout", {"layout": "3g.40gb:2"}, "-mig 1")


def reset(request, host=None, **options):
    host = helped.stand_in(request.getfixturevalue("monkeypatch"), host or hold_host.hold_host())
    host.put(sick_host.KMSG, "")
    yield (tenants := tenants_of(host, request))
    result = sick_host.reset(tenants.gpu, **options)
    yield any("--gpu-reset" in call for call in host.calls), str(result)


def reset_with_mig(request, **options):
    host = hold_host.hold_host(hold_host.H100)
    converge(host, "mig-layout", {"layout": "3g.40gb:2"})
    return reset(request, host, **options)


def exercise(request):
    tenants = tenants_of(host := hold_host.hold_host(hold_host.H100), request)
    yield tenants
    result = verification.verify(host, verification.Options(), False)
    yield any(map(cuda.is_cuda_test, host.asked)), str(result)


def with_driver(switched=False):
    host = WholeHost(fresh=True, switched=switched, gpus=1)
    assert converge(host, "nvidia-driver", {"branch": "550"}).state == "converged"
    assert converge(host, "fabric-manager", {}).state == "converged"
    return host


def install_driver(request, host=None):
    host = host or with_driver()
    host.shelf.index["nvidia-headless-580-server-open"] = [f"580.95.05{BUILD}"]
    host.shelf.index["nvidia-utils-580-server"] = host.shelf.index["nvidia-compute-utils-580-server"] = [
        f"580.95.05{BUILD}"
    ]
    yield tenants_of(host, request)
    yield attempt(host, "nvidia-driver", {"branch": "580"}, "580-server")


def roll_out_driver(request):
    host = with_driver()
    save_record(host, Record("applying", True, "", None, {"units": {}, "host": {}, "limits": {}, "newest": {}}))
    return install_driver(request, host)


def unload_driver(request):
    host = with_driver()
    host.machine.flavour = "open"  # the proprietary module is on the disk
    yield tenants_of(host, request)
    yield attempt(host, "nvidia-driver", {"branch": "550"}, "rmmod")


def reload_module(request):
    """The module's reference count, which protects a running process by itself, is hidden to show the guard alone."""
    yield tenants_of(host := with_driver(), request)
    read = host.read
    host.read = lambda path: "0\n" if path == "/sys/module/nvidia_uvm/refcnt" else read(path)
    yield attempt(host, "kernel-modules", {"blacklist": ["nvidia_uvm"]}, "rmmod")


def stop_fabric_manager(request):
    """On Ubuntu, Fabric Manager's package depends on one exact driver, so apt removes it with that driver."""
    host = with_driver(switched=True)
    host.shelf.conflicts["nvidia-utils-580-server"] = (FABRIC_MANAGER,)
    host.shelf.index["nvidia-fabricmanager-580"] = [f"580.95.05{BUILD}"]
    return install_driver(request, host)


def restart_fabric_manager(request):
    host = with_driver(switched=True)
    host.shelf.installed[FABRIC_MANAGER] = f"550.144.03{BUILD}"
    yield tenants_of(host, request)
    yield attempt(host, "fabric-manager", {}, f"{FABRIC_MANAGER}={VERSION}")


def change_mps(request):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    converge(host, "gpu-sharing", {"mode": "mps", "replicas": 4})
    yield tenants
    yield attempt(host, "gpu-sharing", {"mode": "mps", "replicas": 2}, "restart bcd-mps")


def restore_mps(request):
    tenants = tenants_of(host := hold_host.hold_host(), request)
    converge(host, "gpu-sharing", {"mode": "mps", "replicas": 4})
    host.ask(("systemctl", "stop", "bcd-mps.service"))
    yield tenants
    yield attempt(host, "gpu-sharing", {"mode": "mps", "replicas": 4}, "start bcd-mps")


def restart_runtime(request, name, version):
    host = ContainerHost(Machine.from_products([hold_host.H100]), {name: version})
    yield tenants_of(host, request)
    yield attempt(host, "container-toolkit", {}, f"restart {name}")


def restart_containerd(request):
    return restart_runtime(request, "containerd", "1.7.24")


def restart_docker(request):
    return restart_runtime(request, "docker", "27.5.1")


def worker(request):
    host = KubeHost(request.getfixturevalue("cluster"), machine=Machine.from_products([hold_host.H100]))
    host.programs["ip"] = lambda _host, _argv: Answer(0, "2: eth0 inet 192.0.2.10/24 scope global eth0\n")
    assert kube_passes.passed(host).state == "converged"
    hold_host.add_kubelet(host)
    return host


def restart_kubelet(request):
    yield tenants_of(host := worker(request), request)
    yield attempt(host, "k8s-join", host.settings(nodeIp="192.0.2.10"), "restart kubelet")


def leave(request):
    yield tenants_of(host := worker(request), request)
    yield attempt(host, "k8s-join", None, "kubeadm reset")


def host_info(host, **more):
    """Return the facts as the controller gets them, of a host that is in no cluster and no Slurm node."""
    readers = {
        name: read for name, read in {**info.FACTS, **info.AVAILABILITY}.items() if name in ("driver", "tenants")
    }
    return probe_result(**json.loads(json.dumps(info.inventory(host, StateFiles(host), readers))), **more)


def rollout(request, playbook="rollout"):
    """A third value says that the run began to drain the host, rather than skipping it."""
    yield (tenants := tenants_of(hold_host.hold_host(), request))
    run = maintain(playbook, tenants)
    happened = run.fleet["a0"].is_changed
    if not happened:
        late = maintain(playbook, tenants, arrive_late=True)
        assert not late.fleet["a0"].is_changed, "a tenant that arrives during the drain must stop the change too"
    was_drained = not {"save_unverified", "slurm_node drained"}.isdisjoint(run.by_host["a0"])
    yield happened, " ".join((*run.plan["lines"], run.text)), was_drained
