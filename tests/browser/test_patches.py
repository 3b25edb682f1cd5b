# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The patch state on the page of a status."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from tests.browser.conftest import OpenPage, names
from tests.browser.fleet_sample import document_of


def test_the_overdue_tile_leads_to_the_host_and_its_dates(open_page: OpenPage) -> None:
    page = open_page(render_page(document_of(20, "status")))
    page.locator(".tile.overdue button").click()
    assert names(page) == ["train-fra-010"]
    page.locator(".patches").get_by_role("link", name="train-fra-010").first.click()
    expect(page.locator("#panel")).to_contain_text("2026-09, finished 2026-09-24")


@pytest.mark.parametrize("width", [1280, 360])
def test_pools_and_hosts_are_shown_without_scripts(open_page: OpenPage, width: int) -> None:
    page = open_page(render_page(document_of(20, "status")), width=width, scripts=False)
    pool = page.locator(".patches .said tr", has_text="train-fra").inner_text()
    assert "2 of 4 hosts are patched as of 2026-11-01" in pool
    assert "Slurm job 7009" in pool
    page.locator(".patches > details > summary").click()
    cells = page.locator(".patches tr.overdue td").all_inner_texts()
    assert cells == ["2026-09-24", "2026-09", "6.8.0-79-generic", "580.95.05", "overdue since 2026-11-08"]
    assert page.evaluate("document.documentElement.scrollWidth") <= width
