# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print a host's slow step while its task runs (see module_utils/engine/running_step.py).

Ansible returns a command's output only when the command ends. So a thread queries the host beside the task, without
become. A task that ends within the first interval sends nothing.
"""

from __future__ import annotations

import copy
import time
from contextlib import AbstractContextManager, nullcontext
from shlex import quote
from typing import Any

from ansible.errors import AnsibleError
from ansible.utils.display import Display

from ...module_utils.engine.running_step import PATH, following
from ..terminal.text import sanitize, truncate

INTERVAL_SECONDS = 5.0
MAX_COLUMNS = 300

# Each command of these plugins is a process of its own. Others, such as paramiko and Mitogen, share a channel.
SSH = "ansible.plugins.connection.ssh"
LOCAL = "ansible.plugins.connection.local"

SSH_ARGUMENTS = ("ssh_args", "ssh_common_args", "ssh_extra_args")
MARKER = "bcd-step:"  # a login script may print too
QUERY = "/bin/sh -c " + quote(f"printf {MARKER}; (flock -sn 0 || cat) < {PATH}; echo")


def showing_progress(connection: Any, host: str) -> AbstractContextManager[None]:
    """Return a context in which the host's slow steps are printed, if its connection allows that."""
    plugin = type(connection).__module__
    if plugin != LOCAL and not (plugin == SSH and _reuses_login(connection)):
        return nullcontext()
    second = copy.copy(connection)  # a plugin keeps the state of its running command in its attributes
    second.set_become_plugin(None)

    def read() -> str | None:
        if plugin == SSH:  # the task's own ssh may still be asking about a host key or a passphrase
            arguments = f"-o BatchMode=yes {connection.get_option('ssh_args') or ''}"
            second.set_options(direct={**connection.get_options(), "ssh_args": arguments, "reconnection_retries": 0})
        return _query(second)

    def show(line: str) -> None:
        text = sanitize(f"{time.strftime('%H:%M:%S')} {host}: {line}")
        # Standard output may be a callback's JSON, and Ansible does not flush it.
        Display().display(truncate(text, MAX_COLUMNS), stderr=True)

    return following(read, show, INTERVAL_SECONDS)


def _reuses_login(connection: Any) -> bool:
    """Return whether ssh multiplexes, as it does by default. A further login might need a second factor."""
    return any("controlpersist" in (connection.get_option(name) or "").lower() for name in SSH_ARGUMENTS)


def _query(connection: Any) -> str | None:
    """Return the running step, or None if the host does not answer. The task itself reports a lost connection."""
    try:
        status, output, _errors = connection.exec_command(QUERY, sudoable=False)
    except (AnsibleError, OSError):
        return None
    if status != 0:
        return None
    text: str = output.decode(errors="replace")
    return text.partition(MARKER)[2].partition("\n")[0].strip()
