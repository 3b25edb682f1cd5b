# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The report page in use: filtering, sorting, keyboard, shareable views, colours, printing and screen widths."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import unit_categories
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from tests.browser import fleet_sample
from tests.browser.conftest import OpenPage, count, fleet, names

HOSTS = fleet_sample.document_of(200)["hosts"]
FAILED = sorted(name for name, host in HOSTS.items() if host["failing"])
REBOOT = sorted(
    name for name, host in HOSTS.items() if "RebootRequired" in {title for _unit, title in unit_categories(host)}
)
ONE = "mig-ams-015"
# The text of every element that is seen, with less contrast to what is behind it than WCAG's AA asks: 4.5 to 1.
PALE = """() => {
  const part = (value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  const rgb = (colour, behind) => {
    canvas.globalAlpha = 1;
    canvas.fillStyle = behind;
    canvas.fillRect(0, 0, 1, 1);
    canvas.fillStyle = colour;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data].slice(0, 3);
  };
  const light = (given) => {
    const [red, green, blue] = given.map((value) => part(value / 255));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  };
  const ground = (element) => {
    const stack = [];
    for (let each = element; each; each = each.parentElement) stack.push(getComputedStyle(each).backgroundColor);
    return stack.reduceRight((behind, colour) => `rgb(${rgb(colour, behind)})`, "white");
  };
  const pale = new Set();
  for (const element of document.querySelectorAll("body *")) {
    const text = [...element.childNodes].filter((node) => node.nodeType === 3).map((node) => node.data.trim()).join("");
    if (!text || element.disabled || element.closest("script, svg") || !element.checkVisibility()) continue;
    const behind = ground(element);
    const one = light(rgb(getComputedStyle(element).color, behind)), other = light(rgb(behind, behind));
    const ratio = (Math.max(one, other) + 0.05) / (Math.min(one, other) + 0.05);
    if (ratio < 4.5) pale.add(`${element.tagName}.${element.className} "${text.slice(0, 30)}": ${ratio.toFixed(2)}`);
  }
  return [...pale];
}"""


def open_all(page: Page) -> None:
    page.evaluate("document.querySelectorAll('details').forEach((each) => { each.open = true; })")


# The words of the table's header that the browser has broken over two lines, or cut off.
BROKEN_WORDS = """() => [...document.querySelectorAll("#matrix thead th")].flatMap((head) => {
  const text = document.createTreeWalker(head, NodeFilter.SHOW_TEXT).nextNode();
  return [...text.data.matchAll(/\\w+/g)].filter((word) => {
    const range = new Range();
    range.setStart(text, word.index);
    range.setEnd(text, word.index + word[0].length);
    const lines = range.getClientRects();
    return lines.length !== 1 || lines[0].right > head.getBoundingClientRect().right;
  }).map((word) => word[0]);
})"""


@pytest.mark.matrix
@pytest.mark.parametrize("scripts", [True, False])
@pytest.mark.parametrize("width", [768, 1280])
def test_no_word_of_the_header_is_broken(open_page: OpenPage, width: int, scripts: bool) -> None:
    # Columns are narrowest when all their cells are converged.
    page = open_page(200, "#state=converged", width=width, scripts=scripts)
    assert "hugepages" in page.locator("#matrix thead th").all_inner_texts()
    assert page.evaluate(BROKEN_WORDS) == []


@pytest.mark.parametrize("scripts", [True, False])
def test_every_unit_is_in_view_at_1280_px(open_page: OpenPage, scripts: bool) -> None:
    columns = [*ORDER, "devices"]
    results = {}
    for number, reason in enumerate(("RebootRequired", "HeldBack", "NotReady")):
        units = [fleet_sample.waits(name, reason, "Not yet.", steps=[fleet_sample.step("Do")] * 12) for name in columns]
        results[f"sandbox-fra-{number:03}.example.com"] = {"units": units, "section": {"state": "PROGRESSING"}}
    places = {name: {"pool": "sandbox-fra"} for name in results}
    page = open_page(render_page(fleet_document(results, places=places)), scripts=scripts)
    assert page.locator("#matrix thead th").all_inner_texts()[3:] == columns
    page.set_viewport_size({"width": 1280 - 2 * 15, "height": 900})  # headless Chromium hides both scrollbars
    assert page.locator(".grid").evaluate("(grid) => grid.scrollWidth - grid.clientWidth") == 0
    assert page.evaluate(BROKEN_WORDS) == []


