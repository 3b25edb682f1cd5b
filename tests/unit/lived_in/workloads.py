# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Start and change the programs of a lived-in host's users."""

from __future__ import annotations

from functools import partial

from tests.unit.fakes.tenants import start_container
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.system_update import system_update

LOGIN = "/user.slice/user-1000.slice/session-7.scope"
# /proc/PID/syscall of ipykernel 6.31, up to the fourth argument. tests/real/docker has the kernels themselves.
BETWEEN_CELLS, IN_AWAIT = "232 0x2a 0x7f1106c72ae0 0x4 0xffffffff ", "232 0x2a 0x7f1106c72ae0 0x4 0x182b8 "
CHECKED = {"health_check": ("CMD-SHELL", "curl -f 'localhost/health'")}
FINISHED = "nothing is left to do"
LISTENER = "   0: 00000000:{port:04X} 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1\n"


def repair(site):
    system_update(site.host)
    return partial(site.run, "reboot", if_needed=True)


def line(run, label):
    return next((text for text in run.printed.splitlines() if text.startswith(f"{label} (")), "")


def start_in_notebook(host, parent):
    notebook = host.containers[0]
    pid = host.spawn("python3")
    start_container(host, pid, "/dev/nvidia1", program="python3", cgroup=f"/system.slice/docker-{notebook.id}.scope")
    host.put(f"/proc/{pid}/stat", f"{pid} (python3) S {host.pids[parent]}" + " 1" * 49)
    host.machine.occupy(1, pid, "python3")


def set_command(host, pid, *argv):
    host.put(f"/proc/{pid}/cmdline", "".join(f"{word}\0" for word in argv))


def run_python(host, *argv, trains=False):
    pid = host.pids["python3"]
    set_command(host, pid, "python3", *argv)
    if trains:
        host.put(f"/proc/{pid}/task/9999/comm", "pt_autograd_0\n")


def start_on_gpu(host, *argv, trains=False, computes=True, **options):
    host.run_container("train", "python3", "", "1", computes=computes, **options)
    run_python(host, *argv, trains=trains)


def start_pair(host, parent, child, in_service=False, computes=True, session=1):
    """Only the child may compute. The parent's session is 1."""
    if in_service:
        host.services.add("model.service", active=True)
        cgroup = "/system.slice/model.service"
        host.spawn("python3", cgroup=cgroup)
    else:
        container = host.run_container("train", "python3", "", "1", restart="always")
        cgroup = f"/system.slice/docker-{container.id}.scope"
    set_command(host, host.pids["python3"], *parent.split())
    nodes = ("/dev/nvidia1", "/dev/nvidia-uvm") if computes else ()
    pid = host.spawn("python3.12", *nodes, cgroup=cgroup)
    host.put(f"/proc/{pid}/stat", f"{pid} (python3.12) S {host.pids['python3']} 1 {session}" + " 1" * 47)
    set_command(host, pid, *child.split())
    if computes:
        host.machine.occupy(1, pid, "python3.12")


def start_service(host, *argv, **options):
    host.services.add("model.service", active=True)
    pid = host.spawn("python3", "/dev/nvidia1", "/dev/nvidia-uvm", cgroup="/system.slice/model.service")
    host.machine.occupy(1, pid, "python3")
    run_python(host, *argv, **options)


def start_with_library(host, name):
    start_on_gpu(host, "server.py", restart="always")
    library = f"/usr/lib/python3/dist-packages/{name}"
    host.put(f"/proc/{host.pids['python3']}/maps", f"7f3c5a000000-7f3c5c000000 r-xp 00000000 08:01 1053 {library}\n")


def prepare_in_terminal(host):
    start_in_notebook(host, "jupyter")
    host.machine.cards[1].processes.clear()
    host.sync()
    run_python(host, "main.py")


