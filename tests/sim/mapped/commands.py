# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a command of a mapped host: a stand-in, a file tool with its paths in the tree, or a shell script of these.

No other program of this machine runs.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import sys

from tests.sim import standins
from tests.sim.machine import at, names
from tests.sim.paths import CHECKOUT, inside

from . import guard

START = (
    "import sys; sys.path.insert(0, sys.argv[1]); from tests.sim.mapped.commands import main; "
    "sys.exit(main(sys.argv[2], sys.argv[3:]))"
)
STAND_INS = "/usr/local/sbin"
# This machine's programs that may run, and whether each follows a link at the end of a path (`inside`) or not (`at`).
TOOLS = {
    **dict.fromkeys(("cat", "grep", "ls", "mkdir", "stat", "tail", "tee", "touch", "false", "sleep", "true"), inside),
    **dict.fromkeys(("find", "ln", "mv", "rm", "rmdir"), at),
}
PLAIN_PATH = re.compile(r"(?<![^\s<>])/[\w./-]+(?![^\s;])")


def prepare(root: str) -> None:
    """Give a tree the files that a namespace would take from this machine."""
    for name in ("bin", "sbin", "lib"):
        with contextlib.suppress(FileExistsError):
            os.symlink(f"usr/{name}", f"{root}/{name}")
    os.close(os.open(at(root, "/dev/null"), os.O_CREAT, 0o644))


def environment(root: str) -> dict[str, str]:
    """Return the variables of a process of the host. Its PATH finds no program."""
    return {"SIM_ROOT": root, "PATH": os.devnull, "HOME": f"{root}/root", "TMPDIR": f"{root}/tmp", "LANG": "C.UTF-8"}


def command(root: str, *argv: str) -> tuple[str, ...]:
    """Return the command of this machine that runs a command of the host. In a namespace they are the same."""
    if root == "/":
        return argv
    return (sys.executable, "-ISc", START, CHECKOUT, os.path.realpath(root), *argv)


def which(root: str, program: str) -> str | None:
    """Return the path on the host of a program that can run."""
    name = os.path.basename(program)
    if name in names(root, STAND_INS):
        return f"{STAND_INS}/{name}"
    if name in (*TOOLS, "command", "env", "sh"):
        return f"/usr/bin/{name}"
    return None


def main(root: str, argv: list[str]) -> int:
    """Run a command, and return its exit status."""
    argv = [word.removeprefix(root) for word in argv]  # a shell script passes on paths that are mapped already
    if os.path.basename(argv[0]) == "env":
        del argv[0]
        while "=" in argv[0]:
            variable, _equals, value = argv.pop(0).partition("=")
            os.environ[variable] = value
    os.environ.update(environment(root))
    os.umask(0o022)
    guard.confine(root)
    prepare(root)
    name = os.path.basename(argv[0])
    if name == "sh":
        return _shell(root, argv)
    if argv[:2] == ["command", "-v"]:  # the shell's own would print an alias
        path = which(root, argv[2])
        sys.stdout.write(f"{path}\n" if path else "")
        return 0 if path else 1
    if name == "stat":  # it prints each name, and two links may resolve to the same
        options = [word for word in argv[1:] if "/" not in word]
        return max(_tool(root, name, [*options, path]) for path in argv[1:] if "/" in path)
    if name in TOOLS:
        return _tool(root, name, argv[1:])
    if name == "sudo" or which(root, name) is None:
        return _refuse(argv)
    return standins.main(argv, root)


def _tool(root: str, name: str, arguments: list[str]) -> int:
    import subprocess  # a stand-in starts faster without it

    mapped = [TOOLS[name](root, word) if "/" in word else word for word in arguments]
    if name == "ln" and arguments[0].startswith("-s"):
        mapped[-2] = arguments[-2]  # the target is a path of the host
    done = subprocess.run([name, *mapped], check=False, capture_output=True, text=True, env={"PATH": os.defpath})
    out, err = done.stdout, done.stderr
    for real, given in zip(mapped, arguments):
        out, err = out.replace(real, given), err.replace(real, given)
    sys.stdout.write(out)
    sys.stderr.write(err)
    return done.returncode


def _shell(root: str, argv: list[str]) -> int:
    """Become `sh -c`, with an alias for each program. Refuse a script that builds a path, which cannot be mapped."""
    if argv[1:2] != ["-c"] or "/" in PLAIN_PATH.sub("", argv[2]):
        return _refuse(argv)

    def map_path(found: re.Match[str]) -> str:
        folder, name = os.path.split(found[0])
        if folder.endswith("bin"):
            return name
        return shlex.quote(inside(root, found[0]))

    lines = [f'sim_run() {{ {shlex.join(command(root))} "$@"; }}']
    lines += [f"alias {name}='sim_run {name}'" for name in ("command", *TOOLS, *names(root, STAND_INS))]
    lines.append(PLAIN_PATH.sub(map_path, argv[2]))
    arguments = [inside(root, word) if "/" in word else word for word in argv[3:]]
    return os.execv("/bin/sh", ["sh", "-c", "\n".join(lines), *arguments])


def _refuse(argv: list[str]) -> int:
    sys.stderr.write(f"sim: not installed, or cannot run without a namespace: {shlex.join(argv)}\n")
    return 127
