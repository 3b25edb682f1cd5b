# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Relative links in Markdown files, and the pages that the code refers to, lead somewhere."""

from __future__ import annotations

import re

import pytest

from tests.manual import PAGES, REFERENCE_PAGES
from tests.tools.copy_tree import known_files
from tests.tools.markdown import dead_links, links, resolves
from tests.tools.paths import TOP

FILES = known_files(TOP)
PAGE_REFERENCE = re.compile(r"\bdocs/(?:reference/)?[\w-]+\.md(?:#[\w-]+)?")


@pytest.mark.parametrize("name", [name for name in FILES if name.endswith(".md")])
def test_links_and_anchors_resolve(name: str) -> None:
    assert dead_links(TOP / name) == []


def test_pages_named_in_the_code_exist() -> None:
    broken = [
        f"{name}: {reference}"
        for name in FILES
        if name.startswith(("plugins/", "roles/", "playbooks/"))
        for reference in PAGE_REFERENCE.findall((TOP / name).read_text(encoding="utf-8"))
        if not resolves(TOP / "README.md", reference)
    ]
    assert broken == []


def test_the_readme_links_to_every_page() -> None:
    readme, *pages = (page for page in PAGES if page not in REFERENCE_PAGES)
    assert {page.relative_to(TOP).as_posix() for page in pages} - set(links(readme)) == set()


def test_another_page_links_to_every_reference_page() -> None:
    linked = {(page.parent / link.partition("#")[0]).resolve() for page in PAGES for link in links(page)}
    assert set(REFERENCE_PAGES) - linked == set()
