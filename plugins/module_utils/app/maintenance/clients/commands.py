# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize programs by /proc/PID/cmdline, in which each argument ends with a NUL."""

from __future__ import annotations

import re

SHELLS = "sh|bash|dash|zsh|fish"
DIRECTORY = r"([^\0]*/)?"
OPTIONS = r"(-(?!\w*c\0)[^\0]+\0)*"  # except -c
INTERPRETER = rf"{DIRECTORY}(python[\d.]*|julia|{SHELLS})\0{OPTIONS}"


def _program(names: str) -> re.Pattern[str]:
    """Match an executable, or an interpreter's script or module."""
    return re.compile(rf"({INTERPRETER})?{DIRECTORY}({names})\0")


LAUNCHERS = r"torchrun|torch\.distributed\.(run|launch)|deepspeed|accelerate|horovodrun|mpirun|raylet|axolotl[.\w]*"
# These two are searched in all arguments, because a false match only protects a workload.
TRAINING = re.compile(rf"(^|[/\0])({LAUNCHERS}|[-\w]*(train|fine_?tun)[-\w]*\.(py|sh))(\0|$)|\0(\w+\.)*train(\0|$)")
TERMINAL = re.compile(rf"(^|[/\0])(code-server|rserver|sshd|tmux|SCREEN)|^-?{DIRECTORY}({SHELLS})\0{OPTIONS}$")

SCRIPT = re.compile(rf"{INTERPRETER}(?!-){DIRECTORY}(?P<name>[^\0]+)\0")
WRAPPER = _program(f"{SHELLS}|supervisord")
NOTEBOOK = _program(r"jupyter[-_]?(lab|labhub|notebook|server|hub|hub-singleuser)|notebook|marimo")
NOTEBOOK_PART = _program(r"ipykernel(_launcher)?|pylsp|[-\w]+-lang(uage-)?server|tensorboard")
HEALTH_CHECK = _program(r"(docker_)?health[-_]?check\.(py|sh)")
MODEL_SERVER = _program(
    r"vllm(?!\0(run-batch|bench))|vllm[.\w]*\.api_server|sglang\.launch_server|ollama(?!\0(list|ls|ps))|llama-server"
    r"|tritonserver|trtllm-serve|text-generation-launcher|text-embeddings-router"
)
# These run the site's own code. With setproctitle, gunicorn's command is "gunicorn: master [app]".
APPLICATION_SERVER = _program(
    r"uvicorn|gunicorn(:[^\0]*)?|hypercorn|granian|daphne|uwsgi|fastapi|flask(\0[^\0]*)*\0run|gradio|streamlit"
    r"|([-.\w]+[-._])?server?(\.py|\.sh)?|[-.\w]+\0serve"
)


def is_server(command: str) -> bool:
    """Return whether the command serves a model, an application or notebooks."""
    serves = MODEL_SERVER.match(command) or APPLICATION_SERVER.match(command) or NOTEBOOK.match(command)
    return bool(serves) and not NOTEBOOK_PART.match(command)


def is_session(command: str) -> bool:
    """Return whether users start programs from this one."""
    return bool(NOTEBOOK.match(command) or TERMINAL.search(command))


def describe(program: str, command: str) -> str:
    """Name the program and its script, but no other argument, which may be a secret. `sh -s` has no script."""
    script = SCRIPT.match(command)
    name = script["name"] if script else ""
    is_script = re.fullmatch(r"[-.\w]+", name) and (program.startswith("python") or name.endswith((".sh", ".jl")))
    return f"{program} {name}" if is_script and not name.startswith(program) else program
