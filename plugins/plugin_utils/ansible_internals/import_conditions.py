# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Order a play's hosts by the `when` under which a site has imported its playbook.

Ansible adds that condition to every task. It gives a run_once task to the play's first host, and skips the task for all
hosts if the condition is false for that one. So the hosts that meet it have to come first.
"""

from __future__ import annotations

import contextvars
import inspect
from contextlib import suppress
from typing import Any

from ansible import context
from ansible.playbook.play import Play
from ansible.template import Templar
from ansible.vars.hostvars import HostVars

from ..play_hosts import EXCLUDED, play_patterns

# These depend on the order, or describe the whole inventory until the play has begun.
PLAY_HOSTS = ("ansible_play_hosts", "ansible_play_hosts_all", "ansible_play_batch", "play_hosts")


def order_hosts(pattern: Any) -> Any:
    """Return the `hosts` of the play that Ansible is rendering, with the excluded ones last. Tell its tasks which.

    They stay in the play, because Ansible ends the run when a play loses all its hosts.
    """
    play = _conditional_play()
    if play is None or not pattern:
        return pattern
    hosts = _matching_hosts(play, pattern)
    excluded = {host.name: host for host in hosts if _is_excluded(play, host)}
    if not excluded:
        return pattern
    play.vars = {**play.vars, EXCLUDED: list(excluded)}
    return play_patterns([*(host.name for host in hosts if host.name not in excluded), *excluded])


def excludes_all_hosts(pattern: Any) -> bool:
    """Return whether the play that Ansible is rendering is imported under a condition that no such host meets."""
    play = _conditional_play()
    return play is not None and all(_is_excluded(play, host) for host in _matching_hosts(play, pattern))


def drop_condition() -> None:
    """Let the play that Ansible is rendering run in any case. Its outermost blocks must have no `when` of their own."""
    if play := _conditional_play():
        for block in play.tasks:
            block.when = []


def _conditional_play() -> Any:
    """Return that play if it has a condition and will run, or None. A lookup can find it only among its callers."""
    if any(map(context.CLIARGS.get, ("syntax", "listhosts", "listtags", "listtasks"))):
        return None
    frame = inspect.currentframe()
    while frame:
        play = frame.f_locals.get("self")
        if issubclass(type(play), Play):  # isinstance would render a lazy value
            return play if play._included_conditional else None  # type: ignore[union-attr]
        frame = frame.f_back
    return None


def _matching_hosts(play: Any, pattern: Any) -> list[Any]:
    return list(play.get_variable_manager()._inventory.get_hosts(pattern))


def _is_excluded(play: Any, host: Any) -> bool:
    """Return whether the condition is false for a host. One that cannot be evaluated here is left to the tasks."""
    manager = play.get_variable_manager()
    loader = play.get_loader()
    variables = manager.get_vars(play=play, host=host)
    for name in PLAY_HOSTS:
        variables.pop(name, None)
    if "hostvars" not in variables:  # before the run's first play
        variables["hostvars"] = HostVars(manager._inventory, manager, loader)
    templar = Templar(loader, variables)
    first_block = (play.tasks or play.post_tasks)[0]  # it has the conditions of all imports, and none of its own
    with suppress(Exception):  # ansible-core 2.16 lets a filter's own exceptions through
        # In a lookup's own context, a missing attribute would raise even before `default`.
        return not contextvars.Context().run(_evaluate, first_block, templar, variables)
    return False


def _evaluate(block: Any, templar: Any, variables: dict[str, Any]) -> bool:
    if hasattr(templar, "evaluate_conditional"):  # ansible-core 2.19 and newer
        return all(map(templar.evaluate_conditional, block.when))
    return bool(block.evaluate_conditional(templar, variables))
