# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize programs by /proc/PID/cmdline, in which each argument ends with a NUL."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from contextlib import suppress

from ...tenants.gpu_containers import INITS

SHELLS = "sh|ash|bash|dash|zsh|fish"
DIRECTORY = r"([^\0]*/)?"
OPTIONS = r"(-(?!\w*c\0)[^\0]+\0)*"  # except -c
INTERPRETER = rf"{DIRECTORY}(python[\d.]*|julia|{SHELLS})\0{OPTIONS}"


def _program(names: str) -> re.Pattern[str]:
    """Match an executable, or an interpreter's script or module."""
    return re.compile(rf"({INTERPRETER})?{DIRECTORY}({names})\0")


LAUNCHERS = r"torchrun|torch\.distributed\.(run|launch)|deepspeed|accelerate|horovodrun|mpirun|raylet|axolotl[.\w]*"
TRAINING_SCRIPT = r"[-.\w]*(?i:(?<!cons)train|fine_?tun)[-.\w]*\.(py|sh)"
# This is searched in all arguments, because a launcher may come after a wrapper such as `conda run`.
LAUNCHER = re.compile(rf"(^|[/\0])({LAUNCHERS})(\0|$)")
# A word `train` counts only as Python's module, or as the subcommand of a script or a CLI: `ssh train` names a host.
TRAIN_COMMAND = rf"^{DIRECTORY}(python[\d.]*\0{OPTIONS}([^\0]+\0)?|[-\w]+-cli\0)(\w+\.)*train(\0|$)"
TRAINING = re.compile(rf"{LAUNCHER.pattern}|(^|[/\0]){TRAINING_SCRIPT}(\0|$)|{TRAIN_COMMAND}")

CODE_SERVER = rf"{DIRECTORY}node\0{OPTIONS}[^\0]*/code-server"
TERMINAL = re.compile(rf"{DIRECTORY}(rserver|sshd|tmux|SCREEN)|{CODE_SERVER}")
SHELL = re.compile(rf"-?{DIRECTORY}({SHELLS})\0(--(init-file|rcfile)\0[^\0]+\0)?{OPTIONS}$")  # an interactive one
# These have no work of their own. `sshd: alice` is a connection, and `runc init` the first moment of a health check.
HELPER = re.compile(
    rf"{DIRECTORY}(tmux|screen|SCREEN|su|sudo|login|ssh-agent|gpg-agent|runc|crun)[:\0]|sshd(-\w+)?: [^/]|{CODE_SERVER}"
    r"|.*\0-c\0from [.\w]+\.resource_tracker import "
)
VIEWER = _program(
    r"[abh]?top|(bpy|if|io|nv|nvi)top|glances|gpustat|watch|less|man|tail|journalctl|nvidia-smi"
    r"|(docker|podman)([-\0]compose)?\0(exec|attach|logs|stats)"
)
EDITOR = _program(
    r"[gn]?vim?(\.\w+)?|view|nano|pico|emacs[-\w]*|micro|hx|joe|mcedit|gedit|kate|code|sudoedit"
    r"|\.(vscode|cursor)-server[^\0]*"
)
GIT = _program("git")
LANGUAGE_SERVER = _program(r"rust-analyzer|clangd|ccls|gopls|(based)?pyright[-\w]*|[-\w]*(lsp|language-?server)[-\w]*")
SFTP = re.compile(r"sshd(-\w+)?: [^\0]*@internal-sftp")
ANSIBLE_COMMAND = re.compile(r"[^\0]*python[\d.]*\0[^\0]*/AnsiballZ_command\.py")
ANSIBLE = re.compile(rf"{_program('ansible(-[a-z]+)?').pattern}|ssh: [^\0]* \[mux\]")  # with its shared connections
# These only run the command in their arguments.
RUNNER = re.compile(
    rf"{DIRECTORY}({SHELLS})\0{OPTIONS}-\w*c\0|{_program('flock|time(out)?|xargs|uv|conda|poetry').pattern}"
)
PLACEHOLDER = _program(r"sleep\0(inf(inity)?|\d{5,}|\d+d)|tail(\0[^\0]+)*\0-[fF]")  # an entrypoint's last line
PASSIVE = _program("|".join((SHELLS, "sleep", "tail", *INITS)))  # as a container's command, they only keep it running

SCRIPT = re.compile(rf"{INTERPRETER}(?!-){DIRECTORY}(?P<name>[^\0]+)\0")
WRAPPER = _program(f"{SHELLS}|supervisord")
NOTEBOOK = _program(r"jupyter[-_]?(lab|labhub|notebook|server|hub|hub-singleuser)|notebook|marimo")
KERNEL = _program("ipykernel(_launcher)?")
NOTEBOOK_PART = re.compile(
    rf"({INTERPRETER}|{DIRECTORY}node\0)?{DIRECTORY}"
    r"(pylsp|[-\w]+-lang(uage-)?server(/[^\0]*)?|tensorboard|configurable-http-proxy|jupyterhub_idle_culler)\0"
)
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


def is_training(command: str) -> bool:
    """Return whether the command looks like a training run, and does not merely show its script or bear its name."""
    # Without an interpreter, a script among the arguments is only a file, as for `more train.py`.
    is_run = re.search(rf"(^|\0){INTERPRETER}", command) or LAUNCHER.search(command) or re.match(TRAIN_COMMAND, command)
    if not TRAINING.search(command if is_run else command.partition("\0")[0]):
        return False
    return not any(pattern.match(command) for pattern in (EDITOR, GIT, VIEWER, HELPER, NOTEBOOK, NOTEBOOK_PART))


def is_session(command: str) -> bool:
    """Return whether users start programs from this one."""
    return bool(NOTEBOOK.match(command) or TERMINAL.match(command) or SHELL.match(command))


def is_health_check(command: str, test: Sequence[str]) -> bool:
    """Return whether this is a container's Healthcheck.Test. A shell may replace itself with a simple command."""
    forms = [test[1:]]
    if test[1:] and test[0] == "CMD-SHELL":
        with suppress(ValueError):
            forms.append(shlex.split(test[1]))
    return any(words and command.endswith("\0".join((*words, ""))) for words in forms)


def describe(program: str, command: str) -> str:
    """Name the program and its script, but no other argument, which may be a secret. `sh -s` has no script."""
    script = SCRIPT.match(command)
    name = script["name"] if script else ""
    is_script = re.fullmatch(r"[-.\w]+", name) and (program.startswith("python") or name.endswith((".sh", ".jl")))
    return f"{program} {name}" if is_script and not name.startswith(program) else program
