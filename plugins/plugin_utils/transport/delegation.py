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
from ansible.errors import AnsibleActionFail

from ..roles.templates import is_plain
from ..roles.variables import Variables

CONNECTION, INTERPRETER = "ansible_connection", "ansible_python_interpreter"


def connect_to_delegate(connection: Any, delegate: str, task_vars: Mapping[str, Any], templar: Any) -> None:
    """Give the connection the delegate's own value of each option that comes from a template.

    Raises AnsibleActionFail if Ansible has chosen another connection plugin than the delegate's.
    """
    delegated, own = task_vars["ansible_delegated_vars"][delegate], task_vars["hostvars"][delegate]

    def is_templated(name: str) -> bool:
        return name in delegated and not is_plain(delegated[name]) and name in own

    if is_templated(CONNECTION) and _chosen_plugin(delegated, templar) != own[CONNECTION]:
        raise AnsibleActionFail(
            f"Cannot reach {delegate}, because its {CONNECTION} depends on inventory_hostname. "
            "Set it for the host or its group instead."
        )
    plugins = {"connection": connection, "become": connection.become, "shell": connection._shell}
    for kind, plugin in plugins.items():
        options = constants.config.get_configuration_definitions(kind, plugin._load_name) if plugin else {}
        for option, definition in options.items():
            names = [it["name"] for it in definition.get("vars", ()) if it["name"] in delegated]
            if names and is_templated(names[-1]):  # the last one takes precedence
                if connection.connected:  # a loop keeps the connection of its previous item
                    connection.close()
                plugin.set_option(option, own[names[-1]])
    if is_templated(INTERPRETER):
        delegated[INTERPRETER] = own[INTERPRETER]


def _chosen_plugin(delegated: Mapping[str, Any], templar: Any) -> Any:
    before = templar.available_variables
    try:
        return Variables(delegated, templar).extended({}).get(CONNECTION)
    finally:
        templar.available_variables = before
