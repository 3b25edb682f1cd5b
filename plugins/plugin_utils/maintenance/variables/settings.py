# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse the variables that roles/maintenance_settings.py declares."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from ansible.module_utils.parsing.convert_bool import BOOLEANS, boolean

from ....module_utils.errors import Refused
from ....module_utils.formats.duration import parse_seconds
from ....module_utils.formats.gpu_selector import to_selectors
from ....module_utils.nvidia.gpu import Select, parse_selects
from ....module_utils.system.maintenance.patch_watch import MAX_DAYS
from ....module_utils.system.maintenance.state import PATCH, REBOOTING
from ...roles.declarations import parse_losses, parse_names, parse_patterns
from ...roles.maintenance_settings import SETTINGS, Setting
from ...roles.maintenance_settings import Kind as SettingKind
from ...variables import UNSET, InvalidVariable, Variables, empty_error, is_empty
from ..model.budget import parse_limit
from ..model.schedule import parse_moment, parse_period
from ..model.window import parse_windows
from .task_files import task_file_problem

PACKAGE = re.compile(r"[\w*?][\w.+*?-]*", re.ASCII)
REQUEST = re.compile(r"\w[\w.:+-]{0,79}", re.ASCII)
EMPTY: dict[SettingKind, Any] = {
    "names": (),
    "patterns": (),
    "losses": (),
    "tasks": "",
    "request": "",
    "period": "",
    "moment": 0,
    "packages": (),
}


def read_settings(variables: Variables, playbook: str, only: str = "") -> dict[str, Any]:
    """Return the options that are set. Raises InvalidVariable, also for a variable that has no effect now."""
    given = {}
    for setting in SETTINGS:
        if setting.shared_name:
            _read(variables, setting.shared_name, setting.kind)
        if only not in ("", setting.option):
            continue
        for name in reversed(names_in_use(variables, setting, playbook)):
            may_be_empty = playbook in REBOOTING and setting.kind in ("flag", "time", "timeout")
            value = _read(variables, name, setting.kind, may_be_empty=may_be_empty)
            if value is not UNSET:
                given[setting.option] = value
    return given


def read_flag(variables: Variables, name: str) -> bool | None:
    """Return one flag, or None if it is unset or empty. Raises InvalidVariable."""
    value = _read(variables, name, "flag", may_be_empty=True)
    return None if value is UNSET else bool(value)


def names_in_use(variables: Variables, setting: Setting[Any], playbook: str) -> list[str]:
    """Return the setting's variables that are set, the decisive one first. Raises InvalidVariable.

    Where patch shares an option with reboot, its name may be the site's own: empty, or a registered result.
    """
    names = [name for name in setting.names(playbook) if variables.get(name) is not UNSET]
    own = setting.own_name(PATCH)
    if own not in names or setting.names(PATCH) == [own]:
        return names
    value = variables.get(own)
    return names[1:] if is_empty(value) or isinstance(value, Mapping) else names


def _read(variables: Variables, name: str, kind: SettingKind, *, may_be_empty: bool = False) -> Any:
    """Return a parsed variable or UNSET. An empty list or path is a value, so it overrides the shared one."""
    if kind == "flag":
        variables.check_boolean(name)
    value = variables.get(name)
    if value is UNSET or (may_be_empty and is_empty(value)):
        return UNSET
    if kind in EMPTY and is_empty(value):
        return EMPTY[kind]
    try:
        return PARSERS[kind](value, name)
    except ValueError as error:
        raise InvalidVariable(str(error)) from None


def _flag(value: Any, name: str) -> bool:
    if is_empty(value):
        raise empty_error(name, value, "true or false")
    return bool(boolean(value))


def _kubernetes(value: Any, name: str) -> str:
    if value not in ("drain", "cordon", "ignore"):
        raise ValueError(f"Invalid {name} {value}: use drain, cordon or ignore.")
    return str(value)


def _days(value: Any, name: str) -> int:
    text = str(value).strip()
    if not (text.isdecimal() and int(text) <= MAX_DAYS):
        raise ValueError(f"Invalid {name} {value!r}: use a whole number of days up to {MAX_DAYS}, or 0 for no limit.")
    return int(text)


def _limit(value: Any, name: str) -> str:
    parse_limit(value, name)
    return str(value)


def _request(value: Any, name: str) -> str:
    """Parse the name of a request. Taken for a name, "false" would reboot every host."""
    text = str(value)
    if text.lower() in (*BOOLEANS, "none", "null") or not REQUEST.fullmatch(text):
        raise ValueError(f"Invalid {name} {value!r}: use a name without spaces, such as 2026-12, or leave it empty.")
    return text


def _selects(value: Any, name: str) -> tuple[Select, ...]:
    try:
        selects = parse_selects(to_selectors(value), name) if value or value == 0 else ()
    except Refused as error:
        raise ValueError(error.message) from None
    if not selects:
        raise ValueError(f"{name} is empty: name the GPUs, or unset it to reset those whose verdict is reset.")
    return selects


def _canary(value: Any, name: str) -> int | str:
    limit = parse_limit(value, name)
    return f"{limit.number}%" if limit.percent else limit.number


def _task_file(value: Any, name: str) -> str:
    path = Path(str(value)).absolute()
    if not path.is_file():
        raise ValueError(f"Invalid {name} {value!r}: the controller has no file {path}.")
    if problem := task_file_problem(path):
        raise ValueError(f"Invalid {name} {value!r}: {problem}.")
    return str(path)


PARSERS: dict[SettingKind, Callable[[Any, str], Any]] = {
    "flag": _flag,
    "time": parse_seconds,
    "timeout": partial(parse_seconds, lowest=1),
    "days": _days,
    "limit": _limit,
    "canary": _canary,
    "kubernetes": _kubernetes,
    "names": parse_names,
    "patterns": parse_patterns,
    "losses": parse_losses,
    "tasks": _task_file,
    "request": _request,
    "gpus": _selects,
    "window": parse_windows,
    "period": parse_period,
    "moment": parse_moment,
    "packages": partial(parse_names, form=PACKAGE, noun="package names, which may have * and ?"),
}
