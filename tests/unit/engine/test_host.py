# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`Host` on real files and processes: absent paths, the command environment, timeouts and failed steps."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, Ask
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run, set_value, write
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed, Unreadable


def test_only_a_missing_path_reads_as_absent(tmp_path: Path) -> None:
    host = Host()
    there = tmp_path / "there"
    there.write_bytes(b"a\xffb\n")
    assert host.read(str(there)) == "a\udcffb\n"
    (tmp_path / "lines").write_bytes(b"a\r\nb\rc\n\r")  # CRLF and CR line endings
    assert host.read(str(tmp_path / "lines")) == "a\nb\nc\n\n"
    (tmp_path / "long").write_bytes("é".encode() * 200_000)
    assert host.read(str(tmp_path / "long")) == "é" * 200_000
    for absent in (tmp_path / "no", there / "below"):
        assert host.read(str(absent)) is None
        assert host.file(str(absent)) is None
        assert host.names(str(absent)) == ()
        assert host.exists(str(absent)) is False
    with pytest.raises(Unreadable) as raised:
        host.read(str(tmp_path))
    assert str(tmp_path) in raised.value.message
    assert raised.value.denied is False


@pytest.mark.parametrize("name", ["/etc/a\0b", "/etc/\ud800"])
def test_a_name_that_no_file_can_have_reads_as_absent(name: str) -> None:
    host = Host()
    assert host.read(name) is None
    assert host.file(name) is None
    assert host.names(name) == ()
    assert host.link(name) is None
    assert host.exists(name) is False


def test_writing_a_lone_surrogate_fails_the_step(tmp_path: Path) -> None:
    with pytest.raises(StepFailed, match="Cannot write it: the text has an unpaired Unicode surrogate") as raised:
        Host().apply(write(str(tmp_path / "file"), "\ud800", "write it"))
    assert raised.value.retryable is False
    assert list(tmp_path.iterdir()) == []


def test_an_io_error_does_not_read_as_absent() -> None:
    with pytest.raises(Unreadable):
        Host().read("/proc/self/mem")


