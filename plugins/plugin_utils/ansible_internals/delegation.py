# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make a delegated task reach its delegate. Ansible would connect to another machine in two cases.

- It renders a delegate's variables with the name of the delegating host. With
  `ansible_host: "{{ inventory_hostname }}.example.com"`, every delegated task would run on that host instead.
- Since 2.21, it writes the connection of a loop's item into the task. The next delegate without `ansible_connection`
  inherits it, and after a `local` one is the controller.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.playbook.play_context import PlayContext
from ansible.plugins.loader import become_loader, connection_loader

from ..templates import is_plain
from ..variables import UNSET, Variables

# The variables that Ansible reads itself, whichever plugins the host has.
COMMON = (
    *(name for names in constants.MAGIC_VARIABLE_MAPPING.values() for name in names),
    "ansible_python_interpreter",
)
BECOME_PREFIX = "ansible_become_"


def connect_to_delegate(action: Any, task_vars: dict[str, Any], *action_variables: str) -> None:
    """Replace the action's connection by the delegate's own, if that is inherited or has a templated setting.

    `action_variables` are further variables of the delegate that the action reads.
    """
    task = action._task
    templar = action._templar
    delegated = task_vars["ansible_delegated_vars"][task.delegate_to]
    common = (*COMMON, *action_variables)
    given = action._connection
    default = task._parent.connection  # the play's, or that of --connection
    given.ansible_name = default  # Ansible copies this into the task after the item
    is_default = task.connection == default or given.matches_name([default])
    is_own = is_default or delegated.get("ansible_connection") is not None
    if is_own and all(is_plain(delegated.get(name)) for name in (*common, *_variables_of(given))):
        return
    task.connection = default
    before = templar.available_variables
    try:
        connection, context = _load_connection(action, task_vars, common)
    finally:
        templar.available_variables = before
    keywords = _connection_keywords(task, context)
    for plugin in _plugins_of(connection):
        plugin.set_options(task_keys=keywords, var_options=delegated)
    action._connection = connection
    action._play_context = context


def _load_connection(action: Any, task_vars: dict[str, Any], common: Sequence[str]) -> tuple[Any, Any]:
    """Render the delegate's variables under its own name, and return its connection and play context."""
    task = action._task
    templar = action._templar
    delegated = task_vars["ansible_delegated_vars"][task.delegate_to]
    delegated["inventory_hostname"] = task.delegate_to
    own = Variables(delegated, templar).extended({})
    context = _without_templates(action._play_context, delegated)
    _render(delegated, (name for name in common if not name.startswith(BECOME_PREFIX)), own)

    becomes = task.become
    if delegated.get("ansible_become") is not None:
        becomes = boolean(delegated["ansible_become"])
    if becomes:
        _render(delegated, (name for name in common if name.startswith(BECOME_PREFIX)), own)

    context = context.set_task_and_variable_override(task, task_vars, templar)
    connection = _load(connection_loader, delegated.get("ansible_connection") or task.connection, context, None)
    if becomes:
        method = delegated.get("ansible_become_method") or task.become_method
        connection.set_become_plugin(_load(become_loader, method))
    _render(delegated, _variables_of(connection), own)
    return connection, context


def _connection_keywords(task: Any, context: Any) -> dict[str, Any]:
    """A task's timeout and retries are not the connection's. The context has the passwords from the command line."""
    keywords = {name: value for name, value in task.dump_attrs().items() if name not in ("timeout", "retries")}
    for name in ("timeout", "password", "become_pass"):
        if value := getattr(context, name):
            keywords[name] = value
    return keywords


def _without_templates(context: Any, delegated: dict[str, Any]) -> Any:
    """Drop what Ansible rendered for the delegating host, such as its password. The delegate's may be `omit`."""
    cleared = context.copy()
    defaults = PlayContext()
    for attribute, names in constants.MAGIC_VARIABLE_MAPPING.items():
        if not all(is_plain(delegated.get(name)) for name in names):
            setattr(cleared, attribute, getattr(defaults, attribute, None))
    return cleared


def _load(loader: Any, name: str, *arguments: Any) -> Any:
    if plugin := loader.get(name, *arguments):
        return plugin
    raise AnsibleActionFail(f"Cannot find the {loader.type} plugin {name!r}.")


def _plugins_of(connection: Any) -> list[Any]:
    return [plugin for plugin in (connection, connection._shell, connection.become) if plugin]


def _variables_of(connection: Any) -> list[str]:
    """Return the variables that configure a connection, its shell and its become method."""
    options = (option for plugin in _plugins_of(connection) for option in plugin.option_definitions.values())
    return [variable["name"] for option in options for variable in option.get("vars", ())]


def _render(delegated: dict[str, Any], names: Iterable[str], own: Variables) -> None:
    """Replace these variables by their values. One that cannot be rendered raises InvalidVariable."""
    for name in names:
        delegated[name] = own.get(name)
        if delegated[name] is UNSET:
            del delegated[name]
