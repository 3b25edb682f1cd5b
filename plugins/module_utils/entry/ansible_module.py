# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The adapter to AnsibleModule: parse a module's options and return its result. No other file imports Ansible."""

from __future__ import annotations

import os
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..converge.module_options import DECLARATION_OPTIONS
from ..converge.notices import describe_result
from ..converge.result import as_valid_utf8
from ..engine.plan import Unit
from ..formats.redaction import redact
from ..installation import TASK_HOST, TASK_IS_ASYNC, TASK_IS_PRIVATE
from ..operations.passes.unit_module import module_result


class RedactingModule(AnsibleModule):  # type: ignore[misc]
    """An AnsibleModule that keeps secrets out of its result and the system log on every ansible-core.

    The constructor already logs the options and may fail with them, so masking afterwards would be too late.
    """

    def log(self, msg: str, log_args: dict[str, Any] | None = None) -> None:
        super().log(*redact([msg, log_args]))

    def exit_json(self, **result: Any) -> None:
        super().exit_json(**self._redacted(result))

    def fail_json(self, msg: str, **result: Any) -> None:
        super().fail_json(**self._redacted({**result, "msg": msg}))

    def _redacted(self, result: dict[str, Any]) -> Any:
        """Ansible drops the invocation again unless it is configured to return it."""
        return redact({**result, "invocation": {"module_args": self.params}}, self.no_log_values)


def create_module(argument_spec: dict[str, Any], private: dict[str, Any] | None = None, **rules: Any) -> AnsibleModule:
    """Parse and validate the module's options. `rules` are constraints between options, such as mutually_exclusive.

    The `private` options are not documented, and only the collection's own actions can set them.
    """
    if private and TASK_IS_PRIVATE in os.environ:
        argument_spec = {**argument_spec, **private}
    return RedactingModule(argument_spec=argument_spec, supports_check_mode=True, **rules)


def run_unit(unit: Unit, argument_spec: dict[str, Any]) -> None:
    """Converge one unit to its module's options, and exit.

    The module passes the unit itself, because importing the registry here would ship every unit with each module.
    """
    module = create_module(argument_spec, DECLARATION_OPTIONS)
    exit_with(module, module_result(unit.name, lambda _name: unit, module.params, module.check_mode))


def exit_with(module: AnsibleModule, result: dict[str, Any], msg: str | None = None) -> None:
    """Exit with the result. The task fails if `msg` is given or the result has one."""
    message = msg or result.get("msg")
    output = as_valid_utf8(result)
    warnings = output.pop("warnings", [])
    if host := os.environ.get(TASK_HOST):
        warnings = [f"{host}: {warning}" for warning in warnings]
        if TASK_IS_ASYNC in os.environ:
            warnings += describe_result({**output, "warnings": warnings}, host, module.check_mode)
    for warning in warnings:
        module.warn(redact(warning, module.no_log_values))
    if message:
        module.fail_json(**{**output, "msg": as_valid_utf8(message)})
    module.exit_json(**output)
