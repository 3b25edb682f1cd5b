# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The host of check mode: it reads the real machine and overlays the results of the steps applied so far.

Write, remove and set steps predict themselves. All other results come from the effects that a step declares (see
`step.Effect`). The reconcile loop then probes and plans again as usual, so planners need no code for check mode, and
each unit sees the predicted changes of the units before it.

Some results cannot be predicted, such as the parameters of a module that is not loaded yet. A query for one raises
NotKnownYet, which ends the step group with a line such as "known after the module tun is loaded". A probe wraps such
queries in `deferred`, so that only the groups that use the value end and not the whole unit.

Effects match commands by their text. A probe and the step that changes its output must therefore share one constant
for the command line, and a unit should not use the same command line as another unit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NoReturn, TypeVar, cast

from ..errors import SEEN_AS_ROOT, NotKnownYet, NotReady, StepFailed, Unreadable
from ..formats.text import join_words
from .host import QUERY_TIMEOUT, Host
from .observations import Answer, Ask, File
from .step import Effect, Step, command_line, strip_env

T = TypeVar("T")


class PredictedHost(Host):
    """A `Host` whose queries reflect the steps applied so far, and which never changes the machine."""

    predicted = True

    def __init__(self, real: Host) -> None:
        self._real = real
        self.is_image = real.is_image
        self._overlay: dict[str, File | None] = {}  # by path; None marks a removed path
        self._parents: set[str] = set()  # the parent directories of every path in the overlay
        self._unknown: dict[str, str] = {}  # by path: the "known after" clause
        self._appears: dict[str, list[str]] = {}  # by directory: the "known after" clauses
        # By command line. Each entry has the sequence number of its effect, because a later effect overrides it.
        self._programs: dict[str, tuple[int, str]] = {}
        self._answers: dict[str, tuple[int, Answer]] = {}
        self._effect_count = 0
        self.clauses: set[str] = set()  # every "known after" clause declared so far

    def without_steps(self) -> PredictedHost:
        """Return the host as it is before any predicted step."""
        return PredictedHost(self._real)

    # Queries

    def file(self, path: str) -> File | None:
        is_overlaid, predicted = self._lookup(path)
        if is_overlaid:
            return predicted
        with self._denied_is_unknown():
            file = self._real.file(path)
        if file is None:
            self._raise_if_may_appear(path)
        return file

    def read(self, path: str) -> str | None:
        is_overlaid, predicted = self._lookup(path)
        if is_overlaid:
            return None if predicted is None else predicted.text
        with self._denied_is_unknown():
            text = self._real.read(path)
        if text is None:
            self._raise_if_may_appear(path)
        return text

    def names(self, path: str) -> tuple[str, ...]:
        prefix = path.rstrip("/") + "/"
        with self._denied_is_unknown():
            real = self._real.names(path)
        names = {name for name in real if not self._is_removed(prefix + name)}
        for overlaid, file in self._overlay.items():
            if overlaid.startswith(prefix) and file is not None:
                names.add(overlaid[len(prefix) :].split("/", 1)[0])
        if not names and not self.exists(path):
            return ()
        return tuple(sorted(names))

    def exists(self, path: str) -> bool:
        is_overlaid, predicted = self._lookup(path)
        if is_overlaid:
            return predicted is not None
        if any(self._overlay[name] is not None for name in self._paths_below(path.rstrip("/"))):
            return True
        with self._denied_is_unknown():
            exists = self._real.exists(path)
        if not exists:
            self._raise_if_may_appear(path)
        return exists

    def link(self, path: str) -> str | None:
        """Steps never create symbolic links, so a path in the overlay is not one."""
        if self._lookup(path)[0]:
            return None
        return self._real.link(path)

    def links_in(self, path: str) -> frozenset[str]:
        """Return the real links. No step's effects cover a directory of links."""
        with self._denied_is_unknown():
            return self._real.links_in(path)

    def read_at(self, path: str, offset: int, size: int) -> bytes:
        """Return the real bytes. No step writes a binary file."""
        with self._denied_is_unknown():
            return self._real.read_at(path, offset, size)

    def size(self, path: str) -> int | None:
        """Return None for a path in the overlay."""
        return None if self._lookup(path)[0] else self._real.size(path)

    def modified(self, path: str) -> int | None:
        """Return the present time for a path in the overlay."""
        return self._real.time() if self._lookup(path)[0] else self._real.modified(path)

    def which(self, program: str) -> str | None:
        """Raise NotKnownYet for a missing program that a step may install."""
        path = self._real.which(program)
        if path is None:
            self._raise_if_unknown((program,), "")
        return path

    def predicts_output(self, argv: tuple[str, ...]) -> bool:
        """Return whether an effect declares the command's output, or declares it unknown."""
        line = command_line(argv)
        return line in self._answers or any(_command_starts_with(line, declared) for declared in self._programs)

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        """Return the declared output. Run the command only if no effect covers it."""
        declared = self._declared_answer(command_line(argv, stdin))
        if declared is not None:
            return declared
        self._raise_if_unknown(argv, stdin)
        return self._real.ask(argv, timeout, stdin)

    def ask_privately(self, argv: tuple[str, ...], variables: Mapping[str, str], timeout: float) -> Answer:
        return self._real.ask_privately(argv, variables, timeout)

    def answer(self, question: Ask) -> Answer:
        """Like `ask`. A declared output applies only to a query without input files."""
        declared = None if question.files else self._declared_answer(command_line(question.argv))
        if declared is not None:
            return declared
        self._raise_if_unknown(question.argv, "")
        return self._real.answer(question)

    def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
        """Effects name this call as the command `CALL <path> <method>`."""
        declared = self._declared_answer(f"CALL {path} {method}")
        if declared is not None and declared.rc == 0:
            return declared.out.encode("utf-8", "surrogateescape")
        self._raise_if_unknown(("CALL", path, method), "")
        with self._denied_is_unknown():
            return self._real.unary(path, method, message, timeout)

    def get(self, url: str, timeout: float = 30.0, ca: str = "", certificate: str = "", **options: str) -> Answer:
        """Effects name this request as the command `GET <url>`. `answers` means 200 and `fails` means 404."""
        declared = self._declared_answer(f"GET {url}")
        if declared is not None:
            return declared._replace(rc=404 if declared.rc else 200)
        self._raise_if_unknown(("GET", url), "")
        with self._denied_is_unknown():
            return self._real.get(url, timeout, ca, certificate, **options)

    def uid(self) -> int:
        return self._real.uid()

    def boot_id(self) -> str:
        return self._real.boot_id()

    def time(self) -> int:
        return self._real.time()

    def live(self) -> Host:
        return self._real.live()

    def sleep(self, seconds: float) -> None:
        """Return at once: waiting cannot change a prediction."""

    # Changes

    def apply(self, step: Step) -> None:
        """Add the step's result and its declared effects to the overlay."""
        if step.kind == "write":
            self._put(step.path, File(step.text, step.mode))
        elif step.kind == "remove":
            self._put(step.path, None)
        elif step.kind == "set":
            self._put(step.path, File(step.text + "\n", 0o644))
        for effect in step.effects:
            self._declare(effect)

    def _declare(self, effect: Effect) -> None:
        kind, path, value = effect
        self._effect_count += 1
        if kind in ("unknown", "appears", "program"):
            self.clauses.add(value)
        if kind == "file":
            self._put(path, File(value))
        elif kind == "gone":
            self._put(path, None)
        elif kind == "unknown":
            self._unknown[path] = value
        elif kind == "appears":
            clauses = self._appears.setdefault(path.rstrip("/"), [])
            if value not in clauses:
                clauses.append(value)
        elif kind == "program":
            self._programs[path] = (self._effect_count, value)
        elif kind in ("answers", "fails"):
            self._answers[path] = (self._effect_count, Answer(0 if kind == "answers" else 1, value))
        else:
            raise ValueError(f"Unknown effect kind {kind!r}.")

    # The overlay

    def _put(self, path: str, file: File | None) -> None:
        if file is None:
            for below in self._paths_below(path):
                del self._overlay[below]
        self._unknown.pop(path, None)
        self._overlay[path] = file
        parent = path.rpartition("/")[0]
        while parent not in self._parents:
            self._parents.add(parent)
            parent = parent.rpartition("/")[0]

    def _paths_below(self, path: str) -> list[str]:
        """Return the overlay's paths below a directory. The index of parents usually avoids the scan."""
        return [name for name in self._overlay if name.startswith(path + "/")] if path in self._parents else []

    def _lookup(self, path: str) -> tuple[bool, File | None]:
        """Return whether the overlay decides this path, and the file if there is one. Raises NotKnownYet."""
        if path in self._unknown:
            raise NotKnownYet(self._unknown[path])
        if path in self._overlay:
            return True, self._overlay[path]
        return self._is_removed(path), None

    def _declared_answer(self, line: str) -> Answer | None:
        """Return the command's declared output, unless a later effect has made it unknown."""
        number, answer = self._answers.get(line, (0, None))
        overrides = (
            effect_number
            for declared, (effect_number, _after) in self._programs.items()
            if effect_number > number and _command_starts_with(line, declared)
        )
        return None if answer is None or any(overrides) else answer

    def _raise_if_unknown(self, argv: tuple[str, ...], stdin: str) -> None:
        """Raise NotKnownYet if a `program` effect covers the command."""
        for declared, (_number, after) in self._programs.items():
            if _command_starts_with(command_line(argv, stdin), declared):
                raise NotKnownYet(after)

    @contextmanager
    def _denied_is_unknown(self) -> Iterator[None]:
        """Turn a permission error into NotKnownYet for an unprivileged account. For root, it remains an error."""
        try:
            yield
        except Unreadable as error:
            if error.denied and self._real.uid() != 0:
                raise NotKnownYet(SEEN_AS_ROOT) from None
            raise

    def _is_removed(self, path: str) -> bool:
        """Return whether the path or one of its parents was removed and not created again."""
        while path:
            if path in self._overlay:
                return self._overlay[path] is None
            path = path.rpartition("/")[0]
        return False

    def _raise_if_may_appear(self, path: str) -> None:
        clauses = [
            clause
            for prefix, prefix_clauses in self._appears.items()
            if path == prefix or path.startswith(prefix + "/")
            for clause in prefix_clauses
        ]
        if clauses:
            raise NotKnownYet(join_words(dict.fromkeys(clauses)))


