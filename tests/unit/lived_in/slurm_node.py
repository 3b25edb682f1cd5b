# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An HGX Slurm node with DGX OS's packages and pin, Fabric Manager, DCGM, the site's gres.conf and a running job.

Sources: the DGX OS 7 User Guide's appendix "DGX Software Stack" lists nvidia-mig-manager, and deployments/systemd of
NVIDIA/mig-parted shows that it turns MIG off at each boot by default. roles/slurm/templates of NVIDIA/deepops has both
forms of gres.conf. By gres.conf(5), a change takes effect when slurmd restarts.
"""

from __future__ import annotations

from tests.unit.fakes.driver_archives import DGX_OS_7, nvidia_driver, nvidia_repository
from tests.unit.fakes.gres_host import CONF, SLURMD, Node

from .host import FABRIC_MANAGER, NAME, SECRET, SERVICE, TOOLKIT, LivedInHost

MIG_MANAGER, DCGM = "nvidia-mig-manager.service", "nvidia-dcgm.service"
JOB = "7007"
SLURM_CONF = f"""ClusterName=site
JobCompType=jobcomp/mysql
JobCompPass=DummySlurm{SECRET}
GresTypes=gpu
NodeName={NAME} CPUs=8 Gres=gpu:2
"""


class SlurmNode(LivedInHost):
    """It works if the node takes jobs, and a new job can compute on whichever device it gets."""

    switched = True
    next_branch = "595"

    def __init__(self, folder):
        super().__init__({})
        self.move_in((*DGX_OS_7, [TOOLKIT.name]), nvidia_repository())
        self.services.add(FABRIC_MANAGER, SERVICE.format("nv-fabricmanager"), active=True)
        self.services.add(DCGM, active=True)
        self.add_daemon(MIG_MANAGER, self._run_mig_manager)
        self.node = Node(self, folder, gres="gpu:2")
        self.put("/etc/slurm/slurm.conf", SLURM_CONF)
        self.put(CONF, "Name=gpu File=/dev/nvidia0 Cores=0-3\nName=gpu File=/dev/nvidia1 Cores=4-7\n")
        self.add_daemon(SLURMD, self._run_slurmd)
        # It races with any other service that sets up MIG. Here it comes last.
        unit = f"/usr/lib/systemd/system/{MIG_MANAGER}"
        self.put(unit, f"[Unit]\nAfter=bcd-mig.service\n{self.text(unit)}")
        self.boot()
        self.node.change(jobs={JOB: None})
        self.machine.occupy(0, self.spawn("python3", cgroup=f"/system.slice/slurmstepd.scope/job_{JOB}"))
        self.working.add("python3")

    def driver_packages(self, version):
        return nvidia_driver(version)

    def sleep(self, seconds):
        """The job ends while someone waits for it on the draining node."""
        super().sleep(seconds)
        if self.node["drain"]:
            self.node.change(jobs={})
            self.finish("python3")

    def _run_mig_manager(self, _runs):
        for card in self.machine.cards:
            self.machine.set_mode(card, False)

    def _run_slurmd(self, runs):
        self.end("slurmd")
        self.gres = []
        if not runs:
            return
        self.spawn("slurmd")
        self.node.change(started=self.unix)
        if "AutoDetect=nvml" in self.text(CONF):
            self.gres = [name for name in self.cuda_devices() if name.startswith(("GPU-", "MIG-"))]
        else:
            self.gres = [card.uuid for card in self.machine.cards if f"/dev/nvidia{card.minor} " in self.text(CONF)]

    def boot(self):
        self.node.change(jobs={})
        super().boot()

    def drain(self):
        self.node.change(drain=True, reason="maintenance", jobs={})
        self.end("python3")
        self.paused.append(lambda: self.node.change(drain=False, reason=""))

    def workload_faults(self):
        if self.node["drain"] or not self.gres:
            yield "the node takes no GPU jobs"
        if not self.cuda_devices().keys() >= set(self.gres):
            yield "slurmd hands out a device that is gone"
        if self.services.state.get(DCGM) != "active":
            yield "DCGM does not run"
        if not self.version_of(f"nvidia-driver-pinning-{self.machine.branch}"):
            yield "the driver's branch is not pinned"
        if self.version_of("libnvidia-nscq") != self.machine.loaded:
            yield "DCGM's library for the NVSwitches does not match the driver"
        if self.version_of("libnvidia-compute.*-server"):
            yield "the driver is Ubuntu's, not NVIDIA's"

    def follow(self, advice):
        yield from super().follow(advice)
        if f"job {JOB}" in advice or "unless the node is drained" in advice:
            self.drain()
            yield "drain the node"
        if f"systemctl disable {MIG_MANAGER}" in advice:
            self.play(("systemctl", "disable", MIG_MANAGER))
            yield f"disable {MIG_MANAGER}"
        if "AutoDetect=nvml" in advice and "restart slurmctld and slurmd" in advice:
            self.put(CONF, "AutoDetect=nvml\n")
            self.restart(SLURMD)
            self.node.change(gres=f"gpu:{len(self.gres)}")
            yield "update gres.conf"
