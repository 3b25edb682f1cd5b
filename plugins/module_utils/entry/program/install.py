# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install the bcd program from its own zip: `python3 -I bcd-VERSION.pyz install`.

The code is in a folder of /usr/lib/bcd, which the start script names. A folder is published atomically and never
changed, and the script is replaced in one rename, so a kill leaves either the old program or the new one. The previous
folder is kept for processes that still run from it. Older folders are removed.
"""

from __future__ import annotations

import hashlib
import io
import os
import re
import sys
import zipfile
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from ...converge.result import error_result
from ...engine import host as machine
from ...engine import rootfs
from ...engine.host import Host, fix_hint
from ...engine.lock import host_lock
from ...engine.observations import File
from ...errors import BcdError, Refused, StepFailed
from ...installation import (
    DIGEST_FILE,
    EXIT_WRONG_VERSION,
    PROGRAMS,
    REQUEST,
    SCRIPT,
    SCRIPT_MARKER,
    SCRIPT_PROTOCOL,
    VERSION,
)
from ..interpreter import first_untrusted
from . import cache, tree

PACKAGE_FILE = re.compile(r"bcd/[a-z0-9_/]+\.py")
MAX_INTERPRETER_LENGTH = 120  # characters; the kernel reads 127 of a script's first line
MARKER_LINE = f"{SCRIPT_MARKER}\n"
PREVIOUS_FOLDER = re.compile(r"^# before: (\S+)$", re.MULTILINE)
CURRENT_FOLDER = re.compile(rf'^sys\.path\.insert\(0, "{PROGRAMS}/([^"/]+)"\)$', re.MULTILINE)


class Program(NamedTuple):
    """The files to install, by relative path, and the digest of their zip."""

    parts: Mapping[str, bytes]
    sha256: str


def install_result(archive: bytes, check: bool, interpreter: str = sys.executable) -> dict[str, Any]:
    """Install the program for this interpreter, or with `check` only report the changes. Errors are in the result."""
    try:
        return _install(archive, check, interpreter)
    except BcdError as error:
        return {"version": VERSION, **error_result(error)}
    except OSError as error:
        why = f"Cannot install bcd: {error.filename or PROGRAMS}: {error.strerror}{fix_hint(error)}."
        return {"version": VERSION, **error_result(StepFailed(why))}


def _install(archive: bytes, check: bool, interpreter: str) -> dict[str, Any]:
    host = machine.open_machine()
    if host.uid() != 0:
        raise StepFailed("Only root can install bcd. Run the command with sudo.")
    _check_interpreter(interpreter)
    program = unpack(archive)
    script = _read_script(host)
    folder, exists = _choose_folder(program)
    previous = _group(CURRENT_FOLDER, script)
    if previous == folder:
        previous = _group(PREVIOUS_FOLDER, script)
    text = render(interpreter, folder, previous)
    published = not exists
    written = host.file(SCRIPT) != File(text, 0o755)
    if not check:
        if published:
            tree.publish(PROGRAMS, folder, program.parts)
        if written:
            rootfs.write(SCRIPT, text.encode(), 0o755)
        cache.clear()
    removed = [] if check else _prune(host, {folder, previous})
    return {
        "changed": published or written or bool(removed),
        "version": VERSION,
        "sha256": program.sha256,
        "folder": f"{PROGRAMS}/{folder}",
        "script": SCRIPT,
        "interpreter": interpreter,
        "removed": removed,
    }


def unpack(archive: bytes) -> Program:
    """Return the program in a zip. Raise Refused if the zip is not a bcd program."""
    digest = hashlib.sha256(archive).hexdigest()
    try:
        with zipfile.ZipFile(io.BytesIO(archive)) as source:
            parts = {name: source.read(name) for name in source.namelist() if name != "__main__.py"}
    except (zipfile.BadZipFile, OSError, EOFError) as error:
        raise Refused(f"Cannot read the program's zip file: {error}. Copy it again.") from None
    unexpected = [name for name in parts if not PACKAGE_FILE.fullmatch(name)]
    problem = f"it contains {unexpected[0]}" if unexpected else "it has no bcd/entry/cli/main.py"
    if unexpected or "bcd/entry/cli/main.py" not in parts:
        raise Refused(f"The zip file is not a bcd program: {problem}. Copy it again.")
    return Program({**parts, DIGEST_FILE: f"{digest}\n".encode()}, digest)


def render(interpreter: str, folder: str, previous: str) -> str:
    """Return the start script, which ignores the caller's environment and writes no bytecode.

    If its code cannot be loaded, it declines requests as another version would, and Ansible sends the program.
    """
    return (
        f"#!{interpreter} -IB\n{MARKER_LINE}{SCRIPT_PROTOCOL}\n"
        + (f"# before: {previous}\n" if previous else "")
        + f"""import sys

