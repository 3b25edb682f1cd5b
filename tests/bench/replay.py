# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Replace a simulated host's programs with shell scripts that repeat their recorded answers.

Each stand-in starts a Python, which would hide the time that is measured. A converged pass only queries, so the same
arguments and input always get the same answer.
"""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

PROGRAMS = "/usr/local/sbin"
RECORDING, UNEXPECTED = "/var/lib/bench-recording", "/var/lib/bench-unexpected"
VARYING = re.compile(r"bcd-ask-\w{8}|_BOOT_ID=\w+")  # from pass to pass, or from host to host
RECORDER = f"""#!/.sim/python -IS
import io, json, os, sys
sys.path.insert(0, "/.sim/lib")
from tests.sim import standins
name, given = os.path.basename(sys.argv[0]), sys.stdin.read()
sys.stdin = io.StringIO(given)
status, out, err = standins.play("/", name, sys.argv[1:])
with open("{RECORDING}", "a") as log:
    print(json.dumps([name, " ".join(sys.argv[1:]), given, status, out, err]), file=log)
sys.stdout.write(out)
sys.stderr.write(err)
sys.exit(status)
"""


def record(tree):
    for path in _stand_ins(tree):
        _replace(path, RECORDER)


def recorded(tree):
    return [json.loads(line) for line in Path(tree + RECORDING).read_text().splitlines()]


def install(tree, answers):
    for path in _stand_ins(tree):
        _replace(path, _script([answer[1:] for answer in answers if answer[0] == path.name]))


def check(tree):
    """Raise if a program was asked something that was not recorded."""
    if Path(tree + UNEXPECTED).exists():
        raise RuntimeError(f"No answer was recorded for: {Path(tree + UNEXPECTED).read_text()}")


def _script(answers):
    reads_input = any(given for _arguments, given, *_rest in answers)
    lines = ["#!/bin/sh", "echo $$ > /.sim/tools", f'case "$*<{"$(cat)" if reads_input else ""}" in']
    for arguments, given, status, out, err in answers:
        pattern = "*".join(map(shlex.quote, VARYING.split(f"{arguments}<{given.rstrip()}")))
        lines.append(f"{pattern}) printf %s {shlex.quote(out)}; printf %s {shlex.quote(err)} >&2; exit {status};;")
    return "\n".join([*lines, "esac", f'echo "$0 $*" >> {UNEXPECTED}', "exit 99", ""])


def _stand_ins(tree):
    for path in Path(tree + PROGRAMS).iterdir():
        if str(path.readlink()) == "/.sim/standin" if path.is_symlink() else path.read_text() == RECORDER:
            yield path


def _replace(path, text):
    path.unlink()
    path.write_text(text)
    path.chmod(0o755)
