# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A Slurm cluster of containers: one runs slurmctld, and each node runs slurmd.

with Cluster("node1", "node2") as cluster:
    node = cluster.nodes[0]
    job = node.submit()  # runs until node.finish(job)
    cluster.run_with_reboots(lambda: run_playbook("bettercompute.bcd.reboot", *cluster.nodes))
    cluster.job_state(job), node.state(), node.reason()
"""

from __future__ import annotations

import re
import secrets
import shutil
from contextlib import ExitStack

import pytest

from tests.real import install
from tests.real.container import SHUTDOWN, Container, base_root, run_with_reboots, wait_until
from tests.real.patching import CODE

PACKAGES = ("slurmctld", "slurmd", "slurm-client")
SUITES = {"22.05": "bookworm", "24.11": "trixie"}
VERSIONS = (pytest.param("22.05", marks=pytest.mark.matrix), "24.11")
SLURM_CONF = """\
ClusterName=test
SlurmctldHost=controller(10.77.0.1)
SlurmUser=slurm
StateSaveLocation=/var/lib/slurm/slurmctld
SlurmdSpoolDir=/var/lib/slurm/slurmd
SlurmctldPidFile=/run/slurmctld.pid
SlurmdPidFile=/run/slurmd.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
SchedulerParameters=batch_sched_delay=0,sched_interval=1
MinJobAge=3600
PartitionName=main Nodes=ALL Default=YES
"""
# A container has this machine's uptime, so slurmd has to be told of a boot: -b, on its first start in each.
SLURMD_DROP_IN = """\
[Service]
ExecStart=
ExecStart=/bin/sh -c 'exec /usr/sbin/slurmd -D -s $$(mkdir /run/slurmd-started 2>/dev/null && echo -b)'
Type=simple
"""


def packages(suite):
    """Return a folder with Slurm's packages from a Debian suite, and the dependencies that the container lacks."""

    def build(folder):
        apt = install.private_apt(folder / ".apt", sorted({suite, "trixie"}), base_root() / "var/lib/dpkg/status")
        wanted = [f"{name}/{suite}" for name in PACKAGES]
        options = ("--yes", "--download-only", "--no-install-recommends", f"--option=Dir::Cache::Archives={folder}")
        install.run(*apt, *options, "install", *wanted)
        shutil.rmtree(folder / ".apt")

    return install.cached("slurm", (suite, PACKAGES, base_root().name), build)


class Member(Container):
    """A container with Slurm's packages and the cluster's configuration. Its daemon is stopped until `serve`."""

    def __init__(self, name, cluster):
        super().__init__(name, {"/opt/slurm-packages": packages(SUITES[cluster.version]), **CODE})
        self.cluster = cluster

    def start(self):
        super().start()
        if not self.exists("/etc/slurm/slurm.conf"):
            self.install()

    def install(self):
        self.write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n", 0o755)
        self.run("DEBIAN_FRONTEND=noninteractive dpkg --install /opt/slurm-packages/*.deb; rm /usr/sbin/policy-rc.d")
        self.write("/etc/munge/munge.key", self.cluster.key, 0o600)
        self.write("/etc/slurm/slurm.conf", self.cluster.configuration)
        self.write("/etc/slurm/cgroup.conf", f"CgroupPlugin=cgroup/v{2 if self.cgroup_v2 else 1}\n")
        self.write("/etc/systemd/system/slurmd.service.d/boot.conf", SLURMD_DROP_IN)
        self.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        self.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")
        self.run("systemctl daemon-reload; systemctl disable slurmctld slurmd")

    def serve(self, daemon):
        self.run("systemctl", "start", "munge", daemon)


class Controller(Member):
    """It has the cluster's switch. Each boot connects the running nodes and starts slurmctld."""

    def start(self):
        super().start()
        self.run("ip link add br0 address 02:00:00:00:00:01 up type bridge; ip address add 10.77.0.1/24 dev br0")
        for node in self.cluster.nodes:
            if node.pid:
                node.connect()
        self.serve("slurmctld")


