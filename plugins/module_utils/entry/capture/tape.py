# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record a host's answers, and answer from the recording. Use it only inside a `PredictedHost`."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any

from ... import errors
from ...engine.host import QUERY_TIMEOUT, Host
from ...engine.observations import Answer, Ask, File
from .gpu_queries import closest_query, select_fields

Tape = dict[str, Any]  # the answers as JSON values, by query; an error is the only answer that is an object
# A later version of bcd may ask more than the tape has. It then finds nothing there.
ABSENT = {"names": (), "links_in": (), "read_at": (), "exists": False, "unary": ""}
ANSWERED = ("ask", "ask_privately", "get")


class TapeHost(Host):
    """Answers from a tape. With a `real` host, it first records the answers that the tape lacks.

    `credentials` are those that requests carried. They are no part of a query. `missing` are the queries that the
    tape could not answer.
    """

    def __init__(self, tape: Tape, real: Host | None = None) -> None:
        self.tape = tape
        self.credentials: set[str] = set()
        self.missing: list[str] = []
        self._real = real
        self._played: dict[str, str] = {}  # for each query with input files, the recorded one that answered it

    def _play(self, query: Callable[[Host], Any], *words: Any) -> Any:
        key = json.dumps(words)
        if words[0] == "answer" and self._real is None:
            key = self._played.setdefault(key, self._recorded_question(key))
        if key not in self.tape:
            if self._real is None:
                self.missing.append(key)
                if words[0] == "answer":  # a planner would take a failure for the program's verdict
                    raise errors.NotKnownYet("a new capture")
                return ABSENT.get(words[0], (127, "", "not in the capture") if words[0] in ANSWERED else None)
            try:
                self.tape[key] = query(self._real)
            except errors.BcdError as error:
                self.tape[key] = {"error": type(error).__name__, **vars(error)}
        answer = self.tape[key]
        if isinstance(answer, dict):
            failure = getattr(errors, answer["error"], errors.StepFailed)(answer["message"])
            vars(failure).update(answer)
            raise failure
        return answer

    def _recorded_question(self, key: str) -> str:
        """Input files that are made from redacted ones differ from the recorded ones, so match those in their order."""
        if key in self.tape:
            return key
        unused = (other for other in self.tape if other.startswith('["answer"') and other not in self._played.values())
        return next((other for other in unused if _without_input(other) == _without_input(key)), key)

    def _value(self, method: str, *arguments: str) -> Any:
        return self._play(lambda real: getattr(real, method)(*arguments), method, *arguments)

    def read(self, path: str) -> Any:
        return self._value("read", path)

    def read_at(self, path: str, offset: int, size: int) -> bytes:
        return bytes(self._play(lambda real: list(real.read_at(path, offset, size)), "read_at", path, offset, size))

    def file(self, path: str) -> File | None:
        fields = self._value("file", path)
        return None if fields is None else File(*fields)

    def names(self, path: str) -> tuple[str, ...]:
        return tuple(self._value("names", path))

    def exists(self, path: str) -> Any:
        return self._value("exists", path)

    def link(self, path: str) -> Any:
        return self._value("link", path)

    def links_in(self, path: str) -> frozenset[str]:
        """Keep only device nodes: the names of a user's other open files are nobody else's business."""
        devices = self._play(
            lambda real: sorted(it for it in real.links_in(path) if it[:5] == "/dev/"), "links_in", path
        )
        return frozenset(devices)

    def size(self, path: str) -> Any:
        return self._value("size", path)

    def modified(self, path: str) -> Any:
        return self._value("modified", path)

    def which(self, program: str) -> Any:
        return self._value("which", program)

    def uid(self) -> Any:
        return self._value("uid")

    def boot_id(self) -> Any:
        return self._value("boot_id")

    def time(self) -> Any:
        return self._value("time")

    def live(self) -> Host:
        """A second reading of the machine could not be replayed."""
        return self

    def sleep(self, seconds: float) -> None:
        """Return at once: each query has one answer."""

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        """If the tape has a query of GPUs only with other fields, those that it lacks have no value."""
        key = json.dumps(("ask", argv, stdin))
        is_missing = self._real is None and key not in self.tape
        recorded = closest_query(argv, self.tape) if is_missing else None
        answer = Answer(*self._play(lambda real: real.ask(argv, timeout, stdin), "ask", recorded or argv, stdin))
        if recorded is None:
            return answer
        self.missing.append(key)
        return answer._replace(out=select_fields(answer.out, recorded, argv)) if answer.rc == 0 else answer

    def ask_privately(self, argv: tuple[str, ...], variables: Mapping[str, str], timeout: float) -> Answer:
        def query(real: Host) -> Answer:
            return real.ask_privately(argv, variables, timeout)._replace(err="")

        return Answer(*self._play(query, "ask_privately", argv[0]))

    def answer(self, question: Ask) -> Answer:
        return Answer(*self._play(lambda real: real.answer(question), "answer", *question))

    def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
        def query(real: Host) -> str:
            return real.unary(path, method, message, timeout).decode("latin-1")

        return str(self._play(query, "unary", path, method, message.decode("latin-1"))).encode("latin-1")

    def get(self, url: str, timeout: float = 30.0, ca: str = "", certificate: str = "", **options: str) -> Answer:
        self.credentials.update(filter(None, [options.get("token")]))
        return Answer(*self._play(lambda real: real.get(url, timeout, ca, certificate, **options), "get", url))


def _without_input(key: str) -> tuple[list[str], list[str]]:
    _method, argv, files = json.loads(key)
    return argv, [name for name, _text in files]
