# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One converged host behind a real sshd and sudo.

The host is a throwaway overlay over a minimal Debian root, with a read-only /proc/sys. It shares a private network
with the controller, so the loopback counters see this traffic alone.
"""

from __future__ import annotations

import itertools
import json
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.bench.measure import (
    ROLE,
    Figure,
    files_of_release,
    install_release,
    medians,
    progress,
    run_playbook,
    write_play,
)
from tests.real import install
from tests.real.systemd.gpu_container import DEVICES, UUID
from tests.real.systemd.nvidia_packages import PROGRAMS
from tests.tools.paths import TOP

PEERS = TOP / ".build" / "bench-peers"
SYSCTLS = 30
DRIVER = "580.95.05"
SHORT_RUNS = 5  # a round repeats the runs that take a second, because their differences are small
START_HOST = """
mount -t tmpfs tmpfs "$2" && cd "$2" && mkdir upper work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
mount -t tmpfs -o mode=755 tmpfs root/dev
for node in null zero random urandom tty; do touch root/dev/$node && mount --bind /dev/$node root/dev/$node; done
mkdir -m 1777 root/dev/shm && ln -s /proc/self/fd root/dev/fd
mount -t proc proc root/proc
mount --bind -o ro root/proc/sys root/proc/sys
ip link set lo up
ssh-keygen -q -t ed25519 -N '' -f key
chroot root sh -ec '
    useradd --create-home --password "*" bench
    echo "bench ALL=(ALL) NOPASSWD: ALL" > /etc/sudoers.d/bench
    echo "127.0.0.1 localhost $(cat /proc/sys/kernel/hostname)" > /etc/hosts
    mkdir -p /run/sshd /home/bench/.ssh
    cat > /home/bench/.ssh/authorized_keys
    /usr/sbin/sshd -o ListenAddress=127.0.0.1
' < key.pub
"""
# One GPU, as far as a hold needs it. $1 has the shell scripts that stand in for NVIDIA's programs.
ADD_GPU = f"""
cd "$2" && install "$1/nvidia-smi" "$1/nvidia-modprobe" root/usr/bin
printf %s "$3" > devices && mount --bind devices root/proc/devices
mount -t tmpfs tmpfs root/proc/driver
chroot root sh -ec '
    cd /usr/lib/x86_64-linux-gnu && touch libnvidia-ml.so.{DRIVER} && ln -s libnvidia-ml.so.{DRIVER} libnvidia-ml.so.1
    mkdir -p /proc/driver/nvidia/gpus/0000:17:00.0 && cd /proc/driver/nvidia
    echo "NVRM version: NVIDIA UNIX x86_64 Kernel Module  {DRIVER}  Tue Sep 23 10:11:16 UTC 2025" > version
    printf "Model: NVIDIA H100 80GB HBM3\\nGPU UUID: {UUID}\\nDevice Minor: 0\\n" > gpus/0000:17:00.0/information
    nvidia-modprobe -u -c 0
'
"""
HOLD = {"allocation_id": "job_1", "binding": "BINDING_HOLD", "devices": [{"id": UUID}]}


def measure(rounds):
    return measure_in_namespaces(__name__, str(rounds))


def measure_in_namespaces(module, *arguments):
    """Yield the figures that the module prints. It runs in new namespaces, which end with everything in them."""
    progress("Setting up a Debian host with sshd")
    install.system_packages("openssh-client", "iproute2")
    root = install.debian_root("bench-host", "bookworm", ["openssh-server", "sudo", "python3"])
    with tempfile.TemporaryDirectory(prefix="bcd-bench-") as scratch:
        unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        inside = [sys.executable, "-m", module, str(root), scratch, *arguments]
        with subprocess.Popen([*unshare, *inside], stdout=subprocess.PIPE) as runs:
            for line in runs.stdout:
                yield Figure(*json.loads(line))
        if runs.returncode:
            raise subprocess.CalledProcessError(runs.returncode, runs.args)


def _short_figures(cost):
    return [
        Figure("converged host over ssh and sudo, × ping, with pipelining", _ratio(cost, "role", "ping"), at_most=1.0),
        Figure("the same without pipelining", _ratio(cost, "role, copied", "ping, copied"), at_most=1.0),
        Figure("one bind from a NodeSpec, × ping, with pipelining", _ratio(cost, "bind", "ping"), at_most=1.3),
        Figure("kB on the wire for a converged host", max(cost["role"]["kB"], cost["role, copied"]["kB"]), at_most=30),
        Figure("ping with pipelining, seconds", cost["ping"]["wall"]),
        Figure("converged host over ssh", _ratio(cost, "role", "role, released"), of_release=True),
        Figure("one bind over ssh", _ratio(cost, "bind", "bind, released"), of_release=True),
    ]


def _long_figures(cost):
    def over_empty(case):
        return cost[case]["wall"] - cost["empty"]["wall"]

    return [
        Figure("converged host as an ordinary module, × ping, with pipelining", _ratio(cost, "module", "ping")),
        Figure(
            f"{SYSCTLS} sysctls, ansible.posix over ours, wall time over an empty play",
            over_empty("ansible.posix") / over_empty("sysctl"),
            at_least=25,
        ),
    ]


def _ratio(cost, case, other):
    return cost[case]["wall"] / cost[other]["wall"]


def _current_sysctls():
    files = [path for path in sorted(Path("/proc/sys/net/ipv4").glob("tcp_*")) if path.stat().st_mode & 0o044]
    values = {f"net.ipv4.{path.name}": path.read_text().strip() for path in files}
    return dict([(name, int(text)) for name, text in values.items() if text.isdigit()][:SYSCTLS])


def _loopback_bytes():
    [line] = [line for line in Path("/proc/net/dev").read_text().splitlines() if line.split()[0] == "lo:"]
    return int(line.split()[1])


def start_host(root, scratch, **variables):
    """Start the host, and return Ansible's settings for it."""
    subprocess.run(["sh", "-ec", START_HOST, "sh", root, scratch], check=True, stdout=sys.stderr)
    host = {
        "ansible_host": "127.0.0.1",
        "ansible_user": "bench",
        "ansible_become": True,
        "ansible_ssh_private_key_file": str(scratch / "key"),
        "ansible_ssh_extra_args": "-o UserKnownHostsFile=/dev/null",
        "ansible_python_interpreter": "/usr/bin/python3",
        **variables,
    }
    (scratch / "inventory.json").write_text(json.dumps({"all": {"hosts": {"host": host}}}))
    return {
        "ANSIBLE_COLLECTIONS_PATH": str(TOP / ".build"),
        "ANSIBLE_INVENTORY": str(scratch / "inventory.json"),
        "ANSIBLE_PIPELINING": "true",
        "ANSIBLE_HOST_KEY_CHECKING": "false",
        "ANSIBLE_SSH_CONTROL_PATH_DIR": str(scratch / "ssh"),
    }


