# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts of a walk, and what their schedulers, users and package managers do without bcd."""

from __future__ import annotations

import itertools
import re

from tests.cluster.control_plane import Cluster
from tests.unit.fakes.gres_host import CONF, SLURMD
from tests.unit.lived_in.control_nodes import ControlPlane, add_slurmctld
from tests.unit.lived_in.docker_server import Container, DockerServer
from tests.unit.lived_in.host import MONITOR, NAME
from tests.unit.lived_in.kube_worker import TRAINING, KubeWorker
from tests.unit.lived_in.operator_worker import OperatorWorker
from tests.unit.lived_in.slurm_node import JOB, MIG_MANAGER, SlurmNode
from tests.unit.lived_in.system_update import DRIVER_UPDATES, publish_updates, use_prebuilt_modules

from .observe import STATE
from .rocky_node import RockyNode

PAUSED = f"{STATE}/paused.json"


class Apt:
    def packages(self):
        return set(self.apt.installed)

    def locks(self):
        return set(self.apt.held)

    def publish(self):
        publish_updates(self, driver=self.machine.branch in DRIVER_UPDATES)

    def upgrade(self):
        self.publish()
        self.apt.upgrade()


class Docker(Apt, DockerServer):
    """Nothing takes it out of service."""

    has_scheduler = is_out = False
    tenant = None

    def __init__(self, _folder, _stack):
        super().__init__()
        self.database = self.run_container("database", "postgres", "", "")

    def start_database(self):
        """Its administrator starts it after a boot, unless bcd has undertaken to."""
        if self.database.program not in self.pids and self.database.id not in (self.text(PAUSED) or ""):
            self.start(self.database)

    def serve_on_hold(self, is_assigned):
        """The tenant creates its container once the hold is bound, and removes it before the release."""
        if is_assigned and not self.tenant:
            tenant = Container(
                "tenant", "tritonserver", "cdi", self.machine.cards[1].uuid, True, "always", kind="bcd.dev/gpu"
            )
            if self._gpus_for(tenant):
                self.tenant = tenant
                self.containers.append(tenant)
                self.start(tenant)
        elif self.tenant and not is_assigned:
            self._halt(self.tenant)
            self.containers.remove(self.tenant)
            self.files = {path: file for path, file in self.files.items() if self.tenant.id not in path}
            self.tenant = None

    def scheduler_state(self):
        return {}


class Kubernetes:
    """`load` is "idle", "busy", or "long" for work that outlasts any drain."""

    has_scheduler = True
    load = "busy"

    def __init__(self, _folder, stack):
        cluster = stack.enter_context(Cluster())
        cluster.token()
        super().__init__(cluster)
        self.mig_strategy = "mixed"

    @property
    def is_out(self):
        return self.is_cordoned

    def set_out(self, is_out):
        self.cluster.admin(f"kubectl {'cordon' if is_out else 'uncordon'} {NAME}")
        self.drain_pods()

    def set_load(self, load):
        self.load = load
        self.cluster.faults.eviction = 429 if load == "long" else 0
        self.drain_pods()

    def schedule(self):
        if self.load != "idle":
            super().schedule()

    def scheduler_state(self):
        return self.cluster.nodes[NAME]["metadata"].get("annotations") or {}


class Slurm:
    has_scheduler = True
    load = "busy"

    def __init__(self, folder, _stack):
        super().__init__(folder)
        self.play(("systemctl", "disable", "--now", MIG_MANAGER))

    @property
    def is_out(self):
        return self.node["drain"]

    def set_out(self, is_out):
        self.node.change(drain=is_out, reason="bad fan" if is_out else "")
        self.set_load(self.load)

    def set_load(self, load):
        self.load = load
        self.node.change(jobs={})
        self.finish("python3")

    def sleep(self, seconds):
        if self.load == "long":
            self.now += seconds
        else:
            super().sleep(seconds)

    def settle(self):
        """Start a job on the first device, if the node takes one."""
        if self.load == "idle" or "python3" in self.pids or self.is_out or not self.gres:
            return
        if card := self.cuda_devices().get(self.gres[0]):
            self.node.change(jobs={JOB: None}, jobs_started=self.unix + 1)
            pid = self.spawn("python3", cgroup=f"/system.slice/slurmstepd.scope/job_{JOB}")
            self.machine.occupy(card.minor, pid, gi=card.devices()[0][0].id if card.mig else None)
            self.working.add("python3")

    def scheduler_state(self):
        return {"reason": self.node["reason"]}


class Worker(Apt, Kubernetes, KubeWorker):
    pass


class Operated(Apt, Kubernetes, OperatorWorker):
    pass


class ControlWorker(ControlPlane, Worker):
    """Its long work is a Job's, for which a timer keeps the Node cordoned."""

    def schedule(self):
        super().schedule()
        if self.load == "long" and self.gpu_pods:
            self.cluster.pods["default", TRAINING]["metadata"]["ownerReferences"][0]["kind"] = "Job"


class Dgx(Apt, Slurm, SlurmNode):
    pass


class Head(Dgx):
    def __init__(self, folder, stack):
        super().__init__(folder, stack)
        add_slurmctld(self)


class Rocky(Slurm, RockyNode):
    def packages(self):
        return set(self.shelf.installed)


class Gres(Dgx):
    """slurm_gres writes its gres.conf, with a check that keeps slurmd from starting if a device is gone."""

    def _run_slurmd(self, runs):
        devices = re.findall(r"# ((?:GPU|MIG)-\S+)", self.text(CONF))
        _rc, listed = self.machine.smi(("-L",))
        starts = runs and all(device in listed for device in devices)
        super()._run_slurmd(starts)
        if starts:
            self.gres = devices or self.gres
        elif runs:
            self.services.state[SLURMD] = "failed"


KINDS = {"docker": Docker, "kubernetes": Worker, "operator": Operated, "slurm": Dgx, "gres": Gres, "rocky": Rocky}
# Small sites, each one pool. Ansible runs on a `Head`.
CLUSTERS = {"trio": (ControlWorker, ControlWorker, ControlWorker), "head": (Head, Dgx, Dgx)}


def use_a100s(machine):
    """By nvidia-smi(1), such a board with NVSwitches resets a single GPU while Fabric Manager runs."""
    for card in machine.cards:
        card.product, card.power = "A100-80GB", 400.0
    blockers = machine.blockers
    machine.blockers = lambda card, mode=False: [it for it in blockers(card, mode) if mode or it != "nv-fabricmanager"]


def make_hosts(kind, traits, folder, stack):
    """Return a site's hosts. The trait `sample` leaves only the first of each class."""
    classes = CLUSTERS.get(kind) or [KINDS[kind]] * (2 if "pair" in traits else 1)
    if "sample" in traits:
        classes = dict.fromkeys(classes)
    names = (f"gpu-{number:02}" for number in itertools.count(1))
    return {name: _furnish(build(folder / name, stack), traits) for name, build in zip(names, classes)}


def _furnish(host, traits):
    if "a100" in traits:
        use_a100s(host.machine)
    if "prebuilt" in traits:
        use_prebuilt_modules(host)
    if "unmonitored" in traits:  # so that converge can reload the driver of an idle host
        host.daemons[MONITOR] = lambda _runs: host.spawn("netdata")
    host.boot()
    return host