@pytest.mark.parametrize("width", [360, 1280])
def test_a_progressing_host_is_shown_with_its_wait(open_page: OpenPage, width: int) -> None:
    page = open_page(200, "#state=progressing", width=width)
    assert set(page.locator("#matrix td.state").all_inner_texts()) == {
        "● progressing (drift)",
        "● progressing (reboot)",
        "● progressing (held back by max_disruption)",
        "● progressing (k8s-join not ready)",
        "● progressing (mig-layout busy)",
    }
    assert "pending" not in page.locator("body").inner_text()
    page.locator("#matrix").get_by_role("link", name=REBOOT[0], exact=True).click()
    expect(page.locator("#panel .top .badge")).to_have_text("● progressing (reboot)")


# -- filter and order


def test_a_search_finds_names_messages_and_allocations(open_page: OpenPage) -> None:
    page = open_page(200)
    expect(page.locator("#count")).to_have_text("200 hosts")
    search = page.get_by_label("Search")
    search.fill("core_pattern REFUSED")
    assert sorted(names(page)) == sorted(
        name for name, host in HOSTS.items() if any("core_pattern" in unit.get("msg", "") for unit in host["units"])
    )
    held = HOSTS[ONE]["holds"][0]["allocation_id"]
    search.fill(held)
    assert names(page) == [ONE]
    search.fill("no host says this")
    assert names(page) == []
    expect(page.get_by_text("No hosts match")).to_be_visible()
    page.get_by_role("button", name="Clear").click()
    assert count(page) == "200 hosts"


@pytest.mark.matrix
def test_filters_combine(open_page: OpenPage) -> None:
    page = open_page(200)
    page.get_by_label("State", exact=True).select_option("failed")
    assert sorted(names(page)) == FAILED
    page.get_by_label("Pool", exact=True).select_option("train-fra")
    wanted = [name for name in FAILED if name.startswith("train-fra")]
    assert names(page) == wanted
    assert count(page) == f"{len(wanted)} of 200 hosts"
    page.get_by_role("button", name="Clear").click()
    page.get_by_label("Reason", exact=True).select_option(label="Waiting for a reboot")
    page.get_by_label("Unconverged unit").select_option("cpu")
    assert sorted(names(page)) == REBOOT
    page.get_by_label("Unconverged unit").select_option("mig-layout")
    assert names(page) == []


@pytest.mark.matrix
def test_every_count_filters_to_the_hosts_that_it_counts(open_page: OpenPage) -> None:
    page = open_page(200)
    for tile in page.locator(".tile:has(button)").all():
        number = tile.locator("dd").inner_text()
        tile.locator("button").click()
        assert count(page).split()[0] == number, tile.inner_text()
    for title in page.locator("h3:has(button)").all():
        found = re.search(r"(\d+) hosts?", title.inner_text())
        title.get_by_role("button").click()
        assert found is not None
        assert count(page).split()[0] == found[1], title.inner_text()
    page.get_by_role("button", name="mig-ams: show its hosts").click()
    assert count(page) == "30 of 200 hosts"


@pytest.mark.matrix
def test_column_headers_sort_ascending_descending_and_back(open_page: OpenPage) -> None:
    page = open_page(200)
    first = names(page)
    sick = {name for name, host in HOSTS.items() if host.get("health")}
    assert set(first[: len(sick)]) == sick != set()
    assert set(first[: len(sick.union(FAILED))]) == sick.union(FAILED)  # failed hosts come next
    head = page.locator("#matrix thead th").first
    head.get_by_role("button").click()
    assert names(page) == sorted(HOSTS)[:100]
    assert head.get_attribute("aria-sort") == "ascending"
    head.get_by_role("button").click()
    assert names(page) == sorted(HOSTS, reverse=True)[:100]
    assert head.get_attribute("aria-sort") == "descending"
    head.get_by_role("button").click()
    assert names(page) == first
    assert head.get_attribute("aria-sort") is None
    page.get_by_role("button", name="sysctl", exact=True).click()
    refused = {name for name in FAILED if name.startswith("sandbox")}
    assert set(names(page)[: len(refused)]) == refused


# -- keys


def focused(page: Page) -> str:
    return str(page.evaluate("document.activeElement.closest('tr')?.cells[0].textContent ?? document.activeElement.id"))