class Node(Member):
    """A compute node. Each boot connects it to the controller and starts slurmd, unless that is masked."""

    def __init__(self, name, cluster, number):
        super().__init__(name, cluster)
        self.number = number
        self.address = f"10.77.0.{number + 2}"

    def start(self):
        super().start()
        if self.cluster.controller.pid:
            self.connect()
        self.run("systemctl start munge; systemctl is-enabled slurmd | grep -q masked || systemctl start slurmd")

    def connect(self):
        self.run("ip link delete eth0", check=False)  # to the controller's last boot
        link = f"v{secrets.token_hex(4)}"  # the link of the last boot may still exist
        controller = self.cluster.controller
        pair = (link, "netns", controller.pid, "type", "veth", "peer", "eth0", "netns", self.pid)
        install.run("ip", "link", "add", *pair)
        controller.run(f"ip link set {link} master br0 up")
        mac = f"02:00:00:00:00:{self.number + 2:02x}"
        self.run(f"ip link set eth0 address {mac} up; ip address add {self.address}/24 dev eth0")

    def show(self):
        return self.cluster.controller.run("scontrol", "show", "node", self.name).stdout

    def state(self):
        """Return the base state and the flags, such as {"IDLE", "DRAIN"}."""
        return set(re.search(r" State=(\S+)", self.show())[1].split("+"))

    def reason(self):
        return self.cluster.controller.run("sinfo", "-hN", "-n", self.name, "-o", "%E").stdout.strip()

    def update(self, *settings):
        """Run `scontrol update` as an administrator would."""
        self.cluster.controller.run("scontrol", "update", f"nodename={self.name}", *settings)

    def submit(self, *options):
        """Start a job that runs until `finish`, and return its ID."""
        script = "until [ -e /tmp/finish-$SLURM_JOB_ID ]; do sleep 0.2; done"
        sbatch = ("sbatch", "--parsable", "--no-requeue", "--chdir=/tmp", f"--nodelist={self.name}", *options)
        job = self.cluster.controller.run(*sbatch, "--wrap", script).stdout.strip()
        wait_until(lambda: self.exists(f"/tmp/slurm-{job}.out"), f"job {job} to start")
        return job

    def finish(self, job):
        """Let a job end by itself, and wait until it has."""
        self.write(f"/tmp/finish-{job}", "")
        wait_until(lambda: self.cluster.job_state(job) not in {"RUNNING", "COMPLETING"}, f"job {job} to end")


class Cluster:
    """slurmctld and idle nodes of these names, with two CPUs each, for the length of a `with` block.

    `settings` are more lines of slurm.conf, and `node_settings` more words on each node's line, such as "Gres=gpu:2".
    """

    def __init__(self, *names, version="24.11", settings="", node_settings=""):
        self.version = version
        self.key = secrets.token_bytes(128)
        self.controller = Controller("controller", self)
        self.nodes = [Node(name, self, number) for number, name in enumerate(names)]
        lines = [f"NodeName={node.name} NodeAddr={node.address} CPUs=2 {node_settings}\n" for node in self.nodes]
        self.configuration = f"{settings}\n{''.join(lines)}{SLURM_CONF}"
        self._running = ExitStack()

    def __enter__(self):
        install.system_packages("iproute2")
        with ExitStack() as stack:
            stack.enter_context(self.controller)
            for node in self.nodes:
                stack.enter_context(node)
            wait_until(lambda: all(node.state() == {"IDLE"} for node in self.nodes), "the nodes to register")
            self._running = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._running.close()

    def job_state(self, job):
        """Return RUNNING, COMPLETED, NODE_FAIL or another of squeue's states."""
        return self.controller.run("squeue", "-h", "--states=all", f"--jobs={job}", "-o", "%T").stdout.strip()

    def run_with_reboots(self, function):
        """Return function(), and meanwhile reboot each node that runs `shutdown`."""
        return run_with_reboots(function, *self.nodes)