def test_reading_a_named_pipe_does_not_block(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with pytest.raises(Unreadable, match="named pipe"):
        Host().read(str(pipe))
    assert Host().read("/dev/null") == ""


def test_a_file_that_is_put_back_with_its_old_modification_time_has_changed(tmp_path):
    (tmp_path / "earlier").touch()
    (tmp_path / "gres.conf").touch()
    os.utime(tmp_path / "gres.conf", (1, 1))
    assert Host().modified(str(tmp_path / "gres.conf")) >= int((tmp_path / "earlier").stat().st_mtime)


@pytest.mark.parametrize("path", ["file-link", "folder-link/gres.conf", "chain"])
def test_a_new_link_on_the_way_to_a_file_changes_it(tmp_path, monkeypatch, path):
    (tmp_path / "gres.conf").touch()
    for name, target in (("file-link", "gres.conf"), ("folder-link", "."), ("chain", "file-link")):
        (tmp_path / name).symlink_to(target)
    lstat, later = os.lstat, 4_000_000_000  # no call can set a change time

    def with_new_links(name):
        return os.stat_result((*lstat(name)[:9], later)) if str(name).endswith("-link") else lstat(name)

    monkeypatch.setattr(os, "lstat", with_new_links)
    assert Host().modified(str(tmp_path / path)) == later > Host().modified(str(tmp_path / "gres.conf"))


def test_a_symbolic_link_is_not_a_regular_file(tmp_path: Path) -> None:
    link = tmp_path / "link"
    link.symlink_to("/etc/passwd")
    seen = Host().file(str(link))
    assert seen is not None
    assert seen.regular is False
    assert seen.text == ""
    assert Host().link(str(link)) == "/etc/passwd"
    assert Host().link("/etc/passwd") is None


def test_the_links_in_a_directory_are_read_and_other_entries_are_passed_over(tmp_path):
    (tmp_path / "0").symlink_to("/dev/nvidia0")
    (tmp_path / "1").touch()
    (tmp_path / "2").symlink_to("socket:[7]")
    assert Host().links_in(str(tmp_path)) == {"/dev/nvidia0", "socket:[7]"}
    assert Host().links_in(str(tmp_path / "1")) == Host().links_in(str(tmp_path / "gone")) == frozenset()
    with (tmp_path / "1").open():
        assert str(tmp_path / "1") in Host().links_in("/proc/self/fd")


def test_an_open_file_whose_path_is_too_long_to_show_is_passed_over(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for _level in range(20):
        os.mkdir("d" * 250)
        os.chdir("d" * 250)
    with open("deep", "w", encoding="utf-8"), open(os.devnull, encoding="utf-8"):
        assert os.devnull in Host().links_in("/proc/self/fd")


def test_programs_run_in_the_c_locale_on_a_fixed_path_without_input(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    monkeypatch.setenv("SECRET_TOKEN", "leaked")
    result = Host().ask(("env",)).out.splitlines()
    assert "LC_ALL=C" in result
    assert "NEEDRESTART_SUSPEND=1" in result
    assert "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" in result
    assert not [line for line in result if "SECRET_TOKEN" in line]
    assert Host().ask(("cat",)).out == ""
    assert Host().ask(("cat",), stdin="given").out == "given"


def test_a_missing_program_returns_127() -> None:
    assert Host().ask(("no-such-program-of-ours",)).rc == 127


@pytest.mark.slow
def test_a_hanging_program_is_killed_with_its_children() -> None:
    with pytest.raises(StepFailed) as raised:
        Host().ask(("sh", "-c", "sleep 61.5 & wait"), timeout=0.3)
    assert "did not end within 0.3 seconds" in raised.value.message
    running = [path for path in Path("/proc").glob("[0-9]*/cmdline") if _says(path, b"61.5")]
    assert running == []


def _says(path: Path, word: bytes) -> bool:
    try:
        return word in path.read_bytes()
    except OSError:
        return False


def test_a_run_step_times_out_after_20_minutes(monkeypatch: pytest.MonkeyPatch) -> None:
    given = []

    def spawn(_host: Host, argv: tuple[str, ...], timeout: float, *_more: object) -> Answer:
        given.append((argv, timeout))
        return Answer(0, "")

    monkeypatch.setattr(Host, "_spawn", spawn)
    Host().apply(run(("apt-get", "update"), "update"))
    Host().apply(run(("quick",), "be quick", timeout=5))
    assert given == [(("apt-get", "update"), 20 * 60), (("quick",), 5)]


@pytest.mark.real_machine
def test_a_step_in_the_background_is_nice() -> None:
    step = run(("nice",), "Print the niceness")
    assert int(Host().act(step._replace(in_background=True)).out) == min(os.nice(0) + 10, 19)


def test_a_failed_step_quotes_its_command_and_output() -> None:
    with pytest.raises(StepFailed) as raised:
        Host().apply(run(("sh", "-c", "echo no space >&2; exit 3"), "build it"))
    assert raised.value.message == "Cannot build it: sh -c echo no space >&2; exit 3 exited with 3: no space."


def test_a_failed_step_has_a_short_first_line_and_its_output_below() -> None:
    packages = [f"package-{number}" for number in range(25)]
    script = "echo 'E: first' >&2; echo >&2; echo '  E: second' >&2; exit 3"
    with pytest.raises(StepFailed) as raised:
        Host().apply(run(("sh", "-c", script, *packages), f"Install {', '.join(packages)}"))
    assert raised.value.message.splitlines() == [
        "Cannot install package-0 and 24 more: sh exited with 3.",
        "    E: first",
        "    E: second",
    ]


def test_a_value_that_the_kernel_rejects_is_reported(tmp_path: Path) -> None:
    with pytest.raises(StepFailed) as raised:
        Host().apply(set_value(str(tmp_path / "none"), "1", "set it to 1"))
    assert raised.value.message == "Cannot set it to 1: No such file or directory."


def test_query_files_are_private_and_removed_afterwards() -> None:
    script = 'stat -c %a "${0%/*}"; cat "$0"; echo "$0" >&2'
    ask = Ask(("sh", "-c", script, "{candidate}"), (("candidate", "hello"),))
    result = Host().answer(ask)
    assert result.out == "700\nhello"
    assert not os.path.exists(result.err.strip())


def test_a_directory_in_place_of_a_file_is_reported_with_a_fix(tmp_path: Path) -> None:
    with pytest.raises(Unreadable, match=r"Is a directory \(move the directory away\)"):
        Host().read(str(tmp_path))
