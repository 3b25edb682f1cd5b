# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Real slurmctld and slurmd schedule jobs on the generated gres.conf, through a layout change and back.

The GPUs are the in-memory stand-in. Slurm's files, systemd and Slurm's clients are those of the node's container.
"""

from __future__ import annotations

import re
import time

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.slurm.probe import slurm_facts
from tests.gpu.fake import GpuHost
from tests.gpu.model import Machine
from tests.real.container import wait_until
from tests.real.slurm.cluster import VERSIONS, Cluster
from tests.unit.fakes import hold_host
from tests.unit.fakes.gres_host import CONF, gres, unit_pass
from tests.unit.fakes.slice_host import add_slices

PROLOG = "/etc/slurm/bcd-task-prolog"
SETTINGS = f"GresTypes=gpu\nTaskProlog={PROLOG}\nSlurmctldParameters=enable_configless"
IN_CONTAINER = re.compile(r"/etc/slurm/|/etc/systemd/system/slurmd\.service|/run/slurm/|/proc/\d+/(cmdline|environ)")
LAYOUT = {"gpus": [{"select": {"index": 1}, "layout": "3g.40gb,1g.10gb"}]}
# Runs in a job that has a GPU, and starts other jobs. $1 is their request.
SESSION = """\
show='echo "$0=${CUDA_VISIBLE_DEVICES-unset}" >>seen'
sh -c "$show" session
sbatch -Q --gres="$1" --export=ALL,A=b <<END
#!/bin/sh
sh -c '$show' batch
srun sh -c '$show' step
srun --export=NONE /bin/sh -c '$show' bare-step
srun --gres=none sh -c '$show' step-without
END
sbatch -Q <<END
#!/bin/sh
sh -c '$show' batch-without
END
salloc -Q --gres="$1" srun --interactive --preserve-env sh -c "$show" interactive
until grep -q batch-without seen && grep -q step-without seen; do sleep 0.1; done
"""


class NodeHost(GpuHost):
    """Three H100s in memory, whose device nodes and driver files also appear in the container."""

    def __init__(self, node):
        super().__init__(Machine.from_products([hold_host.H100] * 3))
        self.node = node
        add_slices(self)
        hold_host.describe(self)
        self.services.add("slurmd.service")
        self.programs["scontrol"] = None
        node.run("mount -t tmpfs none /proc/driver")

    def show_gpus(self):
        self.sync()
        for path, file in self.files.items():
            if re.fullmatch("/proc/driver/nvidia/gpus/.*/information", path):
                self.node.write(path, file.text)
        nodes = set(re.findall(r"/dev/nvidia[\w/-]+", self.read(CONF) or ""))
        self.node.run(
            "mkdir -p /dev/nvidia-caps; rm -f /dev/nvidia[0-9] /dev/nvidia-caps/*;"
            + "".join(f"mknod {path} c 195 {minor};" for minor, path in enumerate(nodes))
        )
        self.node.write(self.which("nvidia-smi"), f"#!/bin/sh\necho '{self.ask(('nvidia-smi', '-L')).out}'\n", 0o755)

    def exists(self, path):
        return self.node.exists(path) if IN_CONTAINER.match(path) else super().exists(path)

    def file(self, path):
        if not IN_CONTAINER.match(path):
            return super().file(path)
        done = self.node.run(f"stat -c %a {path}; cat {path}", check=False)
        mode, _newline, text = done.stdout.partition("\n")
        return None if done.returncode else File(text, int(mode, 8))

    def read(self, path):
        if not IN_CONTAINER.match(path):
            return super().read(path)
        return file.text if (file := self.file(path)) else None

    def write(self, path, text, mode):
        if IN_CONTAINER.match(path):
            self.node.write(path, text, mode)
            self.show_gpus()
        else:
            super().write(path, text, mode)

    def remove(self, path):
        self.node.run("rm", "-f", path)
        super().remove(path)

    def time(self):
        return int(time.time())

    def sleep(self, seconds):
        time.sleep(seconds)
        super().sleep(seconds)

    def _call(self, argv):
        if argv[-1] == "daemon-reload":
            self.node.run(*argv)
        elif {"scontrol", "squeue", "slurmd.service"}.intersection(argv):
            done = self.node.run(*argv, check=False)
            return Answer(done.returncode, done.stdout, done.stderr)
        return super()._call(argv)


def configure(cluster, value):
    """Do what the manual leaves to the user: set the node's Gres in every slurm.conf, and restart slurmctld."""
    text = cluster.configuration.replace("CPUs=2", f"CPUs=2 Gres={value}" if value else "CPUs=2")
    for member in (cluster.controller, *cluster.nodes):
        member.write("/etc/slurm/slurm.conf", text)
    cluster.controller.run("systemctl restart slurmctld")
    wait_until(lambda: cluster.controller.run("sinfo", check=False).returncode == 0, "slurmctld to answer")


