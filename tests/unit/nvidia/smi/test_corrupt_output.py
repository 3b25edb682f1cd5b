# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recorded output with a lost, doubled or corrupt line parses completely or raises an error."""

from __future__ import annotations

import random
from typing import Any, Callable

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig import probe as mig_offers
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi_lists
from tests.captures import names, session
from tests.unit.fakes.fake_host import FakeHost

TABLES: dict[str, Callable[[str], tuple[Any, ...]]] = {
    "-lgip": mig_offers.parse_lgip,
    "-lgi": mig_offers.parse_lgi,
    "-lci": mig_offers.parse_lci,
}
Parse = Callable[[str], tuple[Any, ...]]


def recorded(options: dict[str, Parse], mark: str) -> list[tuple[str, Parse, str]]:
    """Return the source, parser and text of every recorded listing."""
    found = []
    for name in names("smi") + names("real_mig_session"):
        for at, one in enumerate(session(name)):
            for option, parse in options.items():
                if option in one.argv and mark in one.text:
                    found.append((f"{name}[{at}] {option}", parse, one.text))
    return found


ALL_TABLES = recorded(TABLES, "|")
ALL_PLACEMENTS = recorded({"-lgipp": mig_offers.parse_lgipp}, "{")
ALL_LISTS = recorded({"-L": smi_lists.parse_list}, "UUID")


def each(listings: list[tuple[str, Parse, str]]) -> pytest.MarkDecorator:
    """Parametrize a test over the listings, named by their source."""
    return pytest.mark.parametrize(
        ("where", "parse", "text"), listings, ids=[where for where, _parse, _text in listings]
    )


def parsed(parse: Parse, text: str) -> tuple[Any, ...] | None:
    """Return the parser's result, or None if it raises the expected error."""
    try:
        return parse(text)
    except StepFailed:
        return None


def joined(lines: list[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def test_recordings_to_corrupt_exist() -> None:
    assert len(ALL_TABLES) == 27
    assert len(ALL_PLACEMENTS) == 9
    assert len(ALL_LISTS) == 14


@each(ALL_TABLES)
def test_a_table_with_a_missing_line_is_an_error(where: str, parse: Parse, text: str) -> None:
    """Headings are excepted, because they hold no data."""
    lines = text.splitlines()
    rule = next(at for at, line in enumerate(lines) if line.startswith("|="))
    for at in range(len(lines)):
        if at < 2 or at >= rule:
            assert parsed(parse, joined(lines[:at] + lines[at + 1 :])) is None, (where, lines[at])
        if at == 0 or at >= rule:
            assert parsed(parse, joined(lines[: at + 1] + lines[at:])) is None, (where, lines[at])
        if at < len(lines) - 1:
            assert parsed(parse, joined(lines[: at + 1])) in (None, *prefixes(parse, text)), where


def prefixes(parse: Parse, text: str) -> list[tuple[Any, ...]]:
    """Return the tables truncated after a whole row, which cannot be detected."""
    whole = parse(text)
    return [whole[:at] for at in range(1, len(whole))]


@each(ALL_TABLES + ALL_PLACEMENTS + ALL_LISTS)
def test_a_corrupt_line_keeps_the_row_count_or_raises(where: str, parse: Parse, text: str) -> None:
    """A changed digit cannot be detected, but no row is lost."""
    dice = random.Random(where)
    whole = parse(text)
    lines = text.splitlines()
    for _throw in range(300):
        at = dice.randrange(len(lines))
        spoilt = list(lines[at])
        for _character in range(dice.randint(1, 6)):
            spoilt[dice.randrange(len(spoilt))] = dice.choice("0123456789 |+-=:,{}xMg\t")
        found = parsed(parse, joined([*lines[:at], "".join(spoilt), *lines[at + 1 :]]))
        if found is None:
            continue
        if parse is smi_lists.parse_list:
            assert [len(gpu.devices) for gpu in found] == [len(gpu.devices) for gpu in whole], (where, spoilt)
        assert len(found) == len(whole), (where, spoilt)


@each(ALL_TABLES + ALL_PLACEMENTS + ALL_LISTS)
@pytest.mark.parametrize("line", ["an error that no one knows", "|   0  something new", "Warning: look at this"])
def test_an_unknown_line_is_reported(where: str, parse: Parse, text: str, line: str) -> None:
    lines = text.splitlines()
    for at in (0, len(lines) // 2, len(lines)):
        with pytest.raises(StepFailed) as fault:
            parse(joined([*lines[:at], line, *lines[at:]]))
        assert " ".join(line.split()) in fault.value.message, (where, at)


@each(ALL_LISTS)
def test_a_missing_listing_line_is_detected_unless_it_is_the_last(where: str, parse: Parse, text: str) -> None:
    """A missing last GPU or device cannot be detected. Any other leaves a gap."""
    lines = text.splitlines()
    for at in range(len(lines)):
        last = at == len(lines) - 1 or (lines[at].startswith("  ") and not lines[at + 1].startswith("  "))
        found = parsed(parse, joined(lines[:at] + lines[at + 1 :]))
        assert (found is None) == (not last), (where, lines[at])


ROWS = "".join(f"{at}, GPU-{at}, 00000000:{at}0:00.0, NVIDIA A30, 4\n" for at in range(4))


def test_a_query_with_a_missing_row_is_an_error() -> None:
    """The count field also reveals a missing last row."""
    lines = ROWS.splitlines()
    fields = ("index", "uuid", "pci.bus_id", "name", "count")
    for at in range(len(lines)):
        for left in (lines[:at] + lines[at + 1 :], lines[: at + 1] + lines[at:]):
            answer = Answer(0, joined(left))
            host = FakeHost(programs={"nvidia-smi": lambda _host, _argv, answer=answer: answer})  # type: ignore[misc]
            with pytest.raises(StepFailed):
                smi_lists.query_gpus(host, fields)


def test_a_corrupt_query_row_keeps_the_row_count_or_raises() -> None:
    dice = random.Random(7)
    fields = ("index", "uuid", "pci.bus_id", "name")
    lines = [line.rpartition(", ")[0] for line in ROWS.splitlines()]
    for _throw in range(2000):
        at = dice.randrange(len(lines))
        spoilt = list(lines[at])
        for _character in range(dice.randint(1, 6)):
            spoilt[dice.randrange(len(spoilt))] = dice.choice("0123456789 ,[]GPU-x")
        found = parsed(
            lambda text: smi_lists.parse_csv(text, fields), joined([*lines[:at], "".join(spoilt), *lines[at + 1 :]])
        )
        assert found is None or len(found) == 4