def _measure_inside(root, scratch, rounds):
    values = _current_sysctls()
    settings = start_host(root, scratch, bcd_converge_units={"sysctl": values})
    subprocess.run(["sh", "-ec", ADD_GPU, "sh", PROGRAMS, scratch, DEVICES], check=True, stdout=sys.stderr)
    one_key = {"name": "{{ item.key }}", "value": "{{ item.value }}", "reload": False}
    loop = {"ansible.posix.sysctl": one_key, "loop": "{{ bcd_converge_units.sysctl | dict2items }}"}
    ping = write_play(scratch / "ping.yml", [{"ansible.builtin.ping": {}}])
    no_pipelining = ["--extra-vars", "ansible_pipelining=false"]
    short = {
        "empty": [write_play(scratch / "empty.yml", [])],
        "ping": [ping],
        "role": [ROLE],
        "ping, copied": [ping, *no_pipelining],
        "role, copied": [ROLE, *no_pipelining],
        "sysctl": [write_play(scratch / "ours.yml", [{"bettercompute.bcd.sysctl": {"values": values}}])],
        "bind": [ROLE, "--extra-vars", "bcd_node_spec_file=spec.json bcd_node_spec_complete=true"],
    }
    # Each bind follows a release of the hold.
    short["unbind"] = short["bind, released"] = short["unbind, released"] = short["bind"]
    short["role, released"] = short["role"]
    generations = itertools.count(1)
    long = {
        "module": [ROLE, "--extra-vars", "bcd_program_pass=false"],
        "ansible.posix": [write_play(scratch / "peer.yml", [loop])],
    }
    [peers] = PEERS.glob("lib/python*/site-packages")
    released = {"ANSIBLE_COLLECTIONS_PATH": f"{install_release(scratch / 'release')}:{peers}"}
    settings["ANSIBLE_COLLECTIONS_PATH"] += f":{peers}"

    def run(case, is_warm_up):
        name, _comma, variant = case.partition(", ")
        devices = [HOLD] if name == "bind" else []
        spec = {"generation": next(generations), "host": {"sysctl": values}, "devices": devices}
        (scratch / "spec.json").write_text(json.dumps(spec))
        given = {**settings, **released} if variant == "released" else settings
        before = _loopback_bytes()
        with files_of_release([scratch / "root"] if variant == "released" else ()):
            seconds = run_playbook(scratch, {**short, **long}[case], given, is_warm_up or name in ("bind", "unbind"))
        if name == "bind":
            status = json.loads((scratch / "bcd-status/host.json").read_bytes())
            assert status["sections"]["devices"]["bound"] == ["job_1"], status
        return {"wall": seconds, "kB": (_loopback_bytes() - before) / 1000}

    cost = medians("Short runs over ssh", short, rounds * SHORT_RUNS, run)
    yield from _short_figures(cost)
    yield from _long_figures(cost | medians("Long runs over ssh", long, rounds, run))


if __name__ == "__main__":
    for figure in _measure_inside(sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])):
        print(json.dumps(figure), flush=True)
