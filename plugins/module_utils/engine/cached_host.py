# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host that answers each query once per pass, until a step, a write or a wait may have changed the answer."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, TypeVar

from ..errors import BcdError, Hung, Skipped
from .host import QUERY_TIMEOUT, Host
from .observations import Answer, Ask, File
from .step import Step

T = TypeVar("T")

# These hang because the driver or PID 1 does, so the next call would hang too, with the host's lock held. After one
# time-out they are not run again in the pass. Steps of systemctl are exempt: they wait for one service, not for PID 1.
QUERIES_HANG_TOGETHER = frozenset(("nvidia-smi", "systemctl"))
STEPS_HANG_TOGETHER = frozenset(("nvidia-smi",))


class CachedHost(Host):
    """Wraps another host and caches its answers, errors included. The methods are those of `Host`."""

    def __init__(self, real: Host) -> None:
        self._real = real
        self._answers: dict[tuple[Any, ...], Any] = {}
        self._hung: dict[str, str] = {}  # by program: the message of its time-out

    def clear(self) -> None:
        """Forget everything, because another process may have changed the machine."""
        self._answers.clear()
        self._hung.clear()

    def forget(self, path: str) -> None:
        """Forget one file and the directories above it."""
        self._answers = {
            key: answer
            for key, answer in self._answers.items()
            if not f"{path}/".startswith(f"{str(key[1]).rstrip('/')}/")
        }

    def _cached(self, key: tuple[Any, ...], query: Callable[[], T]) -> T:
        """`key` is the method's name followed by its arguments."""
        if key not in self._answers:
            try:
                self._answers[key] = query()
            except BcdError as error:
                self._answers[key] = error
        answer: T = self._answers[key]
        if isinstance(answer, BcdError):
            raise answer
        return answer

    @contextmanager
    def _remember_hang(self, program: str, hang_together: frozenset[str]) -> Iterator[None]:
        try:
            yield
        except Hung as error:
            if program in hang_together:
                self._hung[program] = error.message
            raise

    @contextmanager
    def _invalidating(self) -> Iterator[None]:
        try:
            yield
        finally:
            self._answers.clear()

    def _run_step(self, step: Step, apply: Callable[[Step], T]) -> T:
        program = step.argv[0] if step.argv else ""
        if program in STEPS_HANG_TOGETHER and program in self._hung:
            raise Skipped(f"Did not {step.phrase}: {self._hung[program]}")
        with self._invalidating(), self._remember_hang(program, STEPS_HANG_TOGETHER):
            return apply(step)

    # Queries

    def read(self, path: str) -> str | None:
        return self._cached(("read", path), lambda: self._real.read(path))

    def file(self, path: str) -> File | None:
        return self._cached(("file", path), lambda: self._real.file(path))

    def names(self, path: str) -> tuple[str, ...]:
        return self._cached(("names", path), lambda: self._real.names(path))

    def exists(self, path: str) -> bool:
        return self._cached(("exists", path), lambda: self._real.exists(path))

    def link(self, path: str) -> str | None:
        return self._cached(("link", path), lambda: self._real.link(path))

    def links_in(self, path: str) -> frozenset[str]:
        return self._cached(("links_in", path), lambda: self._real.links_in(path))

    def which(self, program: str) -> str | None:
        return self._cached(("which", program), lambda: self._real.which(program))

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        def query() -> Answer:
            if argv[0] in self._hung:
                raise Hung(self._hung[argv[0]])
            with self._remember_hang(argv[0], QUERIES_HANG_TOGETHER):
                return self._real.ask(argv, timeout, stdin)

        return self._cached(("ask", argv, timeout, stdin), query)

    def ask_privately(self, argv: tuple[str, ...], variables: Mapping[str, str], timeout: float) -> Answer:
        key = ("ask_privately", argv, *variables.items())
        return self._cached(key, lambda: self._real.ask_privately(argv, variables, timeout))

    def answer(self, question: Ask) -> Answer:
        if not question.files:
            return self.ask(question.argv)
        return self._cached(("answer", question), lambda: self._real.answer(question))

    def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
        arguments = (path, method, message, timeout)
        return self._cached(("unary", *arguments), lambda: self._real.unary(*arguments))

    def get(self, url: str, timeout: float = 30.0, ca: str = "", certificate: str = "", **options: str) -> Answer:
        key = ("get", url, timeout, ca, certificate, *options.items())
        return self._cached(key, lambda: self._real.get(url, timeout, ca, certificate, **options))

    def boot_id(self) -> str:
        return self._cached(("boot_id", None), self._real.boot_id)

    def read_at(self, path: str, offset: int, size: int) -> bytes:
        return self._real.read_at(path, offset, size)

    def size(self, path: str) -> int | None:
        return self._real.size(path)

    def modified(self, path: str) -> int | None:
        return self._real.modified(path)

    def predicts_output(self, argv: tuple[str, ...]) -> bool:
        return self._real.predicts_output(argv)

    def uid(self) -> int:
        return self._real.uid()

    def clock(self) -> float:
        return self._real.clock()

    def time(self) -> int:
        return self._real.time()

    def live(self) -> Host:
        return self._real.live()

    # Changes

    def sleep(self, seconds: float) -> None:
        with self._invalidating():
            self._real.sleep(seconds)

    def write(self, path: str, text: str, mode: int) -> None:
        with self._invalidating():
            self._real.write(path, text, mode)

    def remove(self, path: str) -> None:
        with self._invalidating():
            self._real.remove(path)

    def set(self, path: str, value: str) -> None:
        with self._invalidating():
            self._real.set(path, value)

    def send(self, method: str, url: str, timeout: float, **options: str) -> Answer:
        with self._invalidating():
            return self._real.send(method, url, timeout, **options)

    def apply(self, step: Step) -> Answer | None:
        return self._run_step(step, self._real.apply)

    def act(self, step: Step) -> Answer:
        return self._run_step(step, self._real.act)


class StateFileHost(Host):
    """The host for state files: writing one leaves the other cached answers valid."""

    def __init__(self, real: Host, cached: CachedHost) -> None:
        self._real = real
        self._cached = cached

    def read(self, path: str) -> str | None:
        return self._real.read(path)

    def boot_id(self) -> str:
        return self._real.boot_id()

    def write(self, path: str, text: str, mode: int) -> None:
        try:
            self._real.write(path, text, mode)
        finally:
            self._cached.forget(path)

    def remove(self, path: str) -> None:
        try:
            self._real.remove(path)
        finally:
            self._cached.forget(path)
