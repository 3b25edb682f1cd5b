# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell someone's job, which a restart would lose, from a server, which it would bring back.

Sites also give jobs a restart policy, an enabled service or a port for their metrics. So a program is a job unless its
command is a server's: a server that is taken for a job only has to be named, while a job that is taken for one is lost.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from ....engine.host import Host
from ....system.docker import Container
from .model import SESSIONS, Process, ancestry, find_session_work, gpu_work, has_gpu

SHELLS = ("sh", "bash", "dash", "zsh", "fish")
ENDLESS = ("always", "unless-stopped")  # the policies that also repeat a command which has succeeded
LAUNCHERS = r"torchrun|torch\.distributed\.(run|launch)|deepspeed|accelerate|horovodrun|mpirun|raylet|axolotl[.\w]*"
TRAINING = re.compile(rf"(^|[/\0])({LAUNCHERS}|[-\w]*(train|fine_?tun)[-\w]*\.(py|sh))(\0|$)|\0(\w+\.)*train(\0|$)")
DIRECTORY = r"([^\0]*/)?"
INTERPRETER = rf"{DIRECTORY}(python[\d.]*|julia|{'|'.join(SHELLS)})\0(-(?!\w*c\0)[^\0]+\0)*"  # with options, except -c
PROGRAM = rf"({INTERPRETER})?{DIRECTORY}"
SCRIPT = re.compile(rf"{INTERPRETER}(?!-){DIRECTORY}(?P<name>[^\0]+)\0")
SCRIPT_FILE = re.compile(r"[-.\w]+\.(py|sh|jl)")
WRAPPER = re.compile(rf"{PROGRAM}({'|'.join(SHELLS)}|supervisord)\0")
MODEL_SERVER = re.compile(
    rf"{PROGRAM}(vllm(?!\0(run-batch|bench))|vllm[.\w]*\.api_server|sglang\.launch_server|ollama|llama-server"
    r"|tritonserver|trtllm-serve|text-generation-launcher|text-embeddings-router)\0"
)
# These run the site's own code. With setproctitle, gunicorn's command is "gunicorn: master [app]".
APPLICATION_SERVER = re.compile(
    rf"{PROGRAM}(uvicorn|gunicorn(:[^\0]*)?|hypercorn|granian|daphne|uwsgi|fastapi|flask(\0[^\0]*)*\0run"
    r"|gradio|streamlit|([-.\w]+[-._])?server?(\.py|\.sh)?|[-.\w]+\0serve)\0"
)
TRAINING_THREADS = ("pt_autograd_", "pt_tcpstore")  # PyTorch's, from its first gradient and for its rendezvous
OTHER_FRAMEWORKS = ("/jaxlib/", "/libtensorflow_framework.")  # whose training has no such sign


def find_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a container's program that is someone's job, or "". A user may also have started it inside a server."""
    for process in gpu_work(members):
        if not _is_command(container, ancestry(process, members)):
            return _describe(host, process)
    job = find_session_work(host, members) or find_command_job(host, container, members)
    return job or _find_training(host, members) or _find_script(host, members)


def find_command_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a program on a GPU that is a job and would run again with the container, or ""."""
    for process in gpu_work(members):
        line = ancestry(process, members)
        if not _is_command(container, line) or find_session_work(host, line):
            continue
        if _is_job(host, line, is_permanent=container.restart_policy in ENDLESS):
            return _describe(host, process)
    return ""


def find_service_job(host: Host, members: Sequence[Process]) -> str:
    """Return a service's program that is someone's job, or ""."""
    for process in gpu_work(members):
        if _is_job(host, ancestry(process, members), is_permanent=True):
            return _describe(host, process)
    for container in sorted({process.container for process in members if process.container or process.uses_cuda}):
        if script := _find_script(host, [process for process in members if process.container == container]):
            return script
    return find_session_work(host, members) or _find_training(host, members)


def _find_training(host: Host, members: Sequence[Process]) -> str:
    """A run that prepares its data has not opened its GPU yet."""
    if not has_gpu(members):
        return ""
    return next((_describe(host, process) for process in members if TRAINING.search(_command(host, process))), "")


def _find_script(host: Host, members: Sequence[Process]) -> str:
    """A script that is no part of a server may be between its runs on the GPU, or may feed a server of its own."""
    if not has_gpu(members):
        return ""
    commands = {process: _command(host, process) for process in members}
    sessions = [process for process in members if SESSIONS.search(commands[process])]
    servers = [it for it in members if MODEL_SERVER.match(commands[it]) or APPLICATION_SERVER.match(commands[it])]
    above = {parent for server in (*servers, *sessions) for parent in ancestry(server, members)}
    parts = {*servers, *sessions, *(process for process in above if WRAPPER.match(commands[process]))}
    for process in members:
        if SCRIPT.match(commands[process]) and process not in parts:
            parents = set(ancestry(process, members))
            is_worker = parents.isdisjoint(sessions) and not parents.isdisjoint(servers)
            if not is_worker:
                return _describe(host, process)
    return ""


def _command(host: Host, process: Process) -> str:
    return host.read(f"/proc/{process.pid}/cmdline") or ""


def _describe(host: Host, process: Process) -> str:
    """Name the script too, but no other argument, which may be a secret."""
    script = SCRIPT.match(_command(host, process))
    if script and SCRIPT_FILE.fullmatch(script["name"]) and not script["name"].startswith(process.program):
        return f"{process.program} {script['name']}"
    return process.program


def _is_command(container: Container, line: Sequence[Process]) -> bool:
    """Return whether the container's own command has started these processes, and not exec or a user's shell."""
    first = line[-1]
    return first.pid == container.pid and not (container.is_interactive and first.program in SHELLS)


def _is_job(host: Host, line: Sequence[Process], is_permanent: bool) -> bool:
    """Judge a process on a GPU, which comes first in the line of its ancestors."""
    commands = [_command(host, process) for process in line]
    if any(map(TRAINING.search, commands)):
        return True
    if any(map(MODEL_SERVER.match, commands)):  # before the threads, which torch.compile may start too
        return False
    if is_permanent and not line[0].uses_cuda:  # such as a monitor
        return False
    return _may_train(host, line[0].pid) or not _is_application(commands)


def _is_application(commands: Sequence[str]) -> bool:
    """A server's workers are forks, or run `python -c`. Another script below it is a job that it has started."""
    for command in commands:
        if APPLICATION_SERVER.match(command):
            return True
        if SCRIPT.match(command):
            break
    return False


def _may_train(host: Host, pid: int) -> bool:
    """An application may train on request."""
    names = (host.read(f"/proc/{pid}/task/{thread}/comm") or "" for thread in host.names(f"/proc/{pid}/task"))
    if any(name.startswith(TRAINING_THREADS) for name in names):
        return True
    libraries = host.read(f"/proc/{pid}/maps") or ""
    return any(name in libraries for name in OTHER_FRAMEWORKS)
