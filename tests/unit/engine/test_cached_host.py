# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cached host runs each query once, until something may have changed its answer."""

from __future__ import annotations

from typing import Any, Callable

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost, StateFileHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, Ask
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run, write
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed, Unreadable
from tests.unit.fakes.fake_host import FakeHost

A, B = "/etc/a", "/etc/b"
URL = "https://node.example/healthz"
SOCKET = "/run/server.sock"
SAYS = ("says", "it")


class Counting(FakeHost):
    """A FakeHost that counts its reads too."""

    def __init__(self) -> None:
        super().__init__({A: "one\n", "/etc/dir/x": "", "/sys/k": "1\n"}, links={"/etc/l": A})
        self.programs["says"] = lambda host, _argv: Answer(0, f"{host.text(A)}", host.stdin)
        self.servers[SOCKET] = lambda method, message: method.encode() + message
        self.sites[URL] = Answer(200, "ok")
        self.reads = 0

    def _see(self, path: str) -> None:
        self.reads += 1
        super()._see(path)


# The queries that reach the wrapped host.
QUESTIONS: dict[str, Callable[[Host], Any]] = {
    "read": lambda host: host.read(A),
    "file": lambda host: host.file(A),
    "names": lambda host: host.names("/etc/dir"),
    "exists": lambda host: host.exists(A),
    "link": lambda host: host.link("/etc/l"),
    "links_in": lambda host: host.links_in("/etc"),
    "which": lambda host: host.which("says"),
    "boot_id": lambda host: host.boot_id(),
    "predicts_output": lambda host: host.predicts_output(SAYS),
    "ask": lambda host: host.ask(SAYS),
    "ask with input": lambda host: host.ask(SAYS, stdin="x"),
    "answer": lambda host: host.answer(Ask(SAYS, (("x", "text"),))),
    "answer without files": lambda host: host.answer(Ask(SAYS)),
    "unary": lambda host: host.unary(SOCKET, "/Version"),
    "get": lambda host: host.get(URL),
}


@pytest.mark.parametrize("name", QUESTIONS)
def test_each_query_reaches_the_wrapped_host_once(name: str) -> None:
    real = Counting()
    want = QUESTIONS[name](real)
    host = CachedHost(real)
    assert QUESTIONS[name](host) == want
    reads_before = real.reads
    queries_before = len(real.asked)
    assert QUESTIONS[name](host) == want
    assert real.reads == reads_before
    assert len(real.asked) == queries_before


CHANGES: dict[str, Callable[[Host], Any]] = {
    "step": lambda host: host.apply(write(B, "text", "write it")),
    "write": lambda host: host.write(B, "text", 0o644),
    "remove": lambda host: host.remove(B),
    "set": lambda host: host.set("/sys/k", "2"),
    "act": lambda host: host.act(run(SAYS, "say it")),
    "sleep": lambda host: host.sleep(1),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_or_a_wait_clears_the_cache(name):
    real = Counting()
    host = CachedHost(real)
    host.read(A)
    real.put(A, "two\n")
    assert host.read(A) == "one\n"
    CHANGES[name](host)
    assert host.read(A) == "two\n"


def test_a_failed_step_clears_the_cache_too():
    real = Counting()
    host = CachedHost(real)
    host.read(A)
    real.put(A, "two\n")
    with pytest.raises(StepFailed):
        host.apply(run(("missing",), "run it"))
    assert host.read(A) == "two\n"


def test_an_error_is_cached_like_an_answer():
    real = Counting()
    real.unreadable.add(A)
    host = CachedHost(real)
    for _attempt in range(2):
        with pytest.raises(Unreadable):
            host.read(A)
    assert real.reads == 1


def test_queries_that_differ_only_in_their_input_are_not_confused():
    host = CachedHost(Counting())
    assert [host.ask(SAYS, stdin=text).err for text in "ab"] == ["a", "b"]


def test_writing_a_state_file_forgets_only_that_file_and_its_directories():
    real = Counting()
    host = CachedHost(real)
    assert host.read("/etc/dir/y") is None
    assert host.names("/etc/dir") == ("x",)
    assert host.read(A) == "one\n"
    real.put(A, "two\n")
    StateFileHost(real, host).write("/etc/dir/y", "new", 0o600)
    assert host.read("/etc/dir/y") == "new"
    assert host.names("/etc/dir") == ("x", "y")
    assert host.read(A) == "one\n"


def test_no_method_of_the_host_bypasses_the_wrapped_one():
    inherited = {name for name in vars(Host) if not name.startswith("_")} - set(vars(CachedHost))
    use_other_methods = {"download", "uptime"}
    assert inherited == {"predicted", "is_image", "environment", *use_other_methods}
