# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Do for an action what only ansible-core's task executor normally does.

Only this package uses the private attributes of Ansible's objects, apart from those that a plugin inherits from its
base class. tests/sim/test_ansible_internals.py checks it against the oldest and the newest ansible-core.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase


def load_action(parent: Any, name: str, arguments: dict[str, Any]) -> Any:
    """Return another action plugin, with the connection and the task keywords of `parent`."""
    task = copy.copy(parent._task)  # its own method also copies every block around it
    task.action = name
    task.args = arguments
    return parent._shared_loader_obj.action_loader.get(
        name,
        task=task,
        connection=parent._connection,
        play_context=parent._play_context,
        loader=parent._loader,
        templar=parent._templar,
        shared_loader_obj=parent._shared_loader_obj,
    )


def remove_temporary_directory(action: Any) -> None:
    """Remove the directory of an action's modules from the host, or forget it if the host is down."""
    with suppress(Exception):  # a connection plugin may let its library's errors through
        action.cleanup()
    action._connection._shell.tmpdir = None


@contextmanager
def without_traces(action: Any) -> Iterator[None]:
    """Log nothing, and pipeline a module: a copy of it holds its options, and remains if the run is killed."""
    with suppress(AnsibleError, KeyError):  # the connection has no such option
        action._connection.set_option("pipelining", True)
    task = action._task
    # The ssh plugin asks its own play context whether -vvv may show a command's output.
    context = action._connection._play_context
    before = task.no_log, context.no_log
    try:
        task.no_log = context.no_log = True
        yield
    finally:
        task.no_log, context.no_log = before


def has_posix_shell(connection: Any) -> bool:
    """Return whether the connection runs its commands in a POSIX shell."""
    return bool(connection._shell.SHELL_FAMILY == "sh")


def has_own_module_runner(action: Any) -> bool:
    """Return whether a strategy, such as Mitogen's, has mixed its own way to run modules into the action."""
    return type(action)._execute_module is not ActionBase._execute_module
