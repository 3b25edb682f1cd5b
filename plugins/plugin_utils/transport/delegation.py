# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make a delegated task reach its delegate, also if a connection variable depends on `inventory_hostname`.

Ansible renders a delegate's variables with the name of the delegating host. With
`ansible_host: "{{ inventory_hostname }}.example.com"`, every delegated task would run on that host instead.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible import constants

from ..roles.templates import is_plain

INTERPRETER = "ansible_python_interpreter"


def connect_to_delegate(connection: Any, delegate: str, task_vars: Mapping[str, Any]) -> None:
    """Give the connection the delegate's own value of each option that comes from a template."""
    delegated, own = task_vars["ansible_delegated_vars"][delegate], task_vars["hostvars"][delegate]

    def is_templated(name: str) -> bool:
        return not is_plain(delegated[name]) and name in own

    plugins = {"connection": connection, "become": connection.become, "shell": connection._shell}
    for kind, plugin in plugins.items():
        options = constants.config.get_configuration_definitions(kind, plugin._load_name) if plugin else {}
        for option, definition in options.items():
            names = [it["name"] for it in definition.get("vars", ()) if it["name"] in delegated]
            if names and is_templated(names[-1]):  # the last one takes precedence
                if connection.connected:  # a loop keeps the connection of its previous item
                    connection.close()
                plugin.set_option(option, own[names[-1]])
    if INTERPRETER in delegated and is_templated(INTERPRETER):
        delegated[INTERPRETER] = own[INTERPRETER]
