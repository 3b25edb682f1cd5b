# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every output block of the manual has a test, which fails when the block is outdated."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests import shown_output
from tests.manual import BLOCKS

PAGE = "Before\n\n<!-- output: sample -->\n```text\nold\n```\n\n```sh\nold\n```\n"


@pytest.fixture
def page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "page.md"
    path.write_text(PAGE)
    monkeypatch.setattr(shown_output, "PAGES", [path])
    monkeypatch.delenv(shown_output.REWRITE, raising=False)
    return path


def test_every_output_block_has_a_test() -> None:
    names = [block["name"] for _page, block in shown_output.output_blocks()]
    assert sorted(names) == sorted(shown_output.checking_tests())


def test_every_text_block_is_marked_as_output() -> None:
    """Input has the language of its file, or `conf`."""
    marked = {block["text"] for _page, block in shown_output.output_blocks()}
    assert [block for block in BLOCKS if block.language == "text" and block.text not in marked] == []


def test_an_outdated_block_fails_with_a_diff(page: Path) -> None:
    shown_output.assert_shown("sample", "\nold  \n\n")
    with pytest.raises(AssertionError, match=r"-old\n\+new"):
        shown_output.assert_shown("sample", "new")
    assert page.read_text() == PAGE


def test_a_rewrite_changes_only_the_block(page: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(shown_output.REWRITE, "1")
    shown_output.assert_shown("sample", "  new\n\nlines")
    assert page.read_text() == PAGE.replace("old", "  new\n\nlines", 1)
