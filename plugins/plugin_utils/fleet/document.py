# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check a FleetConfig's encoding, size, duplicate keys and use of Jinja templates.

The text is checked before Ansible loads it, because loaders silently keep one of two equal keys and expand YAML
aliases without bound.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any

import yaml

from ...module_utils.formats.strict_json import unique_keys
from ...module_utils.limits import MAX_VALUES
from ..templates import is_plain
from .errors import MAX_DEPTH, InputError, InvalidInput, child_path, fold_key
from .policy import FROM, WHEN

MAX_BYTES = 32 * 1024 * 1024
CHARACTERS_PER_VALUE = 100  # a long string counts as several values, since each alias of it is copied
LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # ten times as fast, where PyYAML was built with it
TOO_LARGE = f"The file is larger than {MAX_BYTES >> 20} MiB. Split it into several FleetConfigs."
TOO_MANY = (
    f"The document has more than {MAX_VALUES} values once its aliases (*name) are expanded. "
    "Use fewer aliases, or split it into several FleetConfigs."
)
TOO_DEEP = f"The document is nested deeper than {MAX_DEPTH} levels. Flatten it."

MISPLACED_TEMPLATE = "A template is not allowed here. Only the value of a setting or of a label can be one."
SETTING_DEPTH = 5  # pools, 0, policy, cpu, isolate
OVERRIDE_DEPTH = 7  # pools, 0, hosts, node-1, bcd_converge_overrides, cpu, isolate

Steps = tuple[Any, ...]


@dataclass
class _Collection:
    """A mapping or list that is being read."""

    path: str
    is_mapping: bool
    anchor: str | None
    values_before: int
    height: int = 1
    children: int = 0
    key: str = ""
    key_lines: dict[str, int] = field(default_factory=dict)

    def child_path(self) -> str:
        return child_path(self.path, self.key if self.is_mapping else self.children)


def decode(content: bytes) -> str:
    """Decode UTF-8, with or without a byte order mark, or the UTF-16 that PowerShell writes. Raises InvalidInput."""
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise InvalidInput([InputError("$", f"Line {line} is not valid UTF-8. Save the file as UTF-8.")]) from None


def text_errors(text: str) -> list[InputError]:
    """Return an error for each duplicate key, or a single error at `$` if the text must not be loaded."""
    if _is_json_without_duplicates(text):
        return []
    try:
        # JSON may be indented with tabs, which YAML does not allow.
        return _scan(text.replace("\t", " ") if text.lstrip()[:1] == "{" else text)
    except yaml.YAMLError as error:
        if "nesting depth" in _describe_yaml_error(error):  # libyaml looks ahead, and may reach its own limit first
            return [InputError("$", TOO_DEEP)]
        message = f"The file is not valid JSON or YAML ({_describe_yaml_error(error)}). {_suggest_fix(text, error)}"
        return [InputError("$", message.rstrip())]


def _is_json_without_duplicates(text: str) -> bool:
    """A shortcut: JSON has no aliases, and is read a hundred times as fast as YAML."""
    try:
        json.loads(text, object_pairs_hook=unique_keys)
    except (ValueError, RecursionError):
        return False
    return True


def _describe_yaml_error(error: yaml.YAMLError) -> str:
    mark = getattr(error, "problem_mark", None)
    problem = getattr(error, "problem", None) or getattr(error, "reason", "")
    return f"line {mark.line + 1}, column {mark.column + 1}: {problem}" if mark else str(problem)


def _suggest_fix(text: str, error: yaml.YAMLError) -> str:
    """Name an invisible character in the line of the error or the one before it, if there is one."""
    index = getattr(getattr(error, "problem_mark", None), "line", 0)
    for number, line in list(enumerate(text.split("\n", index + 1), start=1))[max(index - 1, 0) : index + 1]:
        for character, name in (("\t", "tab"), ("\xa0", "no-break space")):
            if character in line:
                return f"Replace the {name} in line {number} with spaces."
    return ""


