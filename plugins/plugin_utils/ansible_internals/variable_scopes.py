# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the scopes from which a task's variables come. An action gets only their merged values."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible import constants
from ansible.playbook.task import Task

Scope = Mapping[str, Any]


class _NoFacts:
    """A fact cache without facts."""

    def get(self, _host: str, _default: Any = None) -> dict[str, Any]:
        return {}


def is_set_by_task(values: Scope, name: str) -> bool:
    """Return whether set_fact, register, include_vars or a cached fact has given the host this variable."""
    manager = _manager(values)
    if manager is None:
        return False
    host = values["inventory_hostname"]
    caches = (manager._nonpersistent_fact_cache, manager._vars_cache)
    return name in values.get("ansible_facts", ()) or any(name in cache.get(host, ()) for cache in caches)


def inventory_variables(values: Scope) -> Scope:
    """Return the host's unrendered variables from the inventory and -e. `hostvars` also has those that tasks set."""
    manager = _manager(values)
    host = values["inventory_hostname"]
    if manager is None:
        return dict(values["hostvars"].raw_get(host))
    bare = object.__new__(type(manager))  # before 2.19, a copy would lose the loader
    vars(bare).update(vars(manager), _nonpersistent_fact_cache={}, _vars_cache={}, _fact_cache=_NoFacts())
    return dict(bare.get_vars(host=manager._inventory.get_host(host), include_hostvars=False))


def extra_variables(values: Scope) -> Scope:
    """Return the variables from -e."""
    manager = _manager(values)
    return {} if manager is None else dict(manager.extra_vars)


def play_variables(task: Any) -> Scope:
    """Return the `vars` of the task's play, which include those of the imports of its playbook."""
    return dict(task._parent._play.vars) if isinstance(task, Task) else {}


def call_variables(task: Any) -> list[Scope]:
    """Return the `vars` of the task and of each call around it, in the order of their precedence.

    A call is a block, an include, an import, an entry of `roles` or a role's dependency.
    """
    if not isinstance(task, Task):
        return []
    includes: list[Scope] = []
    others: list[Scope] = []
    caller = task
    while caller is not None:
        is_include = getattr(caller, "action", None) in constants._ACTION_ALL_INCLUDES
        (includes if is_include else others).append(caller.vars)
        caller = caller._parent
    roles = [task._role, *reversed(task.get_dep_chain() or ())] if task._role else []
    with_parameters = [{**role.vars, **role._role_params} for role in roles if role._role_params]
    return [*includes, *with_parameters, *others, *(role.vars for role in roles)]


def _manager(values: Scope) -> Any:
    """Return Ansible's variable manager, or None before the run's first play."""
    return getattr(values.get("hostvars"), "_variable_manager", None)
