# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The scripts behind the make targets copy the collection, count cores and find Python interpreters."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from tests.tools import copy_tree, jobs, pythons


def test_the_copy_has_only_unignored_files(tmp_path: Path) -> None:
    top, copy = tmp_path / "top", tmp_path / "copy"
    for name in ("kept.py", "sub/program", "ignored.pyc", ".git/HEAD", "sub/cache/a", "tests/a.txt"):
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(name)
    (top / "sub/program").chmod(0o755)
    (top / "link").symlink_to("kept.py")
    (top / ".gitignore").write_text("*.pyc\ncache/\n")
    copy_tree.copy(top, copy)
    there = sorted(path.relative_to(copy).as_posix() for path in copy.rglob("*") if not path.is_dir())
    assert there == [".gitignore", "kept.py", "link", "sub/program", "tests/a.txt"]
    assert os.readlink(copy / "link") == "kept.py"
    assert (copy / "sub/program").stat().st_mode & 0o777 == 0o755


def test_a_python_that_does_not_start_is_skipped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """pyenv puts a shim on PATH for each version it has, and the shim of one that is not selected exits 127."""
    version = f"{sys.version_info[0]}.{sys.version_info[1]}"
    shims, real = tmp_path / "shims", tmp_path / "pyenv" / "versions" / f"{version}.7" / "bin"
    for folder, program in ((shims, "exit 127"), (real, f'exec "{sys.executable}" "$@"')):
        folder.mkdir(parents=True)
        path = folder / f"python{version}"
        path.write_text(f"#!/bin/sh\n{program}\n")
        path.chmod(0o755)
    monkeypatch.setenv("PATH", f"{shims}:/usr/bin:/bin")
    monkeypatch.setenv("PYENV_ROOT", str(tmp_path / "pyenv"))
    assert pythons.find(version) == os.path.realpath(sys.executable)


def test_a_python_of_another_version_is_skipped(tmp_path: Path) -> None:
    path = tmp_path / "python3.9"
    path.write_text("#!/bin/sh\nprintf '3.8\\n/usr/bin/python3.8\\n'\n")
    path.chmod(0o755)
    assert pythons.real_path(str(path), "3.9") is None


@pytest.mark.parametrize(
    ("membership", "files", "expected"),
    [
        ("0::/a/b", {"a/cpu.max": "250000 100000", "a/b/cpu.max": "max 100000"}, 3),
        ("3:cpu:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 8),
        ("3:cpu:/docker/1", {"cpu/cpu.cfs_quota_us": "50000", "cpu/cpu.cfs_period_us": "100000"}, 1),
    ],
)
def test_the_jobs_stay_within_a_cgroups_quota(tmp_path, monkeypatch, membership, files, expected):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _pid: range(64), raising=False)
    tree = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    tree["proc/self/cgroup"] = membership
    for name, text in tree.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert jobs.count_jobs(tmp_path) == expected


def test_the_jobs_are_the_cores_on_macos(tmp_path, monkeypatch):
    monkeypatch.delattr(os, "sched_getaffinity", raising=False)
    monkeypatch.setattr(os, "cpu_count", lambda: 6)
    assert jobs.count_jobs(tmp_path) == 6