def test_the_keyboard_navigates_the_table_and_opens_a_host(open_page: OpenPage) -> None:
    page = open_page(200, "#sort=host")
    everyone = sorted(HOSTS)
    page.locator("#matrix tbody [tabindex='0']").focus()
    for key, row in (("ArrowDown", 1), ("PageDown", 11), ("ArrowRight", 11), ("ArrowUp", 10), ("Control+End", 199)):
        page.keyboard.press(key)
        assert focused(page) == everyone[row], key
    assert page.evaluate("getComputedStyle(document.activeElement).outlineStyle") == "solid"
    page.keyboard.press("Control+Home")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    panel = page.get_by_role("dialog", name=everyone[1])
    expect(panel).to_be_visible()
    expect(panel.get_by_role("button", name="Close")).to_be_focused()
    page.keyboard.press("Escape")
    expect(panel).to_be_hidden()
    assert focused(page) == everyone[1]
    page.keyboard.press("/")
    assert focused(page) == "q"
    page.keyboard.type("a/b")
    assert page.get_by_label("Search").input_value() == "a/b"


@pytest.mark.matrix
def test_tab_stops_once_in_the_table(open_page: OpenPage) -> None:
    page = open_page(200)
    page.get_by_role("button", name="k8s-join", exact=True).focus()
    page.keyboard.press("Tab")
    assert page.evaluate("document.activeElement.matches('#matrix tbody th')")
    page.keyboard.press("Tab")
    assert not page.evaluate("document.activeElement.closest('#matrix') !== null")


def test_a_cell_opens_its_unit_in_the_panel(open_page: OpenPage) -> None:
    page = open_page(200, f"#q={REBOOT[0]}")
    page.get_by_role("link", name="● reboot").nth(1).click()
    panel = page.get_by_role("dialog", name=REBOOT[0])
    assert panel.locator(".here h4").inner_text().startswith("cpu")
    assert "CPUs 4-63,68-127 are isolated" in panel.locator(".here").inner_text()
    assert "<host name>" not in panel.inner_text()


@pytest.mark.matrix
def test_the_panel_steps_through_the_filtered_hosts(open_page: OpenPage) -> None:
    page = open_page(200, "#state=failed&sort=host")
    page.get_by_role("link", name=FAILED[0], exact=True).first.click()
    for name in FAILED[1:]:
        page.get_by_role("button", name="Next").click()
        expect(page.get_by_role("dialog", name=name)).to_be_visible()
    expect(page.get_by_role("button", name="Next")).to_be_disabled()


# -- shareable views


@pytest.mark.matrix
def test_the_url_fragment_stores_the_view(open_page: OpenPage) -> None:
    page = open_page(200)
    page.get_by_label("Pool", exact=True).select_option("sandbox-fra")
    page.get_by_label("Search").fill("boot")
    page.get_by_role("button", name="host", exact=True).click()
    page.get_by_role("link", name=REBOOT[3], exact=True).first.click()
    seen, fragment = names(page), page.evaluate("location.hash")
    again = open_page(200, fragment)
    assert names(again) == seen
    assert again.evaluate("location.hash") == fragment
    expect(again.get_by_role("dialog", name=REBOOT[3])).to_be_visible()
    assert again.locator("#f-pool").input_value() == "sandbox-fra"
    again.keyboard.press("Escape")
    assert "host=" not in again.evaluate("location.hash")


# -- accessibility


@pytest.mark.matrix
def test_the_page_describes_its_content_to_a_screen_reader(open_page: OpenPage) -> None:
    page = open_page(200, "#sort=host")  # only the first rows are laid out
    grid = page.get_by_role("grid")
    assert grid.get_attribute("aria-rowcount") == "201"
    assert grid.get_by_role("columnheader").count() == 3 + len(ORDER)
    assert page.locator("#count").get_attribute("aria-live") == "polite"
    page.get_by_role("link", name=ONE, exact=True).first.click()
    panel = page.get_by_role("dialog", name=ONE)
    pictures = panel.get_by_role("img")
    assert pictures.count() == 8
    held = [sum(bool(part["allocation_id"]) for part in gpu["mig_devices"]) for gpu in HOSTS[ONE]["gpus"]]
    parts = [len(gpu["mig_devices"]) for gpu in HOSTS[ONE]["gpus"]]
    assert [each.get_attribute("aria-label") for each in pictures.all()] == [
        f"{all_ - some} of {all_} parts known to be free" for some, all_ in zip(held, parts)
    ]


@pytest.mark.matrix
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_all_text_has_enough_contrast(open_page: OpenPage, scheme: str) -> None:
    page = open_page(100, color_scheme=scheme)
    open_all(page)
    assert page.evaluate(PALE) == []
    page.get_by_role("link", name=REBOOT[0], exact=True).first.click()
    assert page.evaluate(PALE) == []
    ground = page.evaluate("getComputedStyle(document.body).backgroundColor")
    assert (ground == "rgb(20, 22, 26)") == (scheme == "dark")


