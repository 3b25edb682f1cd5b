# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure reading the tenants of a host with 5,000 processes and 250 pods.

usage: python -m tests.bench.tenants    (as root)

The processes are real, in a PID namespace, with 16 open files each. So are the kubelet's socket and checkpoint, which
a stand-in serves. The GPUs are simulated, and there is no API server. The control only lists every open file.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from tests.gpu.fake import gpu_host
from tests.gpu.model import Machine
from tests.kubelet.kubelet import Kubelet
from tests.kubelet.pods import Container, Pod

PROCESSES, PODS, OPEN_FILES, ROUNDS = 5000, 250, 16, 5
GOAL = 1.0  # seconds
KUBELET = "/var/lib/kubelet"


class BusyHost(Host):
    """Processes and the kubelet's directory are real, and everything else is in memory."""

    def __init__(self, simulated, kubelet):
        self.simulated, self.kubelet = simulated, str(kubelet)
        self.ask, self.which = simulated.ask, simulated.which

    def _route(self, query, path, *arguments):
        if path == "/proc" or (path.startswith("/proc/") and path[6].isdecimal()):
            return getattr(Host, query)(self, path, *arguments)
        if path.startswith(KUBELET):
            return getattr(Host, query)(self, path.replace(KUBELET, self.kubelet), *arguments)
        return getattr(self.simulated, query)(path, *arguments)

    def read(self, path):
        return self._route("read", path)

    def file(self, path):
        return self.simulated.file(path)

    def names(self, path):
        return self._route("names", path)

    def exists(self, path):
        return self._route("exists", path)

    def link(self, path):
        return self._route("link", path)

    def links_in(self, path):
        return self._route("links_in", path)

    def unary(self, path, method, message=b"", timeout=10.0):
        return self._route("unary", path, method, message, timeout)


def list_open_files():
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        for name in os.listdir(f"/proc/{pid}/fd") if int(pid) != os.getpid() else ():
            os.readlink(f"/proc/{pid}/fd/{name}")


def seconds(call):
    start = time.perf_counter()
    call()
    return time.perf_counter() - start


def measure(folder):
    files = [os.open(os.devnull, os.O_RDONLY) for _number in range(OPEN_FILES - 3)]
    # They end with this process, which is PID 1 of their namespace.
    sleepers = [subprocess.Popen(["sleep", "600"], pass_fds=files) for _number in range(PROCESSES)]
    simulated = gpu_host(Machine.from_products(["H100-80GB"] * 8))
    gpus = [card.uuid for card in simulated.machine.cards]
    with Kubelet(folder) as kubelet:
        for number in range(PODS):
            container = Container("main", (f"{gpus[number % 8]}::{number}",), resource="nvidia.com/gpu")
            kubelet.run(Pod(f"uid-{number}", f"train-{number}", (container,)))
        host = BusyHost(simulated, folder)
        tenants = read_tenants(host)
        assert sorted(it.name for it in tenants) == sorted(f"team-a/train-{at}" for at in range(PODS)), tenants[-1]
        rounds = [(seconds(lambda: read_tenants(CachedHost(host))), seconds(list_open_files)) for _ in range(ROUNDS)]
    ours, control = map(statistics.median, zip(*rounds))
    goal = f"goal {GOAL:g}, missed" if ours > GOAL else f"goal {GOAL:g}"
    print(f"{len(sleepers)} processes, {PODS} pods: {ours:.2f} s ({goal}), {ours / control:.1f} × the control")


if __name__ == "__main__":
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "--pid", "--kill-child", "--mount-proc", sys.executable, "-m", __spec__.name])
    with tempfile.TemporaryDirectory(prefix="bcd-bench-") as directory:
        measure(Path(directory))
