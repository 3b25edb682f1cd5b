# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a user's variables strictly: a variable that is set but cannot be rendered is an error.

Ansible's `default` and `is defined` treat `bcd_converge_only: "{{ missing }}"` as if the variable were not set, which
would turn a run of some units into a run of all.
"""

# AnsibleValueOmittedError is used only on the versions of ansible-core that have it.
# pylint: disable=used-before-assignment

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from typing import Any

import yaml
from ansible.errors import AnsibleActionFail
from ansible.module_utils.common.validation import check_type_dict

from .templates import HAS_TRUST_TAGS, as_data, is_plain

if HAS_TRUST_TAGS:
    from ansible.errors import AnsibleValueOmittedError

UNSET: Any = object()  # the value of a variable that is not set, or is set to `omit`
SECRET_NAME = re.compile(r"secret|token|password|_pass$|_key$|_headers$|_url$|_extra_vars$")
# The words on which the `bool` filter of every ansible-core and the modules agree.
BOOLEAN_WORDS = ("true", "yes", "on", "1", "false", "no", "off", "0", "n", "f")
# Variables for which a null or an empty string could mean "nothing", "no limit" or "off", with their valid values.
NEVER_EMPTY = {
    "bcd_converge_units": "the host's units, or {} for none",
    "bcd_converge_wire_units": "the host's units, or [] for none",
    "bcd_converge_max_disruption": "none, service or gpu",
    "bcd_devices_assignments": "the host's assignments, or [] to release every hold",
    "bcd_reboot_cordon": "true or false",
    "bcd_reboot_slurm": "true or false",
    "bcd_awx_validate_certs": "true or false",
}


class InvalidVariable(AnsibleActionFail):  # type: ignore[misc]
    """A variable cannot be used. The message names it."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        if not HAS_TRUST_TAGS:  # Ansible marks only a returned result as data, and the message may quote a tenant
            self.result.update(as_data(self.result))


@dataclass(frozen=True)
class Variables:
    """A host's unrendered variables, and the templar that renders them. `task` tells where they come from."""

    values: Mapping[str, Any]
    templar: Any
    task: Any = None

    def extended(self, more: Mapping[str, Any]) -> Variables:
        """Return these variables with others on top. Before 2.19, lookups in a copy of the templar would lack those."""
        self.templar.available_variables = values = {**self.values, **more}
        return Variables(values, self.templar, self.task)

    def get(self, name: str, shows_cause: bool = False) -> Any:
        """Return the rendered variable, or UNSET. Raises InvalidVariable."""
        value = self.values.get(name, UNSET)
        if value is not UNSET and not is_plain(value):
            try:
                value = self.render(value)
            except Exception as error:  # noqa: BLE001  # ansible-core 2.16 lets a filter's own exceptions through
                is_hidden = SECRET_NAME.search(name) and not shows_cause  # the cause may quote the value
                cause = "" if is_hidden else f": {str(error).rstrip('.')}"
                raise InvalidVariable(f"{name} is set but cannot be rendered{cause}. Fix it or unset it.") from None
        if name in NEVER_EMPTY and is_empty(value) and not self._defers_to_signed_spec(name, value):
            raise empty_error(name, value, NEVER_EMPTY[name])
        return value

    def get_parsed(self, name: str) -> Any:
        """Like `get`, for a list or mapping that may come as JSON or YAML text from `-e` or a survey."""
        value = self.get(name)
        if not isinstance(value, str) or is_empty(value):
            return value
        text = str.__str__(value).strip()
        if text.startswith("{"):  # first as a module reads it: YAML would take Python's None for a string
            with suppress(TypeError):
                return check_type_dict(text)
        with suppress(yaml.YAMLError, ValueError, RecursionError):
            parsed = yaml.safe_load(text)
            if isinstance(parsed, (dict, list)):
                return parsed
        return value

    def check_usable(self, name: str) -> None:
        """Reject a variable that is set but cannot be rendered, or is empty where that is ambiguous."""
        self.get(name)

    def check_boolean(self, name: str) -> None:
        """Reject an unrecognized value, which the `bool` filter would treat as false."""
        value = self.get(name)
        if value is UNSET and name in self.values and name in NEVER_EMPTY:
            raise InvalidVariable(f"{name} cannot be omit: use true or false.")
        if value is not UNSET and not is_empty(value) and str(value).lower() not in BOOLEAN_WORDS:
            raise InvalidVariable(f"Invalid {name} {value!r}: use true or false.")

    def _defers_to_signed_spec(self, name: str, value: Any) -> bool:
        """Null assignments beside a signed spec mean the signed ones."""
        if name != "bcd_devices_assignments" or value is not None:
            return False
        specs = map(self.get, ("bcd_devices_signed_spec", "bcd_converge_signed_spec"))
        return bool(next((spec for spec in specs if spec is not UNSET), None))

    def render(self, value: Any) -> Any:
        """Return a value with its templates rendered, or UNSET for `omit`."""
        if HAS_TRUST_TAGS:
            try:
                return self.templar.template(value)
            except AnsibleValueOmittedError:
                return UNSET
        rendered = self.templar.template(value, fail_on_undefined=True)
        omit = self.values["omit"]
        return UNSET if rendered == omit else _to_literals(rendered, omit)


def is_empty(value: Any) -> bool:
    """Return whether a value is null or a blank string."""
    return value is None or (isinstance(value, str) and not value.strip())


def empty_error(name: str, value: Any, expected: str) -> InvalidVariable:
    """Return the error for a variable that is null or a blank string."""
    actual = "null" if value is None else "an empty string"
    return InvalidVariable(f"{name} is {actual}: use {expected}.")


def _to_literals(value: Any, omit: str) -> Any:
    """Decrypt vaulted strings, drop omitted keys and convert dates to text, for ansible-core before 2.19.

    Those versions pass a template's result through its repr, which only Python literals survive.
    """
    if isinstance(value, dict):
        return {key: _to_literals(item, omit) for key, item in value.items() if item != omit}
    if isinstance(value, list):
        return [_to_literals(item, omit) for item in value]
    if isinstance(value, date):
        return value.isoformat()
    return value.data if getattr(value, "__ENCRYPTED__", False) is True else value
