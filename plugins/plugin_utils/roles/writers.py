# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide who passes a role's input: the inventory or a play, and under which name.

Only the inventory and a named writer remove what their input lacks.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

from ansible.utils.display import Display

from ...module_utils.converge.policy import check_name
from ...module_utils.errors import Refused
from ..ansible_internals.variable_scopes import (
    call_variables,
    extra_variables,
    inventory_variables,
    is_set_by_task,
    play_variables,
)
from ..variables import UNSET, InvalidVariable, Variables, empty_error, is_empty

PLAYBOOKS = Path(__file__).resolve().parents[3] / "playbooks"
WRITER = "bcd_writer"


class Writer(NamedTuple):
    """The inventory or a play. `name` is empty if it has none."""

    is_inventory: bool
    name: str = ""


class Origins:
    """The origins of a task's variables. `is_shipped`: only the collection's playbooks run the task.

    Values are compared unrendered, because a template may need a play's variables, which the inventory lacks.
    """

    def __init__(self, variables: Variables, is_shipped: bool = False) -> None:
        self._variables = variables
        self._values = variables.values
        self._is_shipped = is_shipped or _is_shipped_task(variables.values)

    def writer_of(self, *inputs: str) -> Writer:
        """Return the writer of these variables, which is a play if it passes any of them. Raises InvalidVariable."""
        given = [name for name in inputs if name in self._values]
        for name in given:
            if writer_name := self._parse_name(self._call_of(name).get(WRITER, UNSET)):
                return Writer(is_inventory=False, name=writer_name)
        if all(map(self._is_inventorys, given)):
            return Writer(is_inventory=True, name=self._inventory_name())
        return Writer(is_inventory=False)

    def inventory_has(self, *inputs: str) -> bool:
        """Return whether the inventory has any of these variables, even if a play hides it."""
        return any(name in self._inventory for name in inputs)

    def warn_of_ignored_name(self, writers: Sequence[Writer], input_name: str) -> None:
        """Warn if a play has set a name that none of these writers has."""
        if WRITER not in self._values or self._is_inventorys(WRITER):
            return
        if not any(writer.name and not writer.is_inventory for writer in writers):
            Display().warning(
                f"A play's {WRITER} is ignored, because it is not in the vars that pass {input_name} to the role. Set "
                "both in the vars of one include_role, import_role or entry of roles. To name the inventory, set "
                f"{WRITER} in the inventory files."
            )

    def _inventory_name(self) -> str:
        return self._parse_name(self._inventory_value(WRITER)) if WRITER in self._values else ""

    def _is_inventorys(self, name: str) -> bool:
        return _is_same(self._inventory_value(name), self._values[name])

    def _inventory_value(self, name: str) -> Any:
        """Return the value in the inventory, in -e or in the import of a shipped playbook, or UNSET."""
        if not self._is_shipped:
            return self._inventory.get(name, UNSET)
        if not is_set_by_task(self._values, name):
            return self._values[name]
        own = {**self._inventory, **play_variables(self._variables.task), **extra_variables(self._values)}
        return own.get(name, UNSET)

    def _call_of(self, name: str) -> Mapping[str, Any]:
        """Return the `vars` of the call that passes the variable's value, or {} if no call does."""
        if self._is_shipped or WRITER not in self._values or name in extra_variables(self._values):
            return {}
        calls = call_variables(self._variables.task)
        return next((call for call in calls if _is_same(call.get(name, UNSET), self._values[name])), {})

    @cached_property
    def _inventory(self) -> Mapping[str, Any]:
        return inventory_variables(self._values)

    def _parse_name(self, written: Any) -> str:
        """Return the name in an unrendered value of bcd_writer, or "" if it is unset or `omit`."""
        if written is UNSET:
            return ""
        name = Variables({**self._values, WRITER: written}, self._variables.templar).get(WRITER)
        if name is UNSET:
            return ""
        if is_empty(name):
            raise empty_error(WRITER, name, "a name such as storage, or unset it")
        try:
            check_name(str(name) if isinstance(name, int) and not isinstance(name, bool) else name)
        except Refused as error:
            raise InvalidVariable(error.message) from None
        return str(name)


def _is_same(one: Any, other: Any) -> bool:
    return one is other or bool(one == other)


def _is_shipped_task(values: Mapping[str, Any]) -> bool:
    """The variables of an import count as the inventory's. A site's task file in a maintenance playbook is a play's."""
    folder = Path(values.get("playbook_dir", "")).resolve()
    return PLAYBOOKS in (folder, folder.parent) and "bcd_task_file" not in values
