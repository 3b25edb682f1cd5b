# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the text that an assignment puts into its env file.

Lines are written verbatim, because `--env-file` of Docker and Podman knows no quoting. systemd and shells do, so no
single spelling of a value with special characters suits every reader, and the assignment has to choose one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from .assignment import Assignment
from .state import Held

PLAIN = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=[\w@%+=:,./-]*")  # every reader takes such a line in the same way
QUOTED = re.compile(r"""(?:'[^']*'|"'")+""")  # as Ansible's quote filter writes it
CLOSED = re.compile(r"""(?:[ \t]|'[^']*'|"(?:[^"\\]|\\.)*")*(?:[^ \t'"].*)?""")  # by systemd's rules


def env_error(hold: Assignment | Held) -> str:
    """Describe the first line that could run a command or swallow bcd's variables; "" if there is none.

    bcd's variables come before `env`. A quote or backslash there, which `--env-file` takes verbatim, is an error only
    if it could turn a quoted command substitution into a real one.
    """
    is_exposed = any("$(" in line or "`" in line for line in hold.env)
    for name, line in _lines(hold):
        key, _equals, value = line.partition("=")
        unquoted = key if QUOTED.fullmatch(value) else line
        if "$(" in unquoted or "`" in unquoted:
            problem = "has a command substitution, which a shell would run"
        elif name != "reservation_id" and not is_exposed:
            continue
        elif line.endswith("\\"):
            problem = "ends with a backslash, which would join it to the next line"
        elif not CLOSED.fullmatch(value):
            problem = "opens a quote without closing it, which would swallow the next lines"
        else:
            continue
        return f"{name} {problem}. Remove that, or quote the value for sh and systemd with Ansible's quote filter."
    return ""


def env_notes(hold: Assignment) -> list[str]:
    """Name the lines whose meaning depends on the reader. Values may be secrets, so they are not shown."""
    names = [name for name, line in _lines(hold) if not PLAIN.fullmatch(line)]
    note = (
        f"{hold.allocation}: The env file has special characters in {', '.join(names)}. --env-file takes them "
        "verbatim, whereas sh and systemd interpret them: see 'The env file' in docs/workloads.md."
    )
    return [note] if names else []


def _lines(hold: Assignment | Held) -> Iterator[tuple[str, str]]:
    yield "reservation_id", f"BCD_RESERVATION_ID={hold.reservation}"
    yield from ((f"env[{index}]", line) for index, line in enumerate(hold.env))
