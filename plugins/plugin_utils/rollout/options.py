# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and check the rollout playbook's variables for one host."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import yaml
from ansible.module_utils.parsing.convert_bool import boolean

from ...module_utils.formats.duration import parse_seconds
from ..roles.options import ONLY, read_option
from ..roles.signed_spec import read_unverified
from ..roles.units import manages_units, missing_section_error, read_section, units_of_section
from ..roles.variables import UNSET, InvalidVariable, Variables, empty_error, is_empty
from .budget import RebootOptions, parse_limit

PREFIX = "bcd_rollout_"
ROLLBACK_SPEC = f"{PREFIX}rollback_signed_spec"
KUBERNETES = ("drain", "cordon", "ignore")
FLAGS = ("dry_run", "rollback", "retry", "remove_units", "slurm", "verify_gpus", "ignore_processes")
REBOOT_FLAGS = ("again", "without_driver")  # shared with the reboot playbook
TIMEOUTS = ("drain_timeout", "slurm_timeout", "ready_timeout")
TASK_FILES = ("drain_tasks", "verify_tasks", "resume_tasks")


class Options(NamedTuple):
    """The bcd_rollout_* variables, and what the host's section means for them.

    `units` are the names in the section, `only` those to apply, or None for all including removals. `spec` and
    `rollback_spec` are the unverified contents of signed specs, or None without one.
    """

    max_unavailable: str = "1"
    canary: int | str = 1  # a string is a percentage
    dry_run: bool = False
    rollback: bool = False
    retry: bool = False
    remove_units: bool = False
    kubernetes: str = "drain"
    slurm: bool = True
    verify_gpus: bool = True
    ignore_processes: bool = False
    drain_timeout: int = 300
    slurm_timeout: int = 3600
    ready_timeout: int = 300
    drain_tasks: str = ""
    verify_tasks: str = ""
    resume_tasks: str = ""
    again: bool = False
    without_driver: bool = False
    has_section: bool = True
    units: tuple[str, ...] = ()
    only: list[str] | None = None
    spec: dict[str, Any] | None = None
    rollback_spec: dict[str, Any] | None = None

    def for_reboot(self) -> RebootOptions:
        """Return the options by which a host's availability is judged."""
        return RebootOptions(
            again=self.again or self.retry,
            cordon=self.kubernetes != "ignore",
            max_unavailable=parse_limit(self.max_unavailable, f"{PREFIX}max_unavailable"),
            without_driver=self.without_driver,
            slurm=self.slurm,
        )


def read_options(variables: Variables, with_section: bool) -> Options:
    """Return the host's options. Raises InvalidVariable."""
    given: dict[str, Any] = {
        **{name: _flag(variables, PREFIX + name) for name in FLAGS},
        **{name: _flag(variables, f"bcd_reboot_{name}") for name in REBOOT_FLAGS},
        **{name: _parsed(variables, PREFIX + name, parse_seconds) for name in TIMEOUTS},
        "canary": _parsed(variables, f"{PREFIX}canary", _canary),
        **{name: _task_file(variables, PREFIX + name) for name in TASK_FILES},
        **{name: variables.get(PREFIX + name) for name in ("max_unavailable", "kubernetes")},
        **(_section(variables) if with_section else {}),
    }
    _parsed(variables, "bcd_reboot_timeout", partial(parse_seconds, lowest=1))
    options = Options(**{name: value for name, value in given.items() if value is not UNSET})
    if options.kubernetes not in KUBERNETES:
        raise InvalidVariable(f"Invalid {PREFIX}kubernetes {options.kubernetes!r}: use drain, cordon or ignore.")
    try:
        options.for_reboot()
    except ValueError as error:
        raise InvalidVariable(str(error)) from None
    only = options.only
    if not options.remove_units:
        only = [unit for unit in options.units if only is None or unit in only]
    return options._replace(only=only, max_unavailable=str(options.max_unavailable))


def _section(variables: Variables) -> dict[str, Any]:
    section = read_section(variables)
    if not section:
        raise missing_section_error(variables)
    specs = {"spec": section.get("signed_spec"), "rollback_spec": variables.get(ROLLBACK_SPEC)}
    return {
        "has_section": manages_units(section),
        "units": tuple(units_of_section(section)),
        "only": read_option(variables, ONLY),
        **{name: read_unverified(spec) for name, spec in specs.items() if spec is not UNSET and spec is not None},
    }


def _flag(variables: Variables, name: str) -> Any:
    variables.check_boolean(name)
    value = variables.get(name)
    if is_empty(value):
        raise empty_error(name, value, "true or false")
    return value if value is UNSET else boolean(value)


def _parsed(variables: Variables, name: str, parse: Callable[[Any, str], Any]) -> Any:
    value = variables.get(name)
    try:
        return value if value is UNSET else parse(value, name)
    except ValueError as error:
        raise InvalidVariable(str(error)) from None


def _canary(value: Any, name: str) -> int | str:
    limit = parse_limit(value, name)
    return f"{limit.number}%" if limit.percent else limit.number


def _task_file(variables: Variables, name: str) -> Any:
    value = variables.get(name)
    if value is UNSET or is_empty(value):
        return UNSET
    path = Path(str(value)).absolute()
    if not path.is_file():
        raise InvalidVariable(f"Invalid {name} {value!r}: the controller has no file {path}.")
    if problem := _task_file_problem(path):
        raise InvalidVariable(f"Invalid {name} {value!r}: {problem}.")
    return str(path)


def _task_file_problem(path: Path) -> str:
    """Return why Ansible could not include the file, which would end the run with hosts drained, or ""."""
    try:
        content = path.read_bytes()
        tasks = None if content.startswith(b"$ANSIBLE_VAULT") else yaml.compose(content, yaml.SafeLoader)
    except OSError as error:
        return f"cannot read {path}: {error.strerror}"
    except yaml.YAMLError as error:  # its text quotes the file, which may hold secrets
        mark = getattr(error, "problem_mark", None)
        return "the file is not valid YAML" + (f" (line {mark.line + 1})" if mark else "")
    if tasks is None or tasks.tag.endswith(":null"):
        return ""
    is_list = isinstance(tasks, yaml.SequenceNode) and all(isinstance(task, yaml.MappingNode) for task in tasks.value)
    if not is_list or any(key.value == "hosts" for task in tasks.value for key, _value in task.value):
        return "the file must be a list of tasks, without a play around them"
    return ""
