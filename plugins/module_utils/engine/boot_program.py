# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the packed program of a boot service (see standalone.py).

The agent, the helper and the controller may have different releases and interpreters. So that they do not take turns,
a service is replaced only by a newer release, and keeps its interpreter while that exists.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable
from hashlib import sha256
from typing import NamedTuple

from ..formats.version import release_in
from ..installation import VERSION
from .host import Host
from .observations import File
from .plan import PlanBuilder
from .step import remove, write

SYSTEM_PYTHON = "/usr/bin/python3"
DIGEST = "# SHA-256 "
INSTALLED = re.compile(r"^# Release (\S+)\nExecStart=(\S+)", re.MULTILINE)


class BootProgram(NamedTuple):
    """A program and its interpreter. `new_text` is the text that it needs, or "" if it can stay."""

    path: str
    exists: bool
    python: str = ""
    new_text: str = ""
    is_from_newer_release: bool = False

    @property
    def exec_start(self) -> str:
        """The lines of the unit file that run it."""
        return f"# Release {VERSION}\nExecStart={self.python} -IB {self.path}"


def probe_program(
    host: Host, path: str, unit_file: File | None, module: Callable[[], str], may_be_damaged: bool
) -> BootProgram:
    """Read a program that is wanted. `module` imports and names its main module, only if it has to be packed."""
    program = BootProgram(path, host.exists(path))
    installed = INSTALLED.search(unit_file.text if unit_file else "")
    release, python = installed.groups() if installed else ("", "")
    if program.exists and (release_in(release) or ()) > (release_in(VERSION) or ()):
        return program._replace(is_from_newer_release=True)
    if not (python and host.exists(python)):
        python = _choose_python(host)
    current = host.read(path) or ""
    if release != VERSION or may_be_damaged or current != _with_digest(current.rpartition(DIGEST)[0]):
        from .standalone import render_script

        text = _with_digest(render_script(module()))
        if current != text:
            program = program._replace(new_text=text)
    return program._replace(python=python)


def _with_digest(script: str) -> str:
    """Add a last line by which a pass finds a damaged program without packing it."""
    return f"{script}{DIGEST}{sha256(script.encode(errors='surrogateescape')).hexdigest()}\n"


def _choose_python(host: Host) -> str:
    """Return this interpreter if it is not the system's, which may be too old, and only root can replace it."""
    python = path = os.path.realpath(sys.executable)
    if python == os.path.realpath(SYSTEM_PYTHON) or not re.fullmatch(r"[\w/.+-]+", python):
        return SYSTEM_PYTHON
    while path != "/":
        file = host.file(path)
        if file is None or file.uid != 0 or file.mode & 0o022:
            return SYSTEM_PYTHON
        path = os.path.dirname(path)
    return python


def plan_program(builder: PlanBuilder, program: BootProgram) -> None:
    if program.new_text:
        builder.add(write(program.path, program.new_text, f"Write {program.path}", mode=0o600))


def remove_program(builder: PlanBuilder, program: BootProgram) -> None:
    if program.exists:
        builder.add(remove(program.path, f"Remove {program.path}"))