def visible(cluster, request):
    """Run a job, and return its CUDA_VISIBLE_DEVICES."""
    argv = ("srun", "--chdir=/tmp", f"--gres={request}", "printenv", "CUDA_VISIBLE_DEVICES")
    out = cluster.controller.run(*argv, timeout=180).stdout.strip()
    wait_until(lambda: cluster.nodes[0].state() == {"IDLE"}, "the job to end")
    return out


def check_nested_jobs(node, session, other):
    """Start jobs from a step. Each argument is a request and the UUID of the one free device that matches it."""
    node.write("/tmp/session", SESSION)
    node.run(f"cd /tmp; rm -f seen; srun --gres={session[0]} sh session {other[0]}", timeout=180)
    assert dict(line.split("=") for line in node.read("/tmp/seen").splitlines()) == {
        "session": session[1],
        **dict.fromkeys(("batch", "step", "bare-step", "interactive"), other[1]),
        **dict.fromkeys(("step-without", "batch-without"), ""),
    }
    wait_until(lambda: node.state() == {"IDLE"}, "the jobs to end")


def start_error(node):
    """Restart slurmd, and return what its failed start check logged."""
    assert node.run("systemctl reset-failed slurmd; systemctl restart slurmd", check=False).returncode
    return node.run("journalctl --sync; journalctl -u slurmd | grep 'Run slurm_gres' | tail -1").stdout


