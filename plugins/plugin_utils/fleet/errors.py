# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Collect the errors of a user's document, each with its path, so that all are reported at once.

Paths are JSONPath: ``$.pools[0].policy.cpu.isolate``. A key that is not an identifier is quoted:
``$.profiles[0].hostConfig['mig-layout'].from``.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ...module_utils.engine.settings import WORDS
from ...module_utils.errors import Refused
from ...module_utils.formats.coercion import normalize_keys
from ...module_utils.formats.redaction import redact
from ...module_utils.formats.text import join_first, shorten

WORD = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
CODE = "INVALID_INPUT"
MAX_DEPTH = 64  # levels of nesting
MAX_VALUE_LENGTH = 80  # characters of a value in a message
MAX_NUMBER = 10**30  # exceeds every setting; Python refuses to print numbers with thousands of digits
MAX_NAMES = 12  # in a message
STEP = re.compile(r"\.(\w+)|\['((?:[^'\\]|\\.)*)'\]|\[([0-9]+)\]")  # of a path: a word, a quoted key or an index
VAULT_TYPES = ("AnsibleVaultEncryptedUnicode", "EncryptedString")  # before and since ansible-core 2.19
NO_VAULT = (
    "A !vault value is not allowed here: settings and labels appear in plans, reports and error messages, so it would "
    "not stay secret. Write the plain value, or encrypt the whole file with ansible-vault."
)
NON_JSON_MODULES = ("builtins", "datetime")  # modules of types that YAML has and JSON does not


class InputError(NamedTuple):
    """One error: its path, and a message with the problem and the fix."""

    path: str
    text: str


class InvalidInput(ValueError):
    """An invalid document. The message has one line for each error."""

    def __init__(self, errors: Iterable[InputError]) -> None:
        self.errors = tuple(errors)
        super().__init__("\n".join(map(format_error, self.errors)))


def format_error(error: InputError) -> str:
    """Format an error as one line, with secrets redacted."""
    return f"{CODE}: {error.path}: {' '.join(redact(error.text).split())}"


def child_path(path: str, key: Any) -> str:
    """Return the path of a mapping's key or a list's index."""
    if isinstance(key, int):
        return f"{path}[{key}]"
    name = str(key)
    if WORD.fullmatch(name):
        return f"{path}.{name}"
    quoted = "".join(_escaped(letter) for letter in name)
    return f"{path}['{quoted}']"


def fold_key(key: Any) -> Any:
    """Return the form that all spellings of a key share."""
    return re.sub(r"[-_\s]", "", key).lower() if isinstance(key, str) else key


def as_written(errors: Iterable[InputError], written: Any, path: str) -> list[InputError]:
    """Move errors of a normalized value to the keys that the user wrote. `written` is the original value at `path`."""
    return [error._replace(path=_written_path(error.path[len(path) :], written, path)) for error in errors]


def _written_path(rest: str, written: Any, path: str) -> str:
    for step in STEP.finditer(rest):
        if step[3] and isinstance(written, dict):
            continue  # one mapping stands for a list
        if step[3] and isinstance(written, list) and int(step[3]) < len(written):
            key: Any = int(step[3])
        elif isinstance(written, dict):
            key = step[1] or step[2]
            if key not in written:
                key = next((each for each in written if fold_key(each) == fold_key(key)), None)
            if key is None:
                return path + rest[step.start() :]
        else:
            break  # a string stands for a list or mapping
        path = child_path(path, key)
        written = written[key]
    return path


def _escaped(letter: str) -> str:
    if letter in "\\'":
        return "\\" + letter
    return letter if letter.isprintable() else f"\\u{ord(letter):04x}"


def describe_value(value: Any) -> str:
    """Describe a value for a message: scalars by their shortened text, and collections by their type."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if _is_too_large(value):
        return f"a number of more than {len(str(MAX_NUMBER)) - 1} digits"
    if isinstance(value, (str, int, float)):
        text = repr(value) if isinstance(value, str) else str(value)
        return shorten(text, MAX_VALUE_LENGTH)
    if isinstance(value, Mapping):
        return WORDS[dict]
    if isinstance(value, list):
        return WORDS[list]
    return _describe_non_json(value)


def value_error(path: str, expected: str, value: Any) -> InputError:
    """Return the error for a value that is not the `expected` kind."""
    return InputError(path, f"Expected {expected}, got {describe_value(value)}.")


def _describe_non_json(value: Any) -> str:
    """Describe a value that JSON cannot represent. Raises for an undefined variable."""
    if type(value).__name__ in VAULT_TYPES:
        return "a !vault value"
    _require_defined(value)
    # Name the standard base type, because Ansible subclasses it to record a value's origin.
    known = [
        kind.__name__ for kind in type(value).__mro__ if kind.__module__ in NON_JSON_MODULES and kind is not object
    ]
    return f"a value of type {(known or [type(value).__name__])[0]}"


def _require_defined(value: Any) -> None:
    """Older Ansible passes in undefined variables, which raise their error when they become text."""
    str(value)


def join_names(names: Iterable[str]) -> str:
    """Join names for a message, shortening a long list."""
    return join_first(names, MAX_NAMES) or "none"


def _is_too_large(value: Any) -> bool:
    return isinstance(value, int) and abs(value) >= MAX_NUMBER


def to_builtin(value: Any, path: str, errors: list[InputError], levels: int = MAX_DEPTH) -> Any:
    """Convert a value to Python's built-in types, from the subclasses with which Ansible records origins.

    Anything that JSON cannot represent (a non-string key, a date, NaN, a huge number) is dropped or becomes None,
    and is appended to `errors`.
    """
    if levels < 1:
        errors.append(InputError(path, f"The value is nested deeper than {MAX_DEPTH} levels. Flatten it."))
        return None
    if isinstance(value, Mapping):
        return _mapping_to_builtin(value, path, errors, levels)
    if isinstance(value, (list, tuple)):
        return [to_builtin(item, child_path(path, index), errors, levels - 1) for index, item in enumerate(value)]
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, int) and not _is_too_large(value):
        return int.__int__(value)
    if isinstance(value, float) and math.isfinite(value):
        return float.__float__(value)
    if isinstance(value, (int, float)):
        errors.append(value_error(path, "a finite number within a setting's range", value))
    elif type(value).__name__ in VAULT_TYPES:
        errors.append(InputError(path, NO_VAULT))
    else:
        errors.append(InputError(path, f"JSON cannot represent {_describe_non_json(value)}. Put it in quotes."))
    return None


def _mapping_to_builtin(value: Mapping[Any, Any], path: str, errors: list[InputError], levels: int) -> dict[str, Any]:
    converted: dict[str, Any] = {}
    for key, item in value.items():
        if isinstance(key, str):
            name = str.__str__(key)
            converted[name] = to_builtin(item, child_path(path, name), errors, levels - 1)
        else:
            errors.append(InputError(path, f"A key is not a string: {describe_value(key)}. Put it in quotes."))
    return converted


def respell_keys(given: Mapping[str, Any], known: Iterable[str], path: str, errors: list[InputError]) -> dict[str, Any]:
    """Return a mapping with its keys spelled as in `known`. Two spellings of one key are an error."""
    try:
        return normalize_keys(given, known)
    except Refused as error:
        errors.append(InputError(path, error.message))
        return dict(given)


def unknown_key_errors(given: Mapping[str, Any], known: Iterable[str], path: str) -> list[InputError]:
    """Return an error for each key that is not in `known`."""
    text = f"Unknown key. Valid keys: {', '.join(known)}."
    return [InputError(child_path(path, key), text) for key in given if key not in known]
