# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a command with namespaces refused: `python -m tests.sim.no_namespaces [--like ubuntu] COMMAND...`.

A seccomp filter fails one system call for the command and its children. It needs no privileges.
"""

from __future__ import annotations

import argparse
import ctypes
import errno
import os
import struct
import sys

# Docker refuses to create a namespace. Ubuntu 24.04 creates it, and denies its use.
REFUSALS = {"docker": ("unshare", errno.EPERM), "ubuntu": ("mount", errno.EACCES)}
SYSTEM_CALLS = {"x86_64": {"unshare": 272, "mount": 165}, "aarch64": {"unshare": 97, "mount": 40}}
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2
LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
SECCOMP_RET_ERRNO, SECCOMP_RET_ALLOW = 0x00050000, 0x7FFF0000


def prefix(like: str = "docker") -> tuple[str, ...]:
    """Return the arguments to put before a command, in any working directory."""
    return (sys.executable, "-IS", os.path.abspath(__file__), "--like", like)


def deny(system_call: int, error: int) -> None:
    """Make a system call fail in this process and its children."""
    instructions = (
        (LOAD_WORD, 0, 0, 0),  # the number of the call
        (JUMP_IF_EQUAL, 0, 1, system_call),
        (RETURN, 0, 0, SECCOMP_RET_ERRNO | error),
        (RETURN, 0, 0, SECCOMP_RET_ALLOW),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *fields) for fields in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = (ctypes.c_int, ctypes.c_ulong, ctypes.c_char_p, ctypes.c_ulong, ctypes.c_ulong)
    if prctl(PR_SET_NO_NEW_PRIVS, 1, None, 0, 0) or prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0):
        raise SystemExit(f"Cannot install a seccomp filter: {os.strerror(ctypes.get_errno())}.")


def main() -> None:
    """Replace this process with the command."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim.no_namespaces", description=__doc__)
    parser.add_argument("--like", choices=REFUSALS, default="docker")
    parser.add_argument("command", nargs=argparse.PARSER)
    given = parser.parse_args()
    architecture = os.uname().machine
    if architecture not in SYSTEM_CALLS:
        parser.error(f"Unknown architecture {architecture}: add it to SYSTEM_CALLS.")
    name, error = REFUSALS[given.like]
    deny(SYSTEM_CALLS[architecture][name], error)
    os.execvp(given.command[0], given.command)


if __name__ == "__main__":
    main()