def _scan(text: str) -> list[InputError]:
    """Read the parser's events one by one, so that a limit ends the work as soon as it is passed."""
    errors: list[InputError] = []
    stack: list[_Collection] = []
    anchors: dict[str | None, tuple[int, int]] = {}  # the number of values and the height of each
    values = 0
    for event in yaml.parse(text, Loader=LOADER):
        if isinstance(event, yaml.DocumentStartEvent) and values:
            line = _line(event)
            return [InputError("$", f"A second YAML document starts at line {line}. Keep one document in a file.")]
        if isinstance(event, yaml.CollectionStartEvent):
            path = stack[-1].child_path() if stack else "$"
            stack.append(_Collection(path, isinstance(event, yaml.MappingStartEvent), event.anchor, values))
            anchors[event.anchor] = (MAX_VALUES, 0)  # an alias inside its own anchor never ends
            size = 1
            height = 0
        elif isinstance(event, yaml.CollectionEndEvent):
            ended = stack.pop()
            size = 0
            height = ended.height
            anchors[ended.anchor] = (values - ended.values_before, height)
        elif isinstance(event, yaml.ScalarEvent):
            size, height = anchors[event.anchor] = (1 + len(event.value) // CHARACTERS_PER_VALUE, 0)
        elif isinstance(event, yaml.AliasEvent):
            size, height = anchors.get(event.anchor, (1, 0))  # the loader reports an unknown alias
        else:
            continue
        values += size
        if values > MAX_VALUES or len(stack) + height > MAX_DEPTH:
            return [InputError("$", TOO_MANY if values > MAX_VALUES else TOO_DEEP)]
        if stack and not isinstance(event, yaml.CollectionStartEvent):
            _add_child(stack[-1], event, height, errors)
    return errors


def _line(event: Any) -> int:
    return int(event.start_mark.line) + 1


def _add_child(parent: _Collection, event: Any, height: int, errors: list[InputError]) -> None:
    if parent.is_mapping and parent.children % 2 == 0 and isinstance(event, yaml.ScalarEvent):
        parent.key = event.value
        line = _line(event)
        if parent.key in parent.key_lines and parent.key != "<<":
            text = f"Duplicate key in lines {parent.key_lines[parent.key]} and {line}. Keep one of them."
            errors.append(InputError(parent.child_path(), text))
        parent.key_lines.setdefault(parent.key, line)
    parent.children += 1
    parent.height = max(parent.height, height + 1)


def with_templates(config: dict[str, Any], errors: list[InputError]) -> list[InputError]:
    """Drop the errors of settings that are not rendered yet, and add one for each misplaced template.

    A template may give the value of a setting or label, which is checked when Ansible renders it for a host. It may
    not stand for a name, a whole unit or a label expression, because those are needed while the inventory is read.
    """
    skipped: set[str] = set()
    misplaced = []
    for steps in _templates(config, ()):
        paths = list(accumulate(steps, child_path, initial="$"))
        depth = _checked_later_from(steps)
        if depth is None:
            misplaced.append(InputError(paths[-1], MISPLACED_TEMPLATE))
        skipped.update(paths[depth or -1 :])
    return [*(error for error in errors if error.path not in skipped), *misplaced]


def _checked_later_from(steps: Steps) -> int | None:
    """Return the depth from which a template's path is checked after rendering; None if it is misplaced."""
    part, name, setting = (*steps[2:SETTING_DEPTH], None, None, None)[:3]
    part = fold_key(part)
    if part == "hosts" and setting is not None:
        return min(len(steps), OVERRIDE_DEPTH)
    if (part, fold_key(name)) == ("policy", "miglayout") or (part == "labels" and name is not None):
        return SETTING_DEPTH - 1
    if part in ("hostconfig", "policy", "overrides") and setting not in (None, WHEN, FROM):
        return SETTING_DEPTH
    return None


def _templates(value: Any, steps: Steps) -> Iterator[Steps]:
    if isinstance(value, (dict, list)):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _templates(item, (*steps, key))
    elif not is_plain(value):
        yield steps
