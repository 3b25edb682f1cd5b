# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state directory, and `StateFile`, which declares a file in it: one JSON object with the version of its schema."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ..errors import NewerState, StepFailed
from ..installation import STATE_DIRECTORY
from ..limits import limit_error, parse_int
from .step import Step, write

if TYPE_CHECKING:
    from .host import Host

T = TypeVar("T")
Fields = dict[str, Any]  # the JSON object of a state file

STATE = STATE_DIRECTORY
VERSION = 1
VISIBLE_NAMES = r"(?s)[^.].*"  # an unfinished write leaves a hidden file
JOIN_RECORD = f"{STATE}/join-record.json"  # the node's identity, signed by its control plane
JOIN_TOKEN = f"{STATE}/k8s/bootstrap-token"  # mode 0600; for a pass whose caller cannot supply the token
AGENT = f"{STATE}/agent.json"  # the result of the agent's last run
IMAGE_MARKER = "/run/bcd-hostconfig/image"  # a virtual machine is being prepared as an image in this boot
UNVERIFIED_RECORD = f"{STATE}/unverified.json"
PATCH_WATCH = f"{STATE}/patch-watch.json"
ROLLOUT_PLAN = f"{STATE}/rollout-plan.json"  # the changes that a rollout intends to make
# The health check's findings, its cordon, and the marker that it keeps work off the host
HEALTH_RECORD = f"{STATE}/health.json"
HEALTH_CORDON = f"{STATE}/kube-node-health.json"
QUARANTINE = f"{STATE}/quarantine.json"


class StateFile(Generic[T]):
    """A kind of state file, whose content is a `T`.

    * `shape` (see `has_shape`) and then `is_valid` decide whether the JSON object is intact.
    * `decode` turns an intact object into the content, and `encode` does the reverse. `dict` keeps the object.
    * `if_lost` describes the cost of moving a damaged file away, for the error message.
    * A `disposable` file reads as missing if it is damaged or from a newer release.
      List any other in `Unit.state_files` or in operations/diagnostics/doctor/state_files.py, for the doctor.
    * With `names`, a regular expression, `path` is a directory of such files, and `at` selects one.
    * `version` is the format that is written. `decode` also gets the earlier ones, which must fit the same shape.
    """

    def __init__(
        self,
        path: str,
        *,
        shape: Any = dict,
        is_valid: Callable[[Fields], bool] = lambda _fields: True,
        decode: Callable[[Fields], T],
        encode: Callable[[T], Mapping[str, Any]],
        mode: int = 0o600,
        if_lost: str = "",
        disposable: bool = False,
        names: str = "",
        version: int = VERSION,
    ) -> None:
        self.path = path
        self.shape = shape
        self.is_valid = is_valid
        self.decode = decode
        self.encode = encode
        self.mode = mode
        self.if_lost = if_lost
        self.disposable = disposable
        self.names = names
        self.version = version

    def at(self, path: str) -> StateFile[T]:
        """Return the file of this kind at another path."""
        return StateFile(**{**vars(self), "path": path, "names": ""})

    def files(self, host: Host) -> list[StateFile[T]]:
        """Return the files in the directory, or else this one file."""
        if not self.names:
            return [self]
        return [self.at(f"{self.path}/{name}") for name in host.names(self.path) if re.fullmatch(self.names, name)]

    def read(self, host: Host) -> T | None:
        """Return the content, or None if there is no file. Raises Unreadable, and the errors of `parse`."""
        text = host.read(self.path)
        if text is None:
            return None
        try:
            return self.parse(text)
        except StepFailed:
            if self.disposable:
                return None
            raise

    def parse(self, text: str) -> T:
        """Return the content of a text.

        Raises StepFailed, not retryable, if it is damaged, and the subclass NewerState if a newer release wrote it.
        """
        return self.decode(self._checked_fields(text))

    def require_valid(self, text: str) -> None:
        """Raise the errors of `parse`."""
        self.parse(text)

    def _checked_fields(self, text: str) -> Fields:
        fields = _load(text)
        version = fields["version"] if has_shape(fields.get("version"), int) else 0
        if VERSION <= version <= self.version and has_shape(fields, self.shape) and self.is_valid(fields):
            return fields
        cost = f" ({self.if_lost})" if self.if_lost else ""
        if version > self.version:
            raise NewerState(
                f"{self.path} was written by a newer release: it has format version {version}, and this release reads "
                f"version {self.version}. Upgrade the collection and the bcd program, or move the file away{cost}.",
                retryable=False,
            )
        raise StepFailed(
            f"{self.path} is not a valid state file of version {self.version}. Inspect it, then move it away{cost}.",
            retryable=False,
        )

    def render(self, content: T) -> str:
        """Return the text of the file."""
        return render({"version": self.version, **self.encode(content)})

    def write_step(self, content: T, action: str = "", schedules: tuple[str, ...] = ()) -> Step:
        """Return the step that writes the file, for a plan or for `Host.apply`."""
        text = self.render(content)
        return write(self.path, text, action or f"Write {self.path}", mode=self.mode, schedules=schedules)

    def update(self, host: Host, content: T) -> None:
        """Write the file if it differs, as a step, which check mode predicts. Raises StepFailed."""
        step = self.write_step(content)
        if host.read(self.path) != step.text:
            host.apply(step)

    def save(self, host: Host, content: T | None) -> None:
        """Write the file outside a plan, or remove it if the content is None. Raises StepFailed."""
        try:
            if content is None:
                host.remove(self.path)
            else:
                host.write(self.path, self.render(content), self.mode)
        except OSError as error:
            from .host import fix_hint  # the controller needs only this module's paths

            raise StepFailed(f"Cannot write {self.path}: {error.strerror or error}{fix_hint(error)}.") from None


def has_shape(value: Any, shape: Any) -> bool:
    """Return whether a JSON value matches a shape, at every depth.

    A shape is a type, None, a tuple of alternatives, `[shape]` for a list, `{str: shape}` for a mapping with any keys,
    or `{"key": shape, ...}` for a mapping with those keys. A missing key counts as None, and other keys are ignored.
    """
    if isinstance(shape, tuple):
        return any(has_shape(value, alternative) for alternative in shape)
    if isinstance(shape, list):
        return isinstance(value, list) and all(has_shape(item, shape[0]) for item in value)
    if isinstance(shape, dict):
        if not isinstance(value, dict):
            return False
        fields = dict.fromkeys(value, shape[str]) if str in shape else shape
        return all(has_shape(value.get(key), inner) for key, inner in fields.items())
    return value is None if shape is None else isinstance(value, shape) and isinstance(value, bool) == (shape is bool)


def is_unix_time(seconds: int) -> bool:
    """Return whether a number can be printed as a date."""
    return 0 <= seconds < 2**33


def _load(text: str) -> dict[str, Any]:
    """Return the JSON object in the text, or {} unless it is one that bcd could have written."""
    try:
        text.encode("utf-8")  # rejects binary data
        record = json.loads(text, parse_int=parse_int, parse_constant=parse_int)  # rejects NaN and Infinity
        if "\\u" in text:
            json.dumps(record, ensure_ascii=False).encode("utf-8", "surrogateescape")  # rejects a lone surrogate
    except (ValueError, RecursionError):
        return {}
    return record if isinstance(record, dict) and not limit_error(record) else {}


def render(record: Mapping[str, Any]) -> str:
    """Return the text of a state file."""
    return json.dumps({"version": VERSION, **record}, indent=1) + "\n"