@pytest.mark.matrix
@pytest.mark.parametrize("version", VERSIONS)
def test_jobs_get_the_gpus_that_no_hold_has(version):
    with Cluster("node1", version=version, settings=SETTINGS) as cluster:
        node = cluster.nodes[0]
        host = NodeHost(node)
        held, second, third = hold_host.uuids(host)
        assert hold_host.reasons(hold_host.converge_holds(host, hold_host.assign("job", held))) == {}

        first = gres(host)
        assert first.failure is None
        assert first.extra_results["gres"] == "gpu:h100_80gb_hbm3:2"
        assert node.reason() == "bcd: gres"
        configure(cluster, first.extra_results["gres"])
        done = gres(host)
        assert done.failure is None
        assert done.pending == ()
        assert "DRAIN" not in node.state()
        check_nested_jobs(node, ("gpu:1", second), ("gpu:1", third))
        assert visible(cluster, "gpu:2") == f"{second},{third}"
        assert not gres(host).changed

        job, before = node.submit("--gres=gpu:1"), node.read(CONF)
        node.write(PROLOG, "#!/bin/sh\n", 0o755)  # as after an upgrade
        assert gres(host).pending == ()
        assert third in node.read(PROLOG)
        assert "DRAIN" not in node.state()
        waiting = unit_pass(host, "mig-layout", LAYOUT)
        assert waiting.pending[0].reason == "Busy"
        assert node.reason() == "bcd: layout"
        assert node.read(CONF) == before
        node.finish(job)
        assert cluster.job_state(job) == "COMPLETED"
        wait_until(lambda: node.state() == {"IDLE", "DRAIN"}, "the node to be idle")
        changed = unit_pass(host, "mig-layout", LAYOUT)
        assert changed.failure is None
        assert node.reason() == "bcd: gres"
        cluster.configuration = cluster.configuration.replace("task/none", "task/cgroup")
        node.run("echo ConstrainDevices=yes >>/etc/slurm/cgroup.conf")
        configure(cluster, re.search(r"Set Gres=(\S+)", changed.pending[0].message)[1])
        hold_host.generate(host)  # the site generates its CDI spec again
        done = unit_pass(host, "mig-layout", LAYOUT)
        assert done.failure is None
        assert done.pending == ()
        assert "DRAIN" not in node.state()
        listed = dict(re.findall(r"MIG (\S+) .*UUID: (MIG-[^)]+)", host.ask(("nvidia-smi", "-L")).out))
        check_nested_jobs(node, ("gpu:1g.10gb:1", listed["1g.10gb"]), ("gpu:3g.40gb:1", listed["3g.40gb"]))

        # slurmd stays down while a MIG device has another UUID, and is started once the device is back.
        node.run(f"sed -i s/{listed['3g.40gb']}/MIG-0/ {host.which('nvidia-smi')}")
        assert f"no longer lists {listed['3g.40gb']}" in start_error(node)
        host.show_gpus()
        assert gres(host).failure is None
        assert node.run("systemctl is-active slurmd").stdout == "active\n"

        # As after a boot that numbers the GPUs differently, so that the file names the held GPU.
        cards = host.machine.cards
        cards[0].minor, cards[2].minor = cards[2].minor, cards[0].minor
        host.show_gpus()
        assert "is no longer /dev/nvidia2" in start_error(node)
        done = unit_pass(host, "mig-layout", LAYOUT)
        assert done.failure is None
        assert done.pending == ()
        assert visible(cluster, "gpu:h100_80gb_hbm3:1") == third

        cards[2].uuid = replacement = "GPU-99999999-0000-4000-8000-000000000009"
        host.show_gpus()
        assert f"is no longer {third}" in start_error(node)
        done = gres(host)
        assert done.failure is None
        assert done.pending == ()
        assert visible(cluster, "gpu:h100_80gb_hbm3:1") == replacement

        assert gres(host, state="absent").extra_results["gres"] == ""
        configure(cluster, "")
        done = gres(host, state="absent")
        assert done.failure is None
        assert done.pending == ()
        assert "DRAIN" not in node.state()
        assert not node.exists(CONF)

        # A site's own names, in an order that is not alphabetical. Its slurm.conf and slurmctld stay as they are.
        assert unit_pass(host, "mig-layout", {"layout": "off"}).failure is None
        files = [f"/dev/nvidia{card.minor}" for card in cards[1:]]
        host.write(CONF, f"Name=gpu Type=long File={files[0]}\nName=gpu Type=short File={files[1]}\n", 0o644)
        node.run("systemctl stop slurmd")
        configure(cluster, "gpu:short:1,gpu:long:1")
        node.run("systemctl start slurmd")
        done = gres(host, take_over=True)
        assert done.failure is None
        assert done.pending == ()
        assert done.extra_results["gres"] == "gpu:short:1,gpu:long:1"
        assert visible(cluster, "gpu:long:1") == second
        assert visible(cluster, "gpu:short:1") == replacement

        configure(cluster, gres(host, types={"all": ""}).extra_results["gres"])
        assert gres(host).pending == ()
        assert visible(cluster, "gpu:2") == f"{replacement},{second}"
        gres(host, state="absent")
        configure(cluster, "")
        assert gres(host, state="absent").pending == ()
        node.run("rm", CONF)

        # Configless, with a leftover slurm.conf that names a former controller.
        node.run("sed -i 's/slurmd -D/& --conf-server 10.77.0.1/' /etc/systemd/system/slurmd.service.d/boot.conf")
        node.run("sed -i 's/10.77.0.1)/10.77.0.99)/' /etc/slurm/slurm.conf")
        node.run("systemctl daemon-reload; systemctl reset-failed slurmd; systemctl restart slurmd")
        wait_until(lambda: node.exists("/run/slurm/conf/slurm.conf"), "slurmd to fetch its files")
        assert "is configless" in gres(host).failure.message
        assert not node.exists(CONF)
        assert slurm_facts(host)["name"] == "node1"
