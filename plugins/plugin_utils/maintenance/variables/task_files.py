# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the site's task files before any host is drained."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import yaml

# Ansible's strategies that let hosts run ahead of each other refuse the first two, and ignore the third. Whatever a
# role holds is not known here.
FOR_ALL_HOSTS = ("pause", "add_host", "run_once", "include_role", "import_role", "action", "local_action")
INCLUDES = ("include_tasks", "import_tasks")
MAX_DEPTH = 10


def needs_lockstep(path: Path, depth: int = 0) -> bool:
    """Return whether the file may have a task that works only under the linear strategy."""
    try:
        content = path.read_bytes()
        if depth > MAX_DEPTH or content.startswith(b"$ANSIBLE_VAULT"):
            return True
        tasks = yaml.compose(content, yaml.SafeLoader)
    except (OSError, yaml.YAMLError):  # as for a name that is a template
        return True
    return any(
        name in FOR_ALL_HOSTS or (name in INCLUDES and needs_lockstep(path.parent / _file_of(value), depth + 1))
        for name, value in _keywords(tasks)
    )


def _keywords(tasks: yaml.Node | None) -> Iterator[tuple[str, yaml.Node]]:
    for task in tasks.value if isinstance(tasks, yaml.SequenceNode) else ():
        for key, value in task.value if isinstance(task, yaml.MappingNode) else ():
            yield str(key.value).rpartition(".")[2], value
            if key.value in ("block", "rescue", "always"):
                yield from _keywords(value)


def _file_of(arguments: yaml.Node) -> str:
    if isinstance(arguments, yaml.MappingNode):
        return next((str(value.value) for key, value in arguments.value if key.value == "file"), "")
    return str(arguments.value)


def has_no_tasks(path: Path) -> bool:
    """Return whether the file has no task."""
    try:
        return not yaml.safe_load(path.read_bytes())
    except (OSError, yaml.YAMLError):  # as for Ansible's own tags
        return False


def task_file_problem(path: Path) -> str:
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