sys.path.insert(0, "{PROGRAMS}/{folder}")

try:
    from bcd.entry.python_version import version_error

    why = version_error("bcd_program_python")
    if not why:
        from bcd.entry.cli.main import main
except Exception as fault:
    why = "bcd: its code in %s cannot be loaded (%r): install it again, by the role bcd_program" % (sys.path[0], fault)
if why:
    if sys.argv[1:] != ["{REQUEST}"]:
        sys.exit(why)
    sys.stdin.buffer.read()
    print(why, file=sys.stderr)
    sys.exit({EXIT_WRONG_VERSION})

sys.exit(main(sys.argv[1:]))
"""
    )


def _read_script(host: Host) -> str:
    """Return the installed script, or "". Raise Refused if an unrelated program has its name."""
    text = host.read(SCRIPT)
    if text is not None and MARKER_LINE not in text:
        raise Refused(f"{SCRIPT} exists and is not managed by bcd. Move it away and retry.")
    return text or ""


def _group(pattern: re.Pattern[str], text: str) -> str:
    match = pattern.search(text)
    return match.group(1) if match else ""


def _choose_folder(program: Program) -> tuple[str, bool]:
    """Return the name of the program's folder and whether it exists. A folder with other content is skipped."""
    for name in _folder_names(program):
        if not os.path.lexists(f"{PROGRAMS}/{name}"):
            return name, False
        if tree.is_intact(PROGRAMS, name, program.parts):
            return name, True
    raise AssertionError  # there is always another name


def _folder_names(program: Program) -> Iterator[str]:
    """Yield the version, then names for other builds of the same version."""
    yield VERSION
    number = 1
    while True:
        yield f"{VERSION}+{program.sha256[:12]}" + (f".{number}" if number > 1 else "")
        number += 1


def _prune(host: Host, kept: set[str]) -> list[str]:
    """Remove all program folders except `kept`. While a pass runs, leave them for the next installation."""
    unused = [
        name
        for name in host.names(PROGRAMS)
        if name not in kept and (name.endswith(tree.DRAFT) or host.exists(f"{PROGRAMS}/{name}/{DIGEST_FILE}"))
    ]
    if not unused:
        return []
    try:
        with host_lock(host, "bcd install", wait=0):
            for name in unused:
                tree.discard(PROGRAMS, name)
    except StepFailed:
        return []
    return [f"{PROGRAMS}/{name}" for name in unused]


def _check_interpreter(interpreter: str) -> None:
    """Raise Refused if the interpreter does not fit a shebang line or another account could replace it."""
    if not re.fullmatch(r"/[^\s]+", interpreter) or len(interpreter) > MAX_INTERPRETER_LENGTH:
        raise Refused(
            f"Interpreter path {interpreter!r} cannot be used in a shebang line. Run install with the system Python, "
            "such as /usr/bin/python3."
        )
    untrusted = first_untrusted(interpreter)
    if untrusted:
        raise Refused(
            f"Interpreter {interpreter} is unsafe to run as root, because other accounts can modify {untrusted}. Run "
            "install with the system Python, such as /usr/bin/python3."
        )
