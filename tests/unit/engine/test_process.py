# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Running a program: what it inherits, what is returned, and how it is stopped after a timeout."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import process
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Hung

MUCH = "0123456789abcdef" * 40_000  # bytes, ten times what a pipe holds


def sh(script: str, timeout: float = 20.0, stdin: str = "") -> Answer:
    return process.run_program("/bin/sh", ("sh", "-c", script), timeout, stdin, {"PATH": "/usr/bin:/bin"})


def test_status_and_output_are_returned() -> None:
    assert sh("echo out; echo err >&2; exit 3") == Answer(3, "out\n", "err\n")
    assert sh("kill -9 $$").rc == -9
    assert sh("printf 'a\\377b'").out == "a\ufffdb"


def test_large_input_and_output_do_not_deadlock() -> None:
    assert sh("cat", stdin=MUCH) == Answer(0, MUCH)
    assert sh("cat >&2", stdin=MUCH) == Answer(0, "", MUCH)
    assert sh("head -c 5", stdin=MUCH) == Answer(0, MUCH[:5])
    assert sh("exit 0", stdin=MUCH) == Answer(0, "")


def test_only_the_standard_descriptors_are_inherited(tmp_path: Path) -> None:
    left = os.open(tmp_path, os.O_RDONLY)
    os.set_inheritable(left, True)
    try:
        assert sh("ls /proc/$$/fd").out.split() == ["0", "1", "2"]
    finally:
        os.close(left)
    assert sh("env").out.splitlines() == ["PATH=/usr/bin:/bin", "PWD=/"]


def test_the_child_runs_in_the_root_directory_and_the_parent_does_not_move(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert sh("pwd").out == "/\n"
    assert os.getcwd() == str(tmp_path)
    gone = tmp_path / "gone"
    gone.mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    assert sh("pwd").out == "/\n"
    with pytest.raises(FileNotFoundError):
        os.getcwd()


def test_the_child_leads_a_session_and_dies_on_a_broken_pipe() -> None:
    of_it = sh("cut -d' ' -f1,5,6 /proc/$$/stat").out.split()
    assert len(of_it) == 3
    assert len({*of_it}) == 1  # process, group and session have the same ID
    assert os.getsid(0) != int(of_it[0])
    blocked, ignored, caught = (int(line.split()[1], 16) for line in _signals(sh("cat /proc/self/status").out))
    assert blocked & ~_own("SigBlk") == 0
    assert ignored & 1 << 12 == 0
    assert ignored & 1 << 24 == 0
    assert caught == 0


def _signals(status: str) -> list[str]:
    return [line for line in status.splitlines() if line.startswith(("SigBlk", "SigIgn", "SigCgt"))]


def _own(kind: str) -> int:
    lines = _signals(Path("/proc/self/status").read_text())
    return next(int(line.split()[1], 16) for line in lines if line.startswith(kind))


@pytest.mark.parametrize("closed", [(0,), (1, 2), (0, 1, 2)])
def test_closed_standard_descriptors_in_the_parent_do_no_harm(closed: tuple[int, ...]) -> None:
    assert _apart(lambda: sh("cat; echo out; echo err >&2", stdin="in ") == Answer(0, "in out\n", "err\n"), closed)
    assert _apart(lambda: sh("cat; echo out; echo err >&2") == Answer(0, "out\n", "err\n"), closed)


def _apart(is_right: Callable[[], bool], closed: tuple[int, ...]) -> bool:
    child = os.fork()
    if child == 0:
        status = 1
        try:
            for descriptor in closed:
                os.close(descriptor)
            status = 0 if is_right() else 2
        finally:
            os._exit(status)
    return os.waitpid(child, 0)[1] == 0


def test_no_descriptor_is_left_open() -> None:
    before = sorted(os.listdir("/proc/self/fd"))
    sh("cat", stdin="given")
    with pytest.raises(FileNotFoundError):
        process.run_program("/nowhere/program", ("program",), 1, "given", {})
    with pytest.raises(Hung):
        sh("sleep 61.25", timeout=0.05)
    assert sorted(os.listdir("/proc/self/fd")) == before


def test_a_file_that_cannot_be_executed_raises(tmp_path: Path) -> None:
    (tmp_path / "program").write_text("no program\n")
    for mode, error in ((0o644, PermissionError), (0o755, OSError)):
        (tmp_path / "program").chmod(mode)
        with pytest.raises(error, match="program") as seen:
            Host().ask((str(tmp_path / "program"),))
        assert seen.value.filename == str(tmp_path / "program")
    assert Host().ask((str(tmp_path / "none"),)).rc == Host().ask(("program-of-nobody",)).rc == 127


@pytest.mark.slow
def test_a_program_that_closes_its_output_is_waited_for() -> None:
    start = time.monotonic()
    assert sh("exec >&- 2>&-; sleep 0.3; exit 5").rc == 5
    assert time.monotonic() - start >= 0.3
    with pytest.raises(Hung):
        sh("exec >&- 2>&-; sleep 61.75", timeout=0.2)
    assert _ends("61.75")


@pytest.mark.slow
def test_a_program_that_ignores_sigterm_is_killed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "GRACE", 0.2)
    with pytest.raises(Hung, match=r"sh -c .* did not end within 0.2 seconds. Check why it hangs."):
        sh("trap '' TERM; sleep 62.5; sleep 62.5", timeout=0.2)
    assert _ends("62.5")


@pytest.mark.slow
def test_a_package_manager_gets_only_sigterm(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "GRACE", 0.2)
    program, asked, done = tmp_path / "dpkg", tmp_path / "asked", tmp_path / "done"
    program.write_text(f"#!/bin/sh\ntrap 'echo >{asked}' TERM\nsleep 0.6 & wait; wait\necho >{done}\n")
    program.chmod(0o755)
    with pytest.raises(Hung):
        process.run_program(str(program), ("env", "A=b", "dpkg", "--configure"), 0.2, "", {"PATH": "/usr/bin:/bin"})
    end = time.monotonic() + 10
    while not done.exists() and time.monotonic() < end:
        time.sleep(0.02)
    assert asked.exists()
    assert done.exists()


def _ends(word: str) -> bool:
    """Return whether the processes with this word exit. A child may get its signal just after its parent."""
    end = time.monotonic() + 10
    while _running(word) and time.monotonic() < end:
        time.sleep(0.02)
    return not _running(word)


def _running(word: str) -> list[str]:
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found += [str(path)] if word.encode() in path.read_bytes().split(b"\0") else []
        except OSError:
            continue
    return found
