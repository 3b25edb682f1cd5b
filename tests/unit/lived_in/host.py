# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The part that all lived-in hosts share: an Ubuntu server that a site has set up without bcd.

Its driver follows its packages, and its services return after a boot. `faults()` reports what no longer works. It
reads the simulated machine and the files, and uses none of bcd's probes or parsers.
"""

from __future__ import annotations

import itertools
import re
import shlex

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.resume import Resumer
from tests.gpu import nodes, persistenced
from tests.gpu.fake import CLIENTS, PROGRAMS, RELEASE
from tests.gpu.model import Machine
from tests.unit.fakes import container_host
from tests.unit.fakes.deb_apt import Apt
from tests.unit.fakes.driver_archives import VERSIONS, Deb, canonical_driver, ubuntu_archive
from tests.unit.fakes.fake_host import remove_tree
from tests.unit.fakes.rdma_host import add_port
from tests.unit.fakes.sick_host import KMSG
from tests.unit.fakes.tenants import end_process, start_process
from tests.unit.fakes.whole_host import FRESH, NVSWITCH, WholeHost

from . import toolkit
from .system_update import DRIVER_UPDATES, NEW_KERNEL, Kernels, kernel_packages

NAME = "gpu-01"
SECRET = "Zq81x7"  # a part of every dummy secret
MONITOR, FABRIC_MANAGER = "netdata.service", "nvidia-fabricmanager.service"
RESUME = "bcd-resume.service"
TOOLKIT = Deb("nvidia-container-toolkit", "1.18.1-1")
UBUNTU_SERVER = (("nvidia-driver-570-server-open", TOOLKIT.name),)
SECRET_FILES = {
    "/etc/apt/auth.conf.d/site.conf": f"machine packages.example login site password DummyAptAuth{SECRET}\n",
    "/etc/apt/apt.conf.d/95proxy": f'Acquire::http::Proxy "http://site:DummyAptProxy{SECRET}@proxy.example:3128";\n',
    "/etc/apt/sources.list.d/site.list": (
        f"deb https://DummyAptToken{SECRET}:@packages.example/tools stable main\n"
        f"deb https://packages.example/DummyAptPath{SECRET}/agent stable main\n"
    ),
    "/etc/environment": f"https_proxy=http://site:DummyProxy{SECRET}@proxy.example:3128\n",
    "/etc/fstab": (
        f"/dev/sda1 / ext4 defaults 0 1\n//files.example/data /data cifs user=site,pass=DummyCifs{SECRET} 0 0\n"
    ),
}
PORT = ("mlx5_0", "0000:e1:00.0")
UNPLUGGED_PORT = ("mlx5_1", "0000:e1:00.1")
UNIT_OF = {program: unit for unit, program in CLIENTS.items()}
CGROUP_OF = {program: File(f"0::/system.slice/{unit}\n") for program, unit in UNIT_OF.items()}
SERVICE = "[Service]\nExecStart=/usr/bin/{}\n[Install]\nWantedBy=multi-user.target\n"


class LivedInHost(WholeHost):
    """A subclass initializes its base fake, calls `move_in`, and adds its workloads.

    `daemons` maps a service to a function that is called with True when it starts, and with False when it stops.
    `paused` has the functions that bring back what the administrator stopped on bcd's advice.
    `interrupted` names the programs that were ended in the middle of their work.
    """

    switched = False
    is_connected = False
    next_branch = "580"

    def __init__(self, runtimes, products=("H100-80GB", "H100-80GB")):
        super(WholeHost, self).__init__(Machine.from_products(products), runtimes, toolkit=False)

    def move_in(self, installations=UBUNTU_SERVER, repository=()):
        """Run `apt-get install` with each of `installations`, from Ubuntu's archive and the `repository`."""
        self.daemons, self.paused, self.pids, self._next_pid = {}, [], {}, itertools.count(2000)
        self.interrupted, self.working, self.boots = [], set(), 0
        self.services.listeners.append(self._run_daemon)
        self._furnish(fresh=True)
        self.kernels = Kernels(self)
        for path, text in {**FRESH, **SECRET_FILES, "/proc/sys/kernel/hostname": f"{NAME}\n"}.items():
            self.put(path, text)
        if self.switched:
            for path, text in NVSWITCH.items():
                self.put(path, text)
        self.programs.update({name: PROGRAMS[name] for name in ("nvidia-smi", "nvidia-cuda-mps-control")})
        self.programs["nv-fabricmanager"] = self._start_fabric_manager
        self.programs["rm"] = remove_tree
        self.programs["stat"] = self._stat
        packages = [*ubuntu_archive(), *kernel_packages(RELEASE), *repository, TOOLKIT]
        self.apt = Apt(self, packages, self._follow_packages)
        self.programs.update(self.apt.programs)
        self.apt.set_up([["linux-generic"], *installations])
        self.machine.reload()
        self.services.add("nvidia-persistenced.service", persistenced.UBUNTU, active=True)
        self.add_daemon(MONITOR, lambda runs: self.open_gpus("netdata", runs, cgroup=f"/system.slice/{MONITOR}"))

    # -- storage and network

    def connect(self):
        """Mount /data from fstab, use an automount and a mount by hand, and plug in one of two InfiniBand ports."""
        self.is_connected = True
        self.put("/etc/fstab", f"{self.text('/etc/fstab')}files:/home /home nfs4 x-systemd.automount 0 0\n")
        self._connect_at_boot()
        self.mount("/home", "nfs4")
        self.mount("/mnt", "ext4")

    def _connect_at_boot(self):
        for point in ("/data", "/home", "/mnt"):
            self.unmount(point)
        self.mount("/data", "cifs")
        self.mount("/home", "autofs")
        add_port(self, *PORT)
        add_port(self, *UNPLUGGED_PORT, state="DOWN")

    def mount(self, point, kind):
        self.put("/proc/mounts", f"{self.text('/proc/mounts')}source {point} {kind} rw 0 0\n")

    def unmount(self, point):
        self.put("/proc/mounts", re.sub(rf"(?m)^\S+ {point} .*\n", "", self.text("/proc/mounts")))

    # -- packages

    def version_of(self, pattern):
        """Return the driver version of the installed package whose name starts with the pattern, or None."""
        installed = self.apt.versions()
        return next((installed[name].partition("-")[0] for name in installed if re.match(pattern, name)), None)

    def _follow_packages(self, _versions):
        machine = self.machine
        machine.library = self.version_of("libnvidia-compute")
        self.kernels.follow_packages()
        if self.version_of(TOOLKIT.name) and "nvidia-ctk" not in self.programs:
            machine.toolkit = self.version_of(TOOLKIT.name)
            self.unpack(refresh=True)
            self.add_daemon("nvidia-cdi-refresh.service", lambda runs: runs and toolkit.refresh_spec(self))

    @property
    def next_version(self):
        return [version for version in VERSIONS if version.startswith(self.next_branch)][-1]

    def driver_packages(self, version):
        return [*canonical_driver(version), *canonical_driver(version, server=True)]

    def upgrade_driver(self):
        """Install the next release of the driver's branch under the loaded module, as `apt upgrade` does."""
        packages = self.driver_packages(DRIVER_UPDATES[self.machine.branch])
        self.apt.offer(packages)
        versions = {package.name: package.version for package in packages}
        names = [name for name, package in self.apt.installed.items() if package.name in versions]
        self.apt.set_up([[f"{name}={versions[name.partition(':')[0]]}" for name in names]])

    def upgrade_kernel(self):
        """Install a kernel with its headers. DKMS builds the driver for it."""
        self.apt.offer(kernel_packages(NEW_KERNEL))
        self.apt.set_up([["linux-generic"]])

    # -- services and processes

    def add_daemon(self, unit, on_change):
        self.daemons[unit] = on_change
        self.services.add(unit, active=True)

    def _stat(self, host, argv):
        if argv[1:3] == ("-c", "%Y"):
            return Answer(0, f"{self.unix}\n")
        return container_host.stat(host, argv)

    def _start_fabric_manager(self, _host, _argv):
        return Answer(int(self.version_of("nvidia-fabricmanager") != self.machine.loaded), "")

    def _run_daemon(self, unit, runs):
        if unit in self.daemons:
            self.daemons[unit](runs)

    def restart(self, unit):
        self.services.restart(unit)

    def spawn(self, program, *opened, environment=(), **more):
        """Start the one process of this program, and return its PID."""
        self.end(program)
        pid = self.pids[program] = next(self._next_pid)
        start_process(self, pid, program, *opened, **more)
        self.put(f"/proc/{pid}/environ", "\0".join((f"API_KEY=DummyEnviron{SECRET}", *environment, "")))
        return pid

    def add_model_server(self):
        """Add a service that computes on every GPU from each boot on."""

        def serve(runs):
            self.end("ollama")
            if runs and self.cuda_devices():
                pid = self.spawn("ollama", cgroup="/system.slice/ollama.service")
                self.working.add("ollama")
                for index in range(len(self.machine.cards)):
                    self.machine.occupy(index, pid, "ollama")

        self.add_daemon("ollama.service", serve)

    def owner_of(self, program):
        """Return the name by which an administrator asks to pause a program."""
        return program

    def finish(self, program):
        """Let a program end without losing work."""
        self.working.discard(program)
        self.end(program)

    def end(self, program):
        if program in self.working:
            self.working.remove(program)
            self.interrupted.append(program)
        if program in self.machine.clients:
            self.machine.clients.remove(program)
        if program in self.pids:
            pid = self.pids.pop(program)
            for card in self.machine.cards:
                card.processes = [process for process in card.processes if process.pid != pid]
            end_process(self, pid)

    def open_gpus(self, program, runs=True, **more):
        """Start or end a program that keeps every GPU open without computing."""
        self.end(program)
        if runs and self.has_driver():
            self.spawn(program, "/dev/nvidiactl", *(f"/dev/nvidia{card.minor}" for card in self.machine.cards), **more)
            self.machine.clients.append(program)

    def sync(self):
        """The base fake numbers its clients by position. Those from `open_gpus` have lasting PIDs instead."""
        super().sync()
        for pid, program in enumerate(self.machine.clients, nodes.CLIENTS_FROM):
            if program in self.pids and f"/proc/{pid}/exe" in self.links:
                end_process(self, pid)
            elif program in UNIT_OF:
                path = f"/proc/{pid}/cgroup"
                self.files[path] = CGROUP_OF[program]
                self._own.add(path)

    def settle(self):
        """Let the site's schedulers and controllers react."""

    def sleep(self, seconds):
        super().sleep(seconds)
        self.settle()

    def play(self, argv, stdin="", environment=None):
        if argv[-1].endswith("/resume-workloads.py") and argv[-1] in self.files:
            self._resumer = Resumer(self)
            return Answer(0, "")
        return super().play(argv, stdin, environment)

    def idle(self, seconds=600):
        """Let time pass without a run. Only then does the program of bcd-resume.service get on."""
        end = self.now + seconds
        while RESUME in self.services.active and self.now < end:
            if self._resumer.poll():
                self.sleep(30)
            else:
                self.services.stop(RESUME)

    def _remove_at_boot(self):
        """Follow the lines of tmpfiles.d that remove a file."""
        for name in self.names("/etc/tmpfiles.d"):
            for path in re.findall(r"(?m)^r! (.*)", self.text(f"/etc/tmpfiles.d/{name}")):
                self.files.pop(shlex.split(path)[0], None)

    def boot(self):
        self._remove_at_boot()
        self.boots += 1
        self.put(KMSG, "")
        self.kernels.boot()
        for program in list(self.pids):
            self.end(program)
        for path in [path for path in self.files if path.startswith("/run/") and path != "/run/systemd/system"]:
            del self.files[path]
        super().boot()
        if self.is_connected:
            self._connect_at_boot()

    # -- what works

    def has_driver(self):
        return self.machine.loaded is not None and self.machine.loaded == self.machine.library

    def cuda_devices(self):
        """Return the GPU of each device on which a new CUDA program could run, by the device's index and its UUID."""
        if not self.has_driver() or (self.switched and "nv-fabricmanager" not in self.machine.clients):
            return {}
        devices = {}
        for index, card in enumerate(self.machine.cards):
            if not card.mig:
                devices.update({str(index): card, card.uuid: card})
            for number, (gi, ci) in enumerate(card.devices()):
                devices.update({f"{index}:{number}": card, card.device_uuid(gi, ci, self.machine.branch): card})
        return devices

    def faults(self):
        """Return what does not work."""
        faults = list(self.workload_faults())
        if not self.cuda_devices():
            faults.append("CUDA finds no device")
        if "netdata" not in self.pids:
            faults.append("the monitor does not run")
        return faults

    def site_state(self):
        """Return what the site has set up, and maintenance must leave as it was."""
        units = [unit for unit in (*self.daemons, *CLIENTS) if self.services.text(unit)]
        return {unit: (self.services.state_of(unit), self.services.enabled(unit)) for unit in units}

    def workload_faults(self):
        raise NotImplementedError

    # -- the administrator

    def follow(self, advice):
        """Do what the text asks for, and nothing that it does not name. Yield a description of each action."""
        for command in re.findall(r"Run (nvidia-ctk [^,]+)", advice):
            assert self.play(tuple(command.split())).rc == 0
            yield command
        if "(netdata)" in advice:
            yield self.pause(MONITOR)

    def pause(self, unit):
        self.services.stop(unit)
        self.paused.append(lambda: self.services.start(unit))
        return f"stop {unit}"

    def resume(self):
        while self.paused:
            self.paused.pop()()