@pytest.mark.matrix
def test_the_colour_scheme_can_be_switched_and_persists(open_page: OpenPage) -> None:
    page = open_page(200, color_scheme="light")
    page.get_by_label("Theme").select_option("dark")
    dark = page.evaluate("getComputedStyle(document.body).backgroundColor")
    page.reload()
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") == dark == "rgb(20, 22, 26)"
    page.get_by_label("Theme").select_option("system")
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") != dark


@pytest.mark.matrix
def test_no_width_makes_the_page_scroll_sideways(open_page: OpenPage) -> None:
    page = open_page(100)

    def too_narrow(selector: str) -> Iterator[int]:
        for width in (360, 768, 1280, 1920, 2560):
            page.set_viewport_size({"width": width, "height": 900})
            if page.evaluate("(selector) => document.querySelector(selector).scrollWidth", selector) > width:
                yield width

    open_all(page)
    assert list(too_narrow("html")) == []
    page.get_by_role("link", name=ONE, exact=True).first.click()
    assert list(too_narrow("#panel")) == []
    assert list(too_narrow("html")) == []


@pytest.mark.matrix
def test_a_phone_shows_cards_that_name_the_unconverged_units(open_page: OpenPage) -> None:
    page = open_page(200, f"#q={REBOOT[0]}", width=360)
    row = page.locator("#matrix tbody tr").first
    shown = [
        cell.evaluate("(cell) => getComputedStyle(cell, '::before').content")
        for cell in row.locator("td:visible").all()
    ]
    assert shown == ["none", "none", '"hugepages"', '"cpu"', '"iommu"']
    page.get_by_label("Sort by").select_option("host")
    assert "sort=host" in page.evaluate("location.hash")


# -- printing, and pages without scripts


@pytest.mark.matrix
def test_a_printout_has_every_row_and_all_host_details(open_page: OpenPage) -> None:
    page = open_page(100, color_scheme="dark")
    page.evaluate("dispatchEvent(new Event('beforeprint'))")
    page.emulate_media(media="print", color_scheme="dark")
    assert len(names(page)) == 100
    expect(page.locator("#filter")).to_be_hidden()
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(255, 255, 255)"
    assert page.locator(".story article").count() > 5
    assert all(
        each.evaluate("(each) => each.getBoundingClientRect().height > 0")
        for each in page.locator(".story article").all()
    )
    assert page.evaluate(PALE) == []
    assert page.pdf().startswith(b"%PDF")


@pytest.mark.matrix
def test_an_open_host_is_printed_alone(open_page: OpenPage) -> None:
    page = open_page(200, f"#host={ONE}")
    page.evaluate("dispatchEvent(new Event('beforeprint'))")
    page.emulate_media(media="print")
    expect(page.locator("#matrix")).to_be_hidden()
    assert page.locator("#one svg:visible").count() == 8
    page.evaluate("dispatchEvent(new Event('afterprint'))")
    assert page.locator("#one > *").count() == 0


def test_the_page_is_readable_without_scripts(open_page: OpenPage) -> None:
    page = open_page(200, scripts=False)
    expect(page.locator("#filter")).to_be_hidden()
    assert len(names(page)) == 200
    page.get_by_role("link", name=ONE, exact=True).first.click()
    part = page.locator(".host", has=page.get_by_role("heading", name=ONE, exact=True))
    expect(part).to_be_in_viewport()
    part.locator("summary").click()
    expect(part.get_by_text("8 GPUs")).to_be_visible()
    assert "<noscript" not in fleet(200)


def test_an_empty_fleet_renders(open_page: OpenPage) -> None:
    page = open_page(render_page(fleet_document({})))
    assert count(page) == "0 hosts"
    expect(page.get_by_text("This report has no hosts.")).to_be_visible()
    page.keyboard.press("/")
    page.keyboard.type("x")
    expect(page.get_by_text("No host has failed or is waiting.")).to_be_visible()
    expect(page.get_by_text("No hosts match")).not_to_be_visible()


def test_a_single_host_is_counted_in_the_singular(open_page: OpenPage) -> None:
    page = open_page(1)
    assert count(page) == "1 host"
    page.keyboard.press("/")
    page.keyboard.type("nowhere")
    expect(page.locator("#count")).to_have_text("0 of 1 host")
    expect(page.get_by_text("No hosts match")).to_be_visible()
