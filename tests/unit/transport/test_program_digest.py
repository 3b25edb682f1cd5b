# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The controller remembers the program's digest until a source changes."""

from __future__ import annotations

import hashlib
import os

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport import program as module


@pytest.fixture
def source(tmp_path):
    path = tmp_path / "sources" / "engine" / "plan.py"
    path.parent.mkdir(parents=True)
    path.write_text("a = 1")
    return path


def remembered(source):
    return module.program_digest(source.parents[2] / "cache", str(source.parents[1]))


def built(source):
    return hashlib.sha256(module.program(str(source.parents[1])).data).hexdigest()


def reinstall(path):
    """Change the content, and keep the size and the modification time."""
    before = path.stat()
    while path.stat().st_ctime_ns == before.st_ctime_ns:
        path.write_text("a = 2")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_unchanged_sources_are_not_built_again(source, monkeypatch):
    digest = built(source)
    assert remembered(source) == digest
    monkeypatch.delattr(module, "program")
    assert remembered(source) == digest


@pytest.mark.parametrize("change", [reinstall, os.unlink, lambda path: path.with_name("new.py").touch()])
def test_any_change_brings_a_new_digest(source, change):
    before = remembered(source)
    change(source)
    assert before != remembered(source) == built(source)


@pytest.mark.parametrize("length", [0, 64, 100])
def test_a_truncated_record_is_ignored(source, tmp_path, length):
    remembered(source)
    [record] = (tmp_path / "cache").iterdir()
    os.truncate(record, length)
    assert remembered(source) == built(source)


def test_the_cache_is_optional(source, tmp_path):
    (tmp_path / "cache").touch()
    assert remembered(source) == built(source)


def test_another_copy_of_the_collection_replaces_the_record(source, tmp_path):
    other = tmp_path / "copy" / "engine" / "plan.py"
    other.parent.mkdir(parents=True)
    other.write_text("a = 2")
    for path in (source, other, source):
        assert remembered(path) == built(path)
    assert len(list((tmp_path / "cache").iterdir())) == 1
