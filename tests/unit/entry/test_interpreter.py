# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Root keeps a program only for an interpreter that no other account can replace, and the doctor says so."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry import interpreter as interpreters
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.jail import in_jail


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    root = tmp_path / "root"
    (root / "usr/lib").mkdir(parents=True)
    for directory in (root, root / "usr", root / "usr/lib"):
        directory.chmod(0o755)
    return root


@pytest.fixture
def interpreter(tree: Path) -> Path:
    (tree / "usr/bin").mkdir(mode=0o755)
    real = tree / "usr/bin/python3.11"
    real.write_text("")
    real.chmod(0o755)
    (tree / "usr/bin/python3").symlink_to("python3.11")
    (tree / "bin").symlink_to("usr/bin")
    return real


def first_untrusted(tree: Path, path: str = "/bin/python3") -> str:
    found: str = in_jail(tree, interpreters.first_untrusted, path)
    return found


def test_a_path_owned_by_root_is_trusted(tree: Path, interpreter: Path) -> None:
    assert first_untrusted(tree) == ""
    (tree / "opt").symlink_to("/usr/../usr")
    assert first_untrusted(tree, "/opt/bin/python3") == ""


@pytest.mark.parametrize(("open_to_others", "named"), [("usr/bin/python3.11", "/usr/bin/python3.11"), ("usr", "/usr")])
def test_a_path_component_that_others_can_write_is_reported(
    tree: Path, interpreter: Path, open_to_others: str, named: str
) -> None:
    (tree / open_to_others).chmod(0o775)
    assert first_untrusted(tree) == named


def test_a_link_of_another_account_is_named(tree: Path, interpreter: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    link, real = tree / "usr/bin/python3", os.lstat

    def given_away(path: str) -> os.stat_result:
        """Fake the stat result of a file with another owner, because only root can chown."""
        seen = real(path)
        return os.stat_result((*seen[:4], 1000, *seen[5:10])) if str(path).endswith("/usr/bin/python3") else seen

    monkeypatch.setattr(os, "lstat", given_away)
    assert link.is_symlink()
    assert first_untrusted(tree) == "/usr/bin/python3"


def test_a_link_loop_is_reported(tree: Path) -> None:
    (tree / "usr/a").symlink_to("b")
    (tree / "usr/b").symlink_to("a")
    assert first_untrusted(tree, "/usr/a") in ("/usr/a", "/usr/b")


@pytest.mark.parametrize(
    ("uid", "python", "mode", "reason"),
    [
        (0, "/opt/python3", 0o775, "for /opt/python3: other accounts can modify /opt/python3."),
        (0, "/opt/my python", 0o755, "for /opt/my python: its path has whitespace."),
        (0, "/opt/python3", 0o755, ""),
        (1000, "/opt/python3", 0o775, ""),
    ],
)
def test_the_doctor_says_why_no_program_is_kept(monkeypatch, uid, python, mode, reason):
    def lstat(path):
        return os.stat_result((0o100000 | mode if path == python else 0o40755, *[0] * 9))

    monkeypatch.setattr(machine, "open_machine", FakeHost)
    monkeypatch.setattr(interpreters, "os", SimpleNamespace(lstat=lstat))
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    monkeypatch.setattr(sys, "executable", python)

    params = {"expected_rdma_ports": None, "expected_rdma_rate": None, "capture": False, "fail_on": "never"}

    result = result_of("host_doctor", params, False)

    found = [finding for finding in result["findings"] if finding["check"] == "python"]
    assert [finding["level"] for finding in found] == (["warning"] if reason else [])
    assert all(reason in finding["message"] for finding in found)