JOBS = {
    "retried on failure": partial(start_on_gpu, restart="on-failure"),
    "restart policy": lambda host: start_on_gpu(host, "embed.py", "--metrics-port", "8000", restart="unless-stopped"),
    "trains on request": lambda host: start_on_gpu(host, "-m", "uvicorn", "main:app", restart="always", trains=True),
    "jax": partial(start_with_library, name="jaxlib/_jax.so"),
    "tensorflow": partial(start_with_library, name="tensorflow/libtensorflow_framework.so.2"),
    "started by a server": lambda host: start_pair(host, "python3 -m uvicorn main:app", "python3 embed.py"),
    "feeds its own server": lambda host: start_pair(host, "python3 evaluate.py", "vllm serve llama"),
    "does so in a service": lambda host: start_pair(host, "python3 evaluate.py", "vllm serve llama", in_service=True),
    "server left by exec": lambda host: start_pair(host, "sleep infinity", "vllm serve llama", session=4711),
    "idle server from a shell": lambda host: start_pair(host, "bash", "ollama serve", computes=False),
    "notebook from a shell": lambda host: start_pair(host, "-bash", "python3 /bin/jupyter-lab", computes=False),
    "in jupyter's home": lambda host: start_on_gpu(host, "/home/jupyter/prepare.py", computes=False),
    "module prepares": lambda host: start_on_gpu(host, "-m", "corpus.embed", computes=False, restart="always"),
    "prepares its data": lambda host: start_on_gpu(host, "main.py", computes=False, restart="always"),
    "prepares in a terminal": prepare_in_terminal,
    "enabled service": lambda host: start_service(host, "main.py"),
    "launcher": lambda host: start_on_gpu(host, "/usr/local/bin/torchrun", "main.py", restart="unless-stopped"),
    "script": lambda host: start_on_gpu(host, "src/train_lora.py", restart="always"),
    "--rm": lambda host: host.run_container("train", "python3", "", "1", is_removed_on_exit=True),
    "no server": lambda host: host.run_container("train", "python3", "", "1", computes=True),
    "exec": partial(start_in_notebook, parent="shim of notebook"),
    "kernel": partial(start_in_notebook, parent="jupyter"),
    "login": lambda host: (host.open_gpus("python3"), host.machine.occupy(1, host.pids["python3"], "python3")),
}


def add(host, cgroup, command, parent=1, session=1, started=1):
    """Without a session, the process begins its own."""
    pid = host.spawn(command, cgroup=cgroup)
    host.links[f"/proc/{pid}/exe"] = command.split()[0]
    host.put(f"/proc/{pid}/stat", f"{pid} (it) S {parent} 1 {session or pid}" + " 1" * 15 + f" {started} 1")
    set_command(host, pid, *(word.replace("~", " ") for word in command.split()))
    return pid


def keep_busy(host, pid, cores=1.0, megabytes=0):
    """Let the process's counters grow with the host's time, as proc(5) describes them."""
    sleep = host.sleep

    def work(seconds):
        sleep(seconds)
        if stat := host.text(f"/proc/{pid}/stat"):
            fields = stat.split()
            fields[13] = str(int(fields[13]) + round(cores * seconds * 100))
            host.put(f"/proc/{pid}/stat", " ".join(fields))
            host.put(f"/proc/{pid}/io", f"rchar: 0\nwchar: {int(megabytes * 1e6 * host.now)}\n")

    host.put(f"/proc/{pid}/io", f"rchar: 0\nwchar: {int(megabytes * 1e6 * host.now)}\n")
    host.sleep = work
    return pid


def bench(host, first, *commands, gpu="1", by_exec=False, call=BETWEEN_CELLS, container=(), **status):
    """Start a container in which each command is the child of the one before. Return the last PID."""
    cgroup = f"/system.slice/docker-{host.run_container('bench', 'first', '', gpu, **dict(container)).id}.scope"
    set_command(host, host.pids["first"], *first.split())
    pid = host.pids["shim of bench" if by_exec else "first"]
    for command in commands:
        pid = add(host, cgroup, command, pid, **status)
        host.put(f"/proc/{pid}/syscall", call)
        host.links[f"/proc/{pid}/fd/42"] = "anon_inode:[eventpoll]"
    return pid


def changing(container, **fields):
    """By its GPU test, the host has been changed, and has yet to start its workloads."""
    return after("gpu_verify", lambda: vars(container).update(fields))
