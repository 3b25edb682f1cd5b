# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kernel command lines: arguments, groups and reversible edits."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.cmdline import (
    edit_cmdline,
    groups,
    key,
    missing_groups,
    words,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.cmdline_effect import conflicting_groups

PAGES = (("hugepagesz=1G", "hugepages=64"),)


def test_a_quoted_word_is_one_word() -> None:
    assert words('ro dyndbg="file a +p; file b +p" quiet') == ("ro", 'dyndbg="file a +p; file b +p"', "quiet")


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("ro quiet", (("ro",), ("quiet",))),
        ("hugepagesz=1G hugepages=64", PAGES),
        ("default_hugepagesz=1G hugepages=4", (("default_hugepagesz=1G",), ("hugepages=4",))),
        ("hugepagesz=1G hugepages=4 hugepages=8", (("hugepagesz=1G", "hugepages=4"), ("hugepages=8",))),
    ],
)
def test_a_page_count_belongs_to_the_size_before_it(line: str, expected: object) -> None:
    assert groups(words(line)) == expected


def test_a_pair_is_missing_if_its_arguments_are_not_adjacent() -> None:
    line = "hugepagesz=1G hugepages=2 hugepagesz=2M hugepages=64"
    assert missing_groups(line, PAGES) == PAGES
    assert missing_groups(line + " hugepagesz=1G hugepages=64", PAGES) == ()


def test_another_page_count_conflicts_but_another_size_does_not() -> None:
    line = "hugepagesz=2M hugepages=512 hugepagesz=1G hugepages=2"
    assert key(PAGES[0]) == "hugepagesz=1G hugepages"
    conflict = ("hugepagesz=1G", "hugepages=2")
    assert conflicting_groups([line, line], PAGES, stale=()) == (conflict,)
    assert conflicting_groups([line], PAGES, stale=(conflict,)) == ()


def test_arguments_given_twice_stay_twice() -> None:
    line = "console=tty0 console=ttyS0,115200"
    assert edit_cmdline(line, (), (("iommu=pt",),)) == line + " iommu=pt"


def test_an_argument_is_added_once() -> None:
    once = edit_cmdline("ro", (), (("audit=1",),))
    assert edit_cmdline(once, (), (("audit=1",),)) == once == "ro audit=1"


@pytest.mark.parametrize(
    ("line", "drop", "expected"),
    [
        ("a iommu=pt b", "iommu=pt", "a b"),
        ("iommu=pt b", "iommu=pt", "b"),
        ("iommu=pt", "iommu=pt", ""),
        ("a  b iommu=pt", "iommu=pt", "a  b"),
        ("iommu=ptx xiommu=pt iommu=pt,on", "iommu=pt", "iommu=ptx xiommu=pt iommu=pt,on"),
        ('dyndbg="file iommu=pt +p" ro', "iommu=pt", 'dyndbg="file iommu=pt +p" ro'),
        ("iommu=pt ro iommu=pt", "iommu=pt", "iommu=pt ro"),
    ],
)
def test_removal_changes_only_that_argument(line: str, drop: str, expected: str) -> None:
    assert edit_cmdline(line, ((drop,),), ()) == expected


WORDS = st.text("abc=,.-01", min_size=1, max_size=6)
LINES = st.lists(st.one_of(WORDS, st.sampled_from([" ", "  ", "\t", 'x="y z"'])), max_size=8).map(" ".join)
OURS = st.lists(
    st.sampled_from([("isolcpus=4-7",), ("nohz_full=4-7",), ("iommu=pt",), ("hugepagesz=1G", "hugepages=64")]),
    unique=True,
).map(tuple)


@given(LINES, OURS)
def test_removing_added_arguments_restores_the_line(line: str, ours: tuple[tuple[str, ...], ...]) -> None:
    added = edit_cmdline(line, (), ours)
    assert missing_groups(added, ours) == ()
    assert added.startswith(line)
    assert edit_cmdline(added, tuple(reversed(ours)), ()) == line


@given(LINES, OURS, OURS)
def test_two_units_do_not_disturb_each_other(
    line: str, first: tuple[tuple[str, ...], ...], second: tuple[tuple[str, ...], ...]
) -> None:
    second = tuple(group for group in second if group not in first)
    both = edit_cmdline(edit_cmdline(line, (), first), (), second)
    assert missing_groups(edit_cmdline(both, first, ()), second) == ()
