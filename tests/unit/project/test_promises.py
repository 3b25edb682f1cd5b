# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each promise of safety in the manual has a test. tests/promises/<page>.yml maps a piece of the sentence to it."""

from __future__ import annotations

import re

import pytest
import yaml

from tests.manual import PAGES
from tests.tools.markdown import prose
from tests.tools.paths import TOP

FOLDER = TOP / "tests/promises"
BY_NAME = {page.stem.lower(): page for page in PAGES if page.stem != "architecture"}


def promises(name):
    path = FOLDER / f"{name}.yml"
    return yaml.safe_load(path.read_text(encoding="utf-8")) if path.exists() else {}


def exists(test):
    file, *_classes, function = test.partition("[")[0].split("::")
    return (TOP / file).is_file() and f"def {function}(" in (TOP / file).read_text(encoding="utf-8")


@pytest.mark.parametrize("name", sorted(path.stem for path in FOLDER.glob("*.yml")))
def test_each_promise_is_on_its_page_and_its_test_exists(name):
    text = " ".join(BY_NAME[name].read_text(encoding="utf-8").split())
    assert [piece for piece in promises(name) if piece not in text] == []
    assert [test for test in promises(name).values() if not exists(test)] == []


@pytest.mark.parametrize("name", BY_NAME)
def test_each_never_is_a_listed_promise(name):
    sentences = [" ".join(it.split()) for it in re.split(r"(?<=\.)\s|\||\n\n", prose(BY_NAME[name]))]
    absolute = [it for it in sentences if re.search(r"\bnever\b", re.sub("`.*?`", "", it), re.IGNORECASE)]
    assert [it for it in absolute if not any(piece.rstrip(".") in it for piece in promises(name))] == []
