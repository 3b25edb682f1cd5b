# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Translate between what a user types and a module's options.

Durations and GPU selectors are rewritten before Ansible validates them against the module's released types. A task
that fills its options from variables sets `bcd_variable_prefix`, so that its messages name those variables.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils.formats.duration import to_seconds
from ..module_utils.formats.gpu_selector import selector_advice, to_selectors
from ..module_utils.formats.option_names import rename_options
from .ansible_internals.values import to_json_types


def to_selector_texts(value: Any) -> Any:
    """Return selectors for an option that is a list of strings, in which Ansible would mangle a mapping."""
    items = to_selectors(value)
    if not isinstance(items, list):
        return value
    return list(map(_selector_text, items))


def _selector_text(selector: Any) -> Any:
    return json.dumps(selector) if isinstance(selector, dict) else selector


def _fractions(selectors: Any) -> Iterator[float]:
    """Yield what an unquoted PCI address has become. Ansible's own error would not explain it."""
    if isinstance(selectors, float):
        yield selectors
    elif isinstance(selectors, dict):
        yield from _fractions(selectors.get("select"))
    elif isinstance(selectors, list):
        yield from (number for item in selectors for number in _fractions(item))


class Respelling(ActionBase):  # type: ignore[misc]
    """Rewrite the options in SPELLINGS. List it before the class that runs the module."""

    SPELLINGS: tuple[tuple[str, Callable[[Any], Any]], ...] = ()
    VARIABLES: tuple[str, ...] = ()  # the options that have a variable in a role or playbook

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Any:
        """Run the task with the rewritten options."""
        for name, rewrite in self.SPELLINGS:
            given = (to_json_types({name: self._task.args.get(name)}) or {}).get(name)
            if given is None:
                continue
            self._task.args[name] = rewrite(given)
            if rewrite is not to_seconds:
                for number in _fractions(given):
                    raise AnsibleActionFail(f"Invalid {name} entry {number}. {selector_advice(number)}")
        result = super().run(tmp, task_vars)
        prefix = (task_vars or {}).get("bcd_variable_prefix")
        return rename_options(result, {name: f"{prefix}{name}" for name in self.VARIABLES}) if prefix else result
