# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory `Host` for testing units without a machine. Files are dictionary entries and programs are functions."""

from __future__ import annotations

import threading
from bisect import bisect_left
from collections.abc import Callable, Mapping
from typing import Optional

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import QUERY_TIMEOUT, Host, command_error
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, Ask, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Step, strip_env
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed, Unreadable

BOOT_ID = "/proc/sys/kernel/random/boot_id"
ONE_QUERY = threading.RLock()  # the CUDA test asks from a thread for each GPU
PRIVATE = "/private"  # the folder of a question's files
Program = Callable[["FakeHost", tuple[str, ...]], Answer]
Kernel = Callable[["FakeHost", str, str], Optional[str]]
Server = Callable[[str, bytes], bytes]


class Killed(BaseException):
    """Simulates a kill of the module's process."""


def remove_tree(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    _rm, options, tree = argv
    assert options == "-rf" or (options == "-f" and not host.names(tree))
    for paths in (host.files, host.links):
        for path in [path for path in paths if f"{path}/".startswith(f"{tree}/")]:
            del paths[path]
    return Answer(0, "")


def find_file(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """`find PATH TEST...`, where every test holds."""
    return Answer(0, f"{argv[1]}\n") if argv[1] in host.files else Answer(1, "", "find: no such file\n")


class FakeHost(Host):
    """A host that tests set up and inspect through its attributes.

    Setup:
        files: maps a path to its `File`. The constructor takes plain text.
        programs: maps a program name to a function that simulates it.
        kernel: maps a path in /proc or /sys to a function that receives the written value and returns the file's new
            content, or None to leave it unchanged. The function may raise OSError, as the kernel does.
        links: maps a symbolic link to its target.
        unreadable: paths that fail with "Permission denied".
        servers: maps a Unix socket to its gRPC server, a function of the method and the message.
        sites: maps an HTTPS URL to its response, with the HTTP status in `rc`.
        kill_at: raise `Killed` instead of making the change with this number, counted from 1.

    Recorded:
        calls: every change.
        asked: every query command and HTTPS request.
        stdin: the standard input of the running program.
    """

    def __init__(
        self,
        files: Mapping[str, str] | None = None,
        programs: Mapping[str, Program] | None = None,
        kernel: Mapping[str, Kernel] | None = None,
        links: Mapping[str, str] | None = None,
    ) -> None:
        self.files: dict[str, File] = {BOOT_ID: File("first-boot\n")}
        for path, text in (files or {}).items():
            self.files[path] = File(text)
        self.programs = dict(programs or {})
        self.kernel = dict(kernel or {})
        self.links = dict(links or {})
        self.mtimes: dict[str, int] = {}  # of the files whose age matters to a test
        self.unreadable: set[str] = set()
        self.variables: dict[str, str] = {}  # of the last private query
        self.servers: dict[str, Server] = {}
        self.sites: dict[str, Answer] = {}
        self.kill_at = 0
        self.calls: list[str] = []
        self.asked: list[tuple[str, ...]] = []
        self.stdin = ""
        self.now = 0.0
        self.unix = 1_800_000_000
        self.user = 0
        self._listed: tuple[list[str], list[str]] = [], []  # cache for `names`: all paths, unsorted and sorted
        self._listings: dict[str, tuple[str, ...]] = {}  # and its answers for those paths

    def text(self, path: str) -> str | None:
        """Return a file's text, or None if it is missing. For use in assertions."""
        found = self.files.get(path)
        return None if found is None else found.text

    def put(self, path: str, text: str) -> None:
        """Write a file as an outside change, which is not recorded in `calls`."""
        self.files[path] = File(text)

    def reboot(self, boot_id: str = "next-boot") -> None:
        """Set a new boot id. The test simulates any other effect of a boot."""
        self.files[BOOT_ID] = File(boot_id + "\n")

    # The Host interface

    def read(self, path: str) -> str | None:
        self._see(path)
        found = self.files.get(self._followed(path))
        return None if found is None else found.text

    def read_at(self, path: str, offset: int, size: int) -> bytes:
        return (self.read(path) or "").encode("latin-1")[offset : offset + size]

    def file(self, path: str) -> File | None:
        self._see(path)
        return File("", 0o777, regular=False) if path in self.links else self.files.get(path)

    def names(self, path: str) -> tuple[str, ...]:
        self._see(path)
        prefix = path.rstrip("/") + "/"
        paths = [*self.files, *self.links]
        if paths != self._listed[0]:
            self._listed = paths, sorted(paths)
            self._listings = {}
        if prefix not in self._listings:
            ordered = self._listed[1]
            inside = ordered[bisect_left(ordered, prefix) : bisect_left(ordered, prefix[:-1] + "0")]  # "0" follows "/"
            self._listings[prefix] = tuple(sorted({name[len(prefix) :].split("/", 1)[0] for name in inside}))
        return self._listings[prefix]

    def exists(self, path: str) -> bool:
        end = self._followed(path)
        return end in self.files or bool(self.names(end))

    def link(self, path: str) -> str | None:
        if path in self.links:
            self._see(path)
        return self.links.get(path)

    def links_in(self, path: str) -> frozenset[str]:
        return frozenset(filter(None, (self.link(f"{path}/{name}") for name in self.names(path))))

    def size(self, path: str) -> int | None:
        text = self.read(path)
        return None if text is None else len(text)

    def modified(self, path: str) -> int | None:
        return self.mtimes.get(path, 0) if self.exists(path) else None

    def _see(self, path: str) -> None:
        if path in self.unreadable:
            raise Unreadable(f"Cannot read {path}: Permission denied.", denied=True)

    def _followed(self, path: str) -> str:
        """Return the path at the end of a chain of symbolic links."""
        for _link in self.links:
            if path not in self.links:
                break
            target = self.links[path]
            path = target if target.startswith("/") else f"{path.rpartition('/')[0]}/{target}"
        return path

    def which(self, program: str) -> str | None:
        return f"/usr/sbin/{program}" if program in self.programs else None

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        with ONE_QUERY:
            self.asked.append(argv)
            self.stdin = stdin
            return self._call(argv)

    def answer(self, question: Ask) -> Answer:
        """The question's files exist only while its program runs."""
        argv = question.argv
        for name, text in question.files:
            self.put(f"{PRIVATE}/{name}", text)
            argv = tuple(word.replace(f"{{{name}}}", f"{PRIVATE}/{name}") for word in argv)
        try:
            return self.ask(argv)
        finally:
            for name, _text in question.files:
                del self.files[f"{PRIVATE}/{name}"]

    def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
        self._see(path)
        if path not in self.servers:
            raise StepFailed(
                f"Cannot call {method} on {path}: No such file or directory. Check that the server is running."
            )
        return self.servers[path](method, message)

    def get(self, url: str, timeout: float = 30.0, ca: str = "", certificate: str = "", **options: str) -> Answer:
        self.asked.append(("GET", url))
        if url not in self.sites:
            raise StepFailed(f"Request to {url} failed: Connection refused. Check the address and the network.")
        return self.sites[url]

    def ask_privately(self, argv: tuple[str, ...], variables: Mapping[str, str], timeout: float) -> Answer:
        self.variables = dict(variables)
        return self.ask(argv, timeout)

    def send(self, method: str, url: str, timeout: float, **options: str) -> Answer:
        self._change(f"{method} {url} {options['body']}")
        return self.get(url, timeout, method=method, **options)

    def uid(self) -> int:
        return self.user

    def clock(self) -> float:
        return self.now

    def time(self) -> int:
        return self.unix

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def write(self, path: str, text: str, mode: int) -> None:
        self._change(f"write {path}")
        self.links.pop(path, None)
        self.files[path] = File(text, mode)

    def remove(self, path: str) -> None:
        self._change(f"remove {path}")
        self.links.pop(path, None)
        self.files.pop(path, None)

    def set(self, path: str, value: str) -> None:
        self._change(f"set {path} {value}")
        if path not in self.files:
            raise FileNotFoundError(2, "No such file or directory", path)
        shown: str | None = value + "\n"
        if path in self.kernel:
            shown = self.kernel[path](self, path, value)
        if shown is not None:
            self.files[path] = File(shown)

    def act(self, step: Step) -> Answer:
        self._change(" ".join(step.argv))
        self.stdin = step.text
        result = self._call(step.argv)
        if result.rc not in step.ok:
            raise command_error(self, step, result)
        return result

    def _change(self, call: str) -> None:
        self.calls.append(call)
        if self.kill_at and len(self.calls) == self.kill_at:
            raise Killed(call)

    def _call(self, argv: tuple[str, ...]) -> Answer:
        if "env" not in self.programs:
            argv = strip_env(argv)
        program = self.programs.get(argv[0])
        return program(self, argv) if program else Answer(127, "", f"{argv[0]}: command not found")