class Unknown:
    """A placeholder that raises its error on any use, such as comparing, iterating or printing it."""

    def __init__(self, why: Exception) -> None:
        self.why = why

    def _raise(self, *_args: object, **_kwargs: object) -> NoReturn:
        raise self.why

    __eq__ = __ne__ = __lt__ = __le__ = __gt__ = __ge__ = _raise
    __bool__ = __len__ = __iter__ = __getitem__ = __contains__ = __getattr__ = _raise
    __str__ = __repr__ = __format__ = __add__ = __radd__ = _raise
    __hash__ = _raise


def deferred(query: Callable[..., T], *args: Any) -> T:
    """Return `query(*args)`. If that fails, return a placeholder that raises the error when a planner uses it.

    The error then ends only the step group that needs the value (see `PlanBuilder.group`).
    """
    try:
        return query(*args)
    except (NotKnownYet, NotReady, StepFailed) as error:
        return cast(T, Unknown(error))


def is_known(value: object) -> bool:
    """Return whether a `deferred` value can be used without raising."""
    return not isinstance(value, Unknown)


def require_known(value: object) -> None:
    """Raise the error of a `deferred` value whose query has failed."""
    if isinstance(value, Unknown):
        raise value.why


def _command_starts_with(line: str, declared: str) -> bool:
    """Return whether a command line, ignoring an `env` prefix, begins with the declared words."""
    plain = " ".join(strip_env(tuple(line.split()))) if line.startswith("env ") else line
    return plain == declared or plain.startswith(declared + " ")
