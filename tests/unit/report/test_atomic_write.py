# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Files are written atomically and with the requested mode."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.files import (
    PRIVATE,
    PUBLIC,
    as_json,
    write_atomically,
)


@pytest.mark.parametrize(("mode", "mask"), [(PRIVATE, 0o000), (PRIVATE, 0o022), (PUBLIC, 0o022), (PUBLIC, 0o077)])
def test_the_file_gets_its_mode_regardless_of_the_umask_and_the_old_file(tmp_path: Path, mode: int, mask: int) -> None:
    path = tmp_path / "pass.json"
    path.write_text("earlier", encoding="utf-8")
    path.chmod(0o666)
    before = os.umask(mask)
    try:
        write_atomically(path, "later ö", mode)
    finally:
        os.umask(before)
    assert path.read_text(encoding="utf-8") == "later ö"
    assert stat.S_IMODE(path.stat().st_mode) == mode
    assert os.listdir(tmp_path) == ["pass.json"]


@pytest.mark.parametrize("fault", [OSError(28, "No space left on device"), KeyboardInterrupt()])
def test_an_interrupted_write_keeps_the_old_file_and_leaves_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: BaseException
) -> None:
    path = tmp_path / "pass.json"
    path.write_text("earlier", encoding="utf-8")

    def interrupted(*_given: object) -> None:
        raise fault

    monkeypatch.setattr(os, "replace", interrupted)
    with pytest.raises(type(fault)):
        write_atomically(path, "later", PRIVATE)
    assert path.read_text(encoding="utf-8") == "earlier"
    assert os.listdir(tmp_path) == ["pass.json"]


def test_the_same_value_gives_the_same_bytes() -> None:
    assert (
        as_json({"b": "ö", "a": [1]})
        == as_json({"a": [1], "b": "ö"})
        == '{\n  "a": [\n    1\n  ],\n  "b": "\\u00f6"\n}\n'
    )
