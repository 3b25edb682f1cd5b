# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts of a pool's year. What they say about themselves comes from the simulation, not from bcd's probes."""

from __future__ import annotations

import json

from tests.cluster.control_plane import Cluster
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.control_nodes import ControlPlane, add_slurmctld
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import NAME, LivedInHost
from tests.unit.lived_in.kube_worker import TRAINING, KubeWorker
from tests.unit.lived_in.playbooks import BOOT_SECONDS
from tests.unit.lived_in.slurm_node import JOB, MIG_MANAGER, SlurmNode

PACKAGE = "linux-firmware"  # it has a release for each month
KERNEL_MONTH = 3  # brings a new kernel and a new driver too
PROGRAM = "python3"  # of every job


def release_of(month, *, is_fix=False):
    """Return the package of a month, of which the first is 1."""
    return Deb(PACKAGE, f"{month}.{int(is_fix)}")


class PoolHost:
    """`fault` is the one that has struck this host, until its repair."""

    has_scheduler = True
    booked_share = 0.9
    fault = None
    is_down = is_booked = is_sick = is_offline = False
    booked_until = 0
    control_nodes = 0  # of a whole cluster
    is_control = runs_ansible = False
    boot_seconds = BOOT_SECONDS
    up_at = 0  # the end of its last boot

    def join(self, name):
        self.name = name
        self.connect()
        self.apt.offer([release_of(0)])
        self.apt.set_up([[PACKAGE]])
        self.end_job()
        self.interrupted.clear()

    def become_control_node(self):
        self.is_control = True
        self.booked_share = 0
        self._take_control()

    @property
    def release(self):
        return self.apt.installed[PACKAGE]

    @property
    def is_out(self):
        return self.is_down or self.is_drained

    @property
    def can_be_taken(self):
        """A scheduler can drain a booked host, but without one the job must end first."""
        return not self.is_out and (self.has_scheduler or not self.is_booked)

    @property
    def has_lost_job(self):
        return self.is_booked and PROGRAM not in self.pids

    def start_job(self):
        self.is_booked = True
        self._start_job()

    def end_job(self):
        self.is_booked = False
        self.finish(PROGRAM)
        self._remove_job()

    def sleep(self, seconds):
        """Waiting ends no job, and polls are rare."""
        LivedInHost.sleep(self, max(seconds, 30))

    def power_off(self):
        self.end_job()
        self.is_down = True

    def boot(self):
        self.is_down = self.is_sick = False
        super().boot()


class Slurm(PoolHost, SlurmNode):
    kind = "slurm"
    control_nodes = 2

    def __init__(self, folder, _stack):
        super().__init__(folder)
        self.play(("systemctl", "disable", "--now", MIG_MANAGER))

    @property
    def is_drained(self):
        return self.node["drain"]

    def set_drained(self, is_drained):
        self.node.change(drain=is_drained, reason="firmware update running, do not reboot" if is_drained else "")

    def scheduler_state(self):
        return self.play(("scontrol", "show", "nodes")).out

    def _take_control(self):
        add_slurmctld(self)

    def _start_job(self):
        self.node.change(jobs={JOB: None}, jobs_started=self.unix + 1)
        self.machine.occupy(0, self.spawn(PROGRAM, cgroup=f"/system.slice/slurmstepd.scope/job_{JOB}"))

    def _remove_job(self):
        self.node.change(jobs={})


class Kubernetes(PoolHost, KubeWorker):
    """Each worker has a control plane of its own, because a kubelet sees only its own Node and pods."""

    kind = "kubernetes"
    control_nodes = 3
    reported_boot = None

    def __init__(self, _folder, stack):
        cluster = stack.enter_context(Cluster())
        cluster.certificates_until = 4_000_000_000
        super().__init__(cluster)

    @property
    def is_drained(self):
        return self.is_cordoned

    def set_drained(self, is_drained):
        self.cluster.admin(f"kubectl {'cordon' if is_drained else 'uncordon'} {NAME}")

    def scheduler_state(self):
        return json.dumps([self.cluster.nodes, list(self.cluster.pods.values())])

    def _take_control(self):
        self.labels["node-role.kubernetes.io/control-plane"] = ""

    def tick(self):
        """The kubelet reports once after each boot, instead of at every request."""
        if self.reported_boot != self.boots or not self.boots:
            super().tick()
            if self.kubelet == "active":
                self.reported_boot = self.boots

    def schedule(self):
        """Only a booking starts the training pod."""

    def _start_job(self):
        super().schedule()
        self.cluster.pods["default", TRAINING]["metadata"]["ownerReferences"][0]["kind"] = "Job"

    def _remove_job(self):
        self.drain_pods()


class Docker(PoolHost, DockerServer):
    """It is out of service while one of its servers is stopped. Nothing keeps a user from starting the next job."""

    kind = "docker"
    has_scheduler = False
    booked_share = 0.25

    def __init__(self, _folder, _stack):
        super().__init__()
        self.model_servers = [container.program for container in self.containers]

    @property
    def is_drained(self):
        return not all(program in self.pids for program in self.model_servers)

    def scheduler_state(self):
        return ""

    def _start_job(self):
        self.run_container("train", PROGRAM, "", "1", computes=True)

    def _remove_job(self):
        if self.containers[-1].program == PROGRAM:
            job = self.containers.pop()
            self._halt(job)
            self.files = {path: file for path, file in self.files.items() if job.id not in path}


class ControlWorker(ControlPlane, Kubernetes):
    is_control = True


class Head(Slurm):
    """It runs slurmctld and the timers, and takes jobs too."""

    is_control = runs_ansible = True
    booked_share = 0.5

    def __init__(self, folder, stack):
        super().__init__(folder, stack)
        add_slurmctld(self)

    def reboot(self, boot_id):
        """The controller recognizes its own machine by the boot ID."""
        super().reboot(f"head-{boot_id}")


KINDS = {host.kind: host for host in (Slurm, Kubernetes, Docker)}
SMALL_WORLDS = {"trio": (ControlWorker, ControlWorker, ControlWorker), "head": (Head, Slurm, Slurm, Slurm)}
