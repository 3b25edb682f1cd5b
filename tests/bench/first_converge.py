# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The first converge of a new server, over ssh and with real apt, beside ordinary tasks that do the same."""

from __future__ import annotations

import json
import os
import re
import tempfile
from pathlib import Path

from tests.bench.measure import ROLE, Figure, install_release, medians, progress, run_playbook
from tests.bench.over_ssh import PEERS
from tests.bench.stock_server import CALLS, INITRAMFS, add_nouveau, repository, stock_server
from tests.real import install
from tests.real.container import Container
from tests.real.systemd.driver_state import assert_installed, loaded_driver
from tests.real.systemd.gpu_container import UUID
from tests.real.systemd.nvidia_packages import OPEN, Driver
from tests.tools.paths import TOP

ORDINARY_TASKS = str(Path(__file__).with_name("ordinary_tasks.yml"))
DRIVER = Driver("580.105.08", OPEN)
MODULES = ["br_netfilter", "overlay", "ib_uverbs"]
# A container can set only the parameters of its own network.
SYSCTLS = {
    "net.core.somaxconn": 8192,
    "net.ipv4.conf.all.arp_announce": 2,
    "net.ipv4.conf.all.arp_ignore": 1,
    "net.ipv4.ip_forward": 1,
    "net.ipv4.tcp_fin_timeout": 30,
    "net.ipv4.tcp_keepalive_time": 600,
    "net.ipv4.tcp_max_syn_backlog": 8192,
    "net.ipv4.tcp_mtu_probing": 1,
    "net.ipv4.tcp_slow_start_after_idle": 0,
    "net.ipv4.tcp_tw_reuse": 1,
}
# Patterns for the lines of the server's log of calls.
COUNTED = {
    "index refreshes": r"apt-get .*update$",
    "index queries": r"apt-cache ",
    "resolver previews": r"apt-get .*-s ",
    "transactions": r"apt-get -y ",
    "initramfs builds": r"mkinitramfs ",
}


def measure(rounds):
    """Yield the figures. Every run gets a new server."""
    progress("Setting up a Debian server and its mirror")
    install.system_packages("openssh-client")
    [peers] = PEERS.glob("lib/python*/site-packages")
    with tempfile.TemporaryDirectory(prefix="bcd-bench-") as folder:
        scratch = Path(folder)
        prepare(scratch)
        cases = {
            "bcd": (ROLE, TOP / ".build"),
            "release": (ROLE, install_release(scratch / "release")),
            "tasks": (ORDINARY_TASKS, peers),
            "bcd with nouveau": (ROLE, TOP / ".build", True),
            "tasks with nouveau": (ORDINARY_TASKS, peers, True),
        }

        def run(case: str, is_warm_up: bool) -> dict[str, float]:
            if is_warm_up and "nouveau" in case:  # the other cases warm the same caches
                return dict.fromkeys(("wall", *COUNTED), 0)
            return set_up(scratch, *cases[case])

        cost = medians("First converges", cases, rounds, run)
    bcd, release, tasks, bcd_nouveau, tasks_nouveau = cost.values()
    yield Figure("first converge, × ordinary tasks", bcd["wall"] / tasks["wall"], at_most=0.5)
    yield Figure("first converge, seconds", bcd["wall"])
    yield Figure("ordinary tasks, seconds", tasks["wall"])
    yield Figure("first converge", bcd["wall"] / release["wall"], of_release=True)
    for name in COUNTED:
        yield Figure(f"{name} in a first converge (the release has {release[name]:g})", bcd[name])
    variant = "with nouveau in the initramfs"
    ratio = bcd_nouveau["wall"] / tasks_nouveau["wall"]
    yield Figure(f"first converge {variant}, × ordinary tasks", ratio, at_most=0.5)
    yield Figure(f"first converge {variant}, seconds", bcd_nouveau["wall"])
    yield Figure(f"ordinary tasks {variant}, seconds", tasks_nouveau["wall"])
    builds = "initramfs builds"
    yield Figure(f"{builds} {variant} (the tasks have {tasks_nouveau[builds]:g})", bcd_nouveau[builds], at_most=1)


def prepare(scratch):
    """Write the ssh key and the inventory."""
    install.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", scratch / "key")
    host = {
        "ansible_host": "127.0.0.1",
        "ansible_user": "bench",
        "ansible_become": True,
        "ansible_ssh_private_key_file": str(scratch / "key"),
        "ansible_ssh_extra_args": "-o UserKnownHostsFile=/dev/null",
        "ansible_python_interpreter": "/usr/bin/python3",
        "kernel_release": os.uname().release,
        "bcd_converge_units": {
            "kernel-modules": {"load": MODULES},
            "sysctl": SYSCTLS,
            "nvidia-driver": {"branch": "580", "repository": repository(), "hold": True},
            "container-toolkit": {"repository": repository()},
        },
    }
    (scratch / "inventory.json").write_text(json.dumps({"all": {"hosts": {"host": host}}}))


def set_up(scratch, playbook, collections, has_nouveau=False):
    """Run a playbook on a new server, check the result, and return the wall time and the counts."""
    with stock_server((scratch / "key.pub").read_text()) as server:
        if has_nouveau:
            add_nouveau(server)
        settings = {
            "ANSIBLE_COLLECTIONS_PATH": str(collections),
            "ANSIBLE_PIPELINING": "true",
            "ANSIBLE_HOST_KEY_CHECKING": "false",
            "ANSIBLE_SSH_CONTROL_PATH_DIR": tempfile.mkdtemp(dir=scratch),
        }
        in_its_network = ["nsenter", "--net", "--target", str(server.pid)]
        arguments = [playbook, "--inventory", "inventory.json"]
        seconds = run_playbook(scratch, arguments, settings, may_change=True, prefix=in_its_network)
        _assert_set_up(server)
        if has_nouveau:
            _assert_image_blacklists_nouveau(server)
        calls = server.read(CALLS)
    counts = {name: len(re.findall(f"(?m)^{pattern}", calls)) for name, pattern in COUNTED.items()}
    return {"wall": seconds, **counts}


def _assert_set_up(server):
    assert set(server.run("ls /sys/module").stdout.split()) >= {*MODULES, "nvidia", "nvidia_uvm"}
    assert server.run("sysctl", "-n", *SYSCTLS).stdout.split() == [str(value) for value in SYSCTLS.values()]
    assert_installed(server, DRIVER)
    assert loaded_driver(server) == DRIVER
    assert "nvidia-kernel-open-dkms" in server.run("apt-mark showhold").stdout
    assert "enable_cdi = true" in server.run("containerd config dump").stdout
    assert UUID in server.run("cat /etc/cdi/* /run/cdi/*", check=False).stdout


def _assert_image_blacklists_nouveau(server: Container) -> None:
    server.run("unmkinitramfs", INITRAMFS, "/var/tmp/image")
    assert server.run("find /var/tmp/image -name 'nouveau.ko*'").stdout
    modprobe_files = server.run("find /var/tmp/image -path '*/etc/modprobe.d/*.conf' -exec cat {} +").stdout
    assert "blacklist nouveau" in modprobe_files.splitlines()
