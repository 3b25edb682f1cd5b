# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The size of a page with a thousand hosts."""

from __future__ import annotations

import pytest

from tests.browser.conftest import OpenPage, count, fleet, names

SOUGHT = ["s", "sand", "sandbox", "", "alloc", "fra", "refused", "GPU-", ""]


@pytest.mark.matrix
def test_a_thousand_hosts_lay_out_no_more_rows_than_a_hundred(open_page: OpenPage) -> None:
    """Layout is what makes a large table slow to search and to sort."""
    page = open_page(1000)
    rows = page.locator("#matrix tbody th")
    assert count(page) == "1000 hosts"
    assert rows.count() == 100
    for text in SOUGHT:
        page.fill("#q", text)
        assert rows.count() == min(100, int(count(page).split()[0])), text
    for column in range(4):
        page.locator("#matrix thead button").nth(column).click()
        assert rows.count() == 100
    page.fill("#q", "sandbox")
    assert count(page) == "450 of 1000 hosts"


@pytest.mark.matrix
def test_rows_are_rendered_on_scrolling(open_page: OpenPage) -> None:
    page = open_page(1000, "#sort=host&q=sandbox")
    assert len(names(page)) == 100
    for _turn in range(30):
        page.locator(".grid").evaluate("(grid) => { grid.scrollTop = grid.scrollHeight; }")
        page.wait_for_timeout(50)
        if len(names(page)) == 450:
            break
    assert len(set(names(page))) == 450


def test_a_page_stays_small() -> None:
    # Of a thousand hosts in this fleet 530 have GPUs: 3,600 of them, with 9,800 holds and their pods.
    size = len(fleet(1000).encode())
    print(f"{size / 1e6:.2f} MB of a thousand hosts")
    assert size < 4e6
